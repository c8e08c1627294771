/**
 * Builds the list that `duties.list` and `locks.list` return: each lock, singleton, cron job and leader callback, with its
 * holder, waiting processes and recent runs. A claim is one process's place in the queue; it has a fencing token (`fence`) once
 * it is granted. Pure.
 */

import {
  type DutyRecord,
  keyIn,
  type LeaseClaim,
  type SkippedRange,
  skipReasons,
  type WorkRun,
} from '../../../model/apps/lease.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { Claimant, Duty, DutyRun } from '../../../protocol/contract/apps/leases.js'
import { runsRetained } from '../../../protocol/store/resources/lease/run-ops.js'
import type { StoreView } from '../../../protocol/store/view.js'

export function presentDuties(view: StoreView, namespace: string, only: 'lock' | undefined): readonly Duty<number>[] {
  const { leases } = view
  const kinds = new Map([...leases.dutiesIn(namespace), ...leases.claimsIn(namespace)].map(({ name, kind }) => [name, kind]))
  const wanted = [...kinds].filter(([, kind]) => only === undefined || kind === only).sort(([a], [b]) => (a < b ? -1 : 1))
  return wanted.map(([name, kind]) => {
    const queue = [...leases.queue(keyIn(namespace, name))]
    const [holder] = queue
    const record = kind === 'lock' ? undefined : leases.duty(keyIn(namespace, name))
    return {
      name,
      ...inNamespace(namespace),
      kind,
      ...(holder?.fence !== undefined && { holder: { ...claimant(view, holder), fence: holder.fence } }),
      ...(holder?.slots !== undefined && { slots: holder.slots, holders: queue.flatMap((claim) => slotHolder(view, claim)) }),
      waiting: queue.filter(({ fence }) => fence === undefined).map((claim) => claimant(view, claim)),
      runs: record === undefined ? [] : history(view, record),
      ...(record?.timetable && { schedule: record.timetable }),
    }
  })
}

function claimant(view: StoreView, { node, sinceMs }: LeaseClaim): Claimant {
  return { node, nodeName: view.node(node)?.name ?? node, since: new Date(sinceMs) }
}

function slotHolder(view: StoreView, claim: LeaseClaim): NonNullable<Duty<number>['holders']> {
  const { fence, slot } = claim
  return fence === undefined || slot === undefined ? [] : [{ ...claimant(view, claim), fence, slot }]
}

function history(view: StoreView, { runs, skips = [] }: DutyRecord): readonly DutyRun<number>[] {
  const all = [...runs.map((run) => presentRun(view, run)), ...skips.map((skip) => presentSkip(view, skip))]
  return all.sort((a, b) => b.fence - a.fence).slice(0, runsRetained)
}

function presentSkip(view: StoreView, { node, fence, atMs, fromMs, toMs, why }: SkippedRange): DutyRun<number> {
  return {
    node,
    nodeName: view.node(node)?.name ?? node,
    fence,
    outcome: 'skipped',
    startedAt: new Date(atMs),
    endedAt: new Date(atMs),
    scheduledFor: new Date(fromMs),
    skippedUntil: new Date(toMs),
    error: skipReasons[why],
  }
}

function presentRun(view: StoreView, { node, fence, outcome, startedMs, endedMs, forMs, error }: WorkRun): DutyRun<number> {
  return {
    node,
    nodeName: view.node(node)?.name ?? node,
    fence,
    outcome,
    startedAt: new Date(startedMs),
    ...(endedMs !== undefined && { endedAt: new Date(endedMs) }),
    ...(forMs !== undefined && { scheduledFor: new Date(forMs) }),
    ...(error !== undefined && { error }),
  }
}
