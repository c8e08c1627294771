/** Finds the singletons, schedules and leader work of apps that throw, and scheduled runs that were cut short. Pure. */

import type { FoundProblem, ProblemContext } from '../../../control/manager/problem-context.js'
import {
  closedBecause,
  headOf,
  type ProblemOutcome,
  recovered,
  unknownBecause,
} from '../../../control/manager/problem-outcome.js'
import { failedRuns } from '../../../model/apps/failed-runs.js'
import { type DutyRecord, nameKey } from '../../../model/apps/lease.js'
import { formatRoundedDuration } from '../../../model/nodes/host-measures.js'
import { inNamespace, namespaceOf, qualifiedName } from '../../../model/tenants/namespace.js'

/** Work that failed again and again may have recovered once it has run this much longer than twice its last attempt. */
const recoveredMs = 5_000
/** A process gives up its claim for a moment between two attempts. After this time, a duty without claims is history. */
const unclaimedMs = 35_000
/** A run that overlaps the next time by less is only slow. */
const overrunMs = 60_000

const kindLabels = { singleton: 'Singleton', schedule: 'Schedule', leader: 'Leader work', lock: 'Lock' } as const

export const dutyProblems = { finders: [findDuties], endings: { duty: endOfDuty } }

function* findDuties(context: ProblemContext): Generator<FoundProblem> {
  for (const duty of context.view.leases.duties()) {
    const problem = ofDuty(context, duty) ?? ofLostRun(context, duty) ?? ofHungRun(context, duty)
    if (problem !== undefined) yield problem
  }
}

function ofDuty({ view, wallMs }: ProblemContext, duty: DutyRecord): FoundProblem | undefined {
  const { name, kind, runs } = duty
  const [newest] = runs
  // A schedule's failure stays until a run succeeds. Work that is meant to last may also end by moving to another peer.
  const endAt = runs.findIndex(
    ({ outcome }) => outcome === 'ok' || (kind !== 'schedule' && ['stopped', 'lost'].includes(outcome)),
  )
  const failures = runs.slice(0, endAt === -1 ? undefined : endAt).filter(({ outcome }) => outcome === 'failed')
  const [last] = failures
  if (newest === undefined || last === undefined) return undefined
  const { startedMs, endedMs = startedMs } = last
  if (view.leases.isIdle(nameKey(duty)) && (kind === 'schedule' || wallMs - endedMs > unclaimedMs)) return undefined
  const hasRecovered = failures.length === 1 || wallMs - newest.startedMs > 2 * (endedMs - startedMs) + recoveredMs
  if (kind !== 'schedule' && newest.outcome === 'running' && hasRecovered) return undefined
  const times = failures.length === 1 ? 'has failed' : 'keeps failing'
  return {
    id: `duty/${namespaceOf(duty)}/${name}`,
    kind: 'duty',
    severity: 'warning',
    title: `${kindLabels[kind]} ${kind === 'leader' ? '' : `${qualifiedName(duty, name)} `}${times}`,
    detail: `on ${view.node(last.node)?.name ?? 'a client'}: ${last.error}`,
    remedy: `the app's log has the stack; skein duty runs ${/^[-\w.:/]+$/.test(name) ? name : 'NAME'} lists the attempts`,
    scope: namespaceOf(duty),
    sinceMs: failures.at(-1)?.endedMs,
  }
}

function ofLostRun({ view }: ProblemContext, duty: DutyRecord): FoundProblem | undefined {
  const last = duty.runs.find(({ outcome }) => outcome !== 'running')
  if (duty.kind !== 'schedule' || last?.outcome !== 'lost' || view.leases.isIdle(nameKey(duty))) return undefined
  return {
    id: `duty/${namespaceOf(duty)}/${duty.name}`,
    kind: 'duty',
    severity: 'warning',
    title: `Schedule ${qualifiedName(duty, duty.name)} has lost its last run`,
    detail: `the process on ${view.node(last.node)?.name ?? 'a client'} stopped or lost its turn during the run`,
    remedy: "set missed: 'run-once' to repeat such runs, or schedule long work in a queue",
    scope: namespaceOf(duty),
    sinceMs: last.endedMs,
  }
}

function ofHungRun({ view, wallMs }: ProblemContext, duty: DutyRecord): FoundProblem | undefined {
  const [run, skip] = [duty.runs[0], duty.skips?.[0]]
  if (run?.outcome !== 'running' || skip?.why !== 'busy' || skip.toMs <= run.startedMs) return undefined
  return {
    id: `duty/${namespaceOf(duty)}/${duty.name}`,
    kind: 'duty',
    severity: 'warning',
    title: `Schedule ${qualifiedName(duty, duty.name)} misses its times`,
    detail: `its run on ${view.node(run.node)?.name ?? 'a client'} has not finished after ${formatRoundedDuration(wallMs - run.startedMs)}`,
    remedy: 'restart that process if the run hangs; timeoutMs ends such runs',
    scope: namespaceOf(duty),
    graceMs: overrunMs,
  }
}

function endOfDuty({ view, wallMs }: ProblemContext, subject: string): ProblemOutcome {
  const [namespace, name] = headOf(subject)
  const key = nameKey({ ...inNamespace(namespace), name })
  const duty = view.leases.duty(key)
  if (duty === undefined) return closedBecause('its record was removed')
  const { kind, runs } = duty
  const outcomes = kind === 'schedule' ? ['ok', 'failed', 'lost'] : ['ok', 'failed']
  if (runs.find(({ outcome }) => outcomes.includes(outcome))?.outcome === 'ok') return recovered
  if (view.leases.isIdle(key)) return closedBecause('no process offers it any more')
  const lasts = kind !== 'schedule' && runs[0]?.outcome === 'running' && failedRuns(duty, wallMs) <= 1
  return lasts ? recovered : unknownBecause('no run has succeeded, or lasted long enough')
}
