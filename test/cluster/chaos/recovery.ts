/** Measures how quickly the cluster recovers once the chaos test has healed every fault, and checks that against time limits. */
import type { Operation } from '../../../lib/lab/sim/linearizability/index.js'

/**
 * The first write must be acknowledged within this time. The transport may need 8 s to give up an unresponsive link and 10 s
 * for a dial that began under a fault. The rest is for starting a process and electing a leader on a busy machine.
 */
export const firstWriteWithinMs = 25_000
/**
 * Every client must have written and read, and all managers must be voters, within this time. It is longer because a lost manager
 * can only be replaced once writes have resumed, and its clients have to wait for that.
 */
export const recoveredWithinMs = 45_000

/** Durations count from `healedAtMs`. Null means that it did not happen. */
export interface Recovery {
  /** What the cluster recovered from, such as "fault period 2". */
  readonly after: string
  readonly healedAtMs: number
  readonly firstWriteMs: number | null
  /** For each client, the time until both a write and a read had succeeded. */
  readonly servedMs: Readonly<Record<string, number | null>>
  /** The time until every manager, including a replacement, was a voter and knew a leader. */
  readonly votersMs: number | null
  /** What was still wrong with the managers, if `votersMs` is null. */
  readonly unfinished: readonly string[]
}

/** Counts only operations that began after the healing. An earlier one may have been committed long before its response. */
export function serviceAfter(
  history: readonly Operation[],
  clients: readonly string[],
  healedAtMs: number,
): Pick<Recovery, 'firstWriteMs' | 'servedMs'> {
  const succeeded = history.filter(({ ok, invokeUs }) => ok === true && invokeUs >= healedAtMs * 1_000)
  const writes = succeeded.filter(({ op }) => op !== 'get')
  const reads = succeeded.filter(({ op }) => op === 'get')
  const firstMs = (operations: readonly Operation[]): number | null => {
    const firstUs = operations.reduce((least, { returnUs }) => Math.min(least, returnUs ?? least), Number.POSITIVE_INFINITY)
    return operations.length === 0 ? null : firstUs / 1_000 - healedAtMs
  }
  const servedMs = (name: string): number | null =>
    slowest([writes, reads].map((operations) => firstMs(operations.filter(({ client }) => client === name))))
  return { firstWriteMs: firstMs(writes), servedMs: Object.fromEntries(clients.map((name) => [name, servedMs(name)])) }
}

/** The longest duration, or null if any is null. */
export function slowest(durationsMs: readonly (number | null)[]): number | null {
  return durationsMs.every((ms) => ms !== null) ? Math.max(...durationsMs) : null
}

/** One sentence for each bound that was missed. */
export function recoveryFailures({ after, firstWriteMs, servedMs, votersMs, unfinished }: Recovery): readonly string[] {
  const failures: string[] = []
  if (firstWriteMs === null || firstWriteMs > firstWriteWithinMs)
    failures.push(`no write was acknowledged within ${firstWriteWithinMs / 1_000} s after ${after}`)
  const late = Object.entries(servedMs).flatMap(([client, ms]) => (ms === null || ms > recoveredWithinMs ? [client] : []))
  if (late.length > 0)
    failures.push(`writes and reads did not resume for ${late.join(', ')} within ${recoveredWithinMs / 1_000} s after ${after}`)
  if (votersMs === null || votersMs > recoveredWithinMs)
    failures.push([`not all managers were voters within ${recoveredWithinMs / 1_000} s after ${after}`, ...unfinished].join('; '))
  return failures
}
