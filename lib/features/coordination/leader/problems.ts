/**
 * Reports problems (the alerts in `skein status`) for an app's duties: singletons, cron jobs and leader callbacks that throw, and
 * cron runs that were interrupted or hang, and work that keeps its name after an abort. Pure.
 */

import type { FoundProblem, ProblemContext } from '../../../control/manager/problem-context.js'
import {
  closedBecause,
  headOf,
  type ProblemOutcome,
  recovered,
  unknownBecause,
} from '../../../control/manager/problem-outcome.js'
import { failedRuns } from '../../../model/apps/failed-runs.js'
import { type DutyRecord, leaderDuty, nameKey } from '../../../model/apps/lease.js'
import { formatRoundedDuration } from '../../../model/nodes/host-measures.js'
import { inNamespace, namespaceOf, qualifiedName } from '../../../model/tenants/namespace.js'

/**
 * Work that failed repeatedly is no longer reported once it has run for twice as long as its last failed attempt, plus this time.
 */
const recoveredMs = 5_000
/**
 * A process briefly releases a duty between two attempts. A duty that no process has claimed is therefore still reported for this
 * long after its last failure.
 */
const unclaimedMs = 35_000
/** The grace period for a run that overlaps its next scheduled time. Within it, the run counts as merely slow. */
const overrunMs = 60_000

/** The grace period for aborted work that its holder has reported, 5 s after the abort. */
const abortedMs = 10_000

const kindLabels = { singleton: 'Singleton', schedule: 'Schedule', leader: 'Leader work', lock: 'Lock' } as const

export const dutyProblems = { finders: [findDuties, findOverruns], endings: { duty: endOfDuty, overrun: endOfOverrun } }

function* findDuties(context: ProblemContext): Generator<FoundProblem> {
  for (const duty of context.view.leases.duties()) {
    const problem = failingDutyProblem(context, duty) ?? lostRunProblem(context, duty) ?? hungRunProblem(context, duty)
    if (problem !== undefined) yield problem
  }
}

function failingDutyProblem({ view, wallMs }: ProblemContext, duty: DutyRecord): FoundProblem | undefined {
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
  // An idle duty is one that no process offers.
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
    remedy: `the app's log has the stack; skein duty runs ${asArgument(name)} lists the attempts`,
    scope: namespaceOf(duty),
    sinceMs: failures.at(-1)?.endedMs,
  }
}

function lostRunProblem({ view }: ProblemContext, duty: DutyRecord): FoundProblem | undefined {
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

function hungRunProblem({ view, wallMs }: ProblemContext, duty: DutyRecord): FoundProblem | undefined {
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

function* findOverruns({ view }: ProblemContext): Generator<FoundProblem> {
  const claims = [...view.leases.claims()].filter(({ overrunMs }) => overrunMs !== undefined)
  // The leader work of one process shares a name.
  const overrun = new Map(claims.map((claim) => [nameKey(claim), claim]))
  for (const claim of overrun.values()) {
    const { name, kind, node } = claim
    yield {
      id: `overrun/${namespaceOf(claim)}/${name}`,
      kind: 'duty',
      severity: 'warning',
      title: `${kindLabels[kind]} ${kind === 'leader' ? '' : `${qualifiedName(claim, name)} `}is held by aborted work`,
      detail: `the work on ${view.node(node)?.name ?? 'a client'} ignores its signal, and no other process can take over until it returns`,
      remedy: `restart that process if the work hangs; to let the next holder overlap with it, run skein duty release ${asArgument(name)}`,
      scope: namespaceOf(claim),
      graceMs: abortedMs,
    }
  }
}

function endOfOverrun(): ProblemOutcome {
  return closedBecause('that work has returned, or has lost the name')
}

/** A remedy may be pasted into a shell. */
function asArgument(name: string): string {
  if (name === leaderDuty) return `'${leaderDuty}'`
  return /^\w[-\w.:/]*$/.test(name) ? name : 'NAME'
}

/** Decides how a problem that is no longer detected has ended. */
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
