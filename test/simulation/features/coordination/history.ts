// A workload that competes for a lock, singletons, cron jobs and the leader callback, and records what each holder does.
// `violations` checks that history for overlapping holders and repeated runs. `fence` is the fencing token, which rises with each
// acquisition. Simulated and real processes share this code.
import type { Clock } from '../../../../lib/base/clock.js'
import { pause } from '../../../../lib/base/pause.js'
import type { Peer, Turn } from '../../../../lib/index.js'

export interface HolderEvent {
  /** `act`: the holder saw that its signal had not aborted. `done`: a scheduled run was complete and recorded as such. */
  readonly type: 'begin' | 'act' | 'done'
  readonly name: string
  readonly node: string
  readonly fence: number
  /** On a clock that all processes share. */
  readonly atMs: number
  /** The scheduled time of a cron run. */
  readonly forMs?: number
  /**
   * For `done`: the fencing token of the newest run when the success was listed. A late success cannot prevent a repeat that has
   * already begun. Tokens give that order, because the faults shift the clock that the listed times come from.
   */
  readonly newestFence?: number
}

/**
 * The leader callback, two singletons, a lock, and two cron jobs that are named after their policy for missed times. Only
 * `run-once` may repeat a lost run.
 */
export const names = ['leader', 'one', 'two', 'lock', 'skip', 'run-once'] as const

export interface Recorder {
  readonly clock: Pick<Clock, 'after'>
  readonly leaseMs: number
  readonly stopped: AbortSignal
  /** One function for each running holder. An app that blocks its event loop calls them to keep acting. */
  readonly holders?: Set<() => void>
  nowMs(): number
  record(event: HolderEvent): void
}

/**
 * Records an action every 100 ms, `steps` times or until the signal aborts.
 * @throws the signal's reason
 */
export async function workInSteps(
  { clock, nowMs, holders }: Omit<Recorder, 'record'>,
  signal: AbortSignal,
  steps: number,
  record: (atMs: number) => void,
): Promise<void> {
  const action = (): void => {
    // Read the time first. A pause between the check and the record must not date the event later.
    const atMs = nowMs()
    if (!signal.aborted) record(atMs)
  }
  holders?.add(action)
  try {
    for (let step = 0; step < steps; step++) {
      action()
      signal.throwIfAborted()
      await pause(clock, 100, signal)
    }
  } finally {
    holders?.delete(action)
  }
}

/** Competes for every name until `stopped` aborts. */
export async function runWorkload(
  app: Pick<Peer, 'id' | 'onLeader' | 'singleton' | 'cron' | 'locks' | 'duties'>,
  recorder: Recorder,
): Promise<void> {
  const { clock, leaseMs, stopped, nowMs, record } = recorder
  const work = async (name: string, { signal, fence }: Omit<Turn, 'node'>, steps: number, forMs?: number): Promise<void> => {
    const who = { name, node: app.id, fence: Number(fence), ...(forMs !== undefined && { forMs }) }
    record({ ...who, type: 'begin', atMs: nowMs() })
    await workInSteps(recorder, signal, steps, (atMs) => record({ ...who, type: 'act', atMs }))
  }
  app.onLeader((turn) => work('leader', turn, Number.POSITIVE_INFINITY), { leaseMs })
  for (const name of ['one', 'two']) app.singleton(name, (turn) => work(name, turn, Number.POSITIVE_INFINITY), { leaseMs })
  for (const missed of ['skip', 'run-once'] as const)
    app.cron(missed, '* * * * * *', (turn) => work(missed, turn, 6, turn.scheduledFor.getTime()), { missed, leaseMs })
  while (!stopped.aborted) {
    try {
      await using lock = await app.locks.acquire('lock', { leaseMs })
      await work('lock', lock, 5)
      const listed = (await app.duties.list()).items.find(({ name }) => name === 'run-once')
      const [runs, atMs] = [listed?.runs ?? [], nowMs()]
      const newestFence = Math.max(...runs.map(({ fence }) => Number(fence)))
      for (const { node, fence } of runs.filter(({ outcome }) => outcome === 'ok').slice(0, 3))
        record({ type: 'done', name: 'run-once', node, fence: Number(fence), newestFence, atMs })
    } catch {
      await pause(clock, 100, stopped) // the faults make calls fail and locks end
    }
  }
}

/** Describes every violated guarantee in the history. */
export function violations(history: readonly HolderEvent[]): string[] {
  const found: string[] = []
  const newest = new Map<string, HolderEvent>()
  const begun = new Set<string>()
  const starts = new Map<string, HolderEvent>()
  /** For each successful run, the fence after which no repeat may start. */
  const done = new Map<number, number>()
  for (const { fence, newestFence } of history)
    if (newestFence !== undefined) done.set(fence, Math.min(newestFence, done.get(fence) ?? newestFence))
  for (const event of [...history].sort((a, b) => a.atMs - b.atMs)) {
    const { type, name, node, fence, forMs } = event
    const last = newest.get(name)
    if (type === 'act' && last !== undefined && fence < last.fence)
      found.push(`${name}: ${node} acted under fence ${fence} at ${event.atMs}, after ${last.node} began with ${last.fence}`)
    if (type !== 'begin') continue
    if (last === undefined || fence > last.fence) newest.set(name, event)
    if (begun.has(`${name} ${fence}`)) found.push(`${name}: fence ${fence} began twice`)
    begun.add(`${name} ${fence}`)
    if (forMs === undefined) continue
    const earlier = starts.get(`${name} ${forMs}`)
    if (earlier !== undefined && (name !== 'run-once' || fence > (done.get(earlier.fence) ?? fence)))
      found.push(`${name}: time ${forMs} started twice`)
    starts.set(`${name} ${forMs}`, event)
  }
  return found
}

/** The names under which no holder has acted since `sinceMs`. */
export function idleSince(history: readonly HolderEvent[], sinceMs: number): string[] {
  return names.filter((name) => !history.some((event) => event.type === 'act' && event.name === name && event.atMs > sinceMs))
}
