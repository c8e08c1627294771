/**
 * Checks the progress guarantee of the drill (the fault-injection test): every `skein` command finishes in time, and fails only
 * with a code that one of the drill's exceptions (its rules for tolerated failures) allows.
 */
import type { FailedCommand } from './anomalies.js'
import type { Journal } from './journal.js'

/**
 * A command's time limit, from its start or from the last repair of a fault. It allows for five replicas that each drain for 30
 * s.
 */
const commandTimeoutMs = 300_000

export interface IssuedCommand extends Pick<FailedCommand, 'startMs' | 'precondition'> {
  /** The arguments after `skein`. */
  readonly line: string
}

/** Describes the first of the running commands that has exceeded its time limit, or returns undefined. */
export function findOverdue(open: Iterable<IssuedCommand>, { nowMs, repairedMs }: Journal): string | undefined {
  const overdue = [...open].find(({ startMs }) => nowMs > Math.max(startMs, repairedMs) + commandTimeoutMs)
  return overdue && `skein ${overdue.line} has not ended after ${commandTimeoutMs / 1_000} s without a fault`
}

/**
 * Records the end of a command, and describes it if it is an unexpected failure.
 * @param code Undefined after a success.
 */
export function checkExit({ line, ...typed }: IssuedCommand, code: string | undefined, journal: Journal): string | undefined {
  // The journal and the exceptions call a snapshot a copy, as the API does.
  const [resource = '', subcommand, volume] = line.replace('volume snapshot create', 'volume copy').split(' ')
  // For a volume command, record whose data it moved or copied, and the outcome. An alert about a failed one is then tolerated.
  const store = resource === 'volume' ? (volume === 'shop_db-data' ? 'db' : 'cache') : undefined
  if (store !== undefined) journal.record(`${subcommand} ${store}`, code === undefined ? 'succeeded' : 'failed')
  const command = resource === 'backup' ? resource : `${resource} ${subcommand}`
  if (code === undefined || journal.excuse('command', { ...typed, command, code, store })) return undefined
  return `skein ${line} failed with ${code}, which no exception covers`
}

/** The form in which the exceptions list a failure. A program that fails without an error of skein has the code `EXIT`. */
export function failureCode(code = 'EXIT', reason?: string): string {
  return `${code.replace('ERR_SKEIN_', '')}${reason === undefined ? '' : `/${reason}`}`
}

/** The reason of a rollback after a failed migration. An unreachable registry has no code, so only the message shows it. */
export function migrationReason(message: string): string {
  return /the registry .*cannot be reached/.test(message) ? 'pre-deploy-image' : 'pre-deploy'
}
