import { SkeinError } from '../../base/errors.js'
import { rejectUnknownOptions } from '../../model/options.js'
import { sharedOptions } from '../../protocol/contract/call-options.js'

/** The options of `peer.stop`. */
export interface StopOptions {
  /** Moves this node's tasks elsewhere first. */
  readonly drain?: boolean | undefined
  /**
   * Milliseconds allowed for the drain, and for the work of `onStop`, running jobs, cron runs, the holders of locks and singletons,
   * and open connections to finish. Default 30,000, or for connections the longest `drainMs` of a service. If you omit it, a job
   * gets its worker's `stopMs`.
   */
  readonly timeoutMs?: number | undefined
  /** `keep` leaves containers running for the next start, for which the cluster waits 60 s. Other tasks always stop. Default 'stop'. */
  readonly tasks?: 'stop' | 'keep' | undefined
}

/** What `skein up` may add. @internal */
export interface HostStopOptions extends StopOptions {
  /** The host is shutting down, and kills this process after this time. */
  readonly shutdownTimeoutMs?: number | undefined
}

/** The options of `peer.leave`. */
export type LeaveOptions = Omit<StopOptions, 'tasks'>

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkLeaveOptions(options: LeaveOptions): void {
  if (options.constructor === Object) rejectUnknownOptions('leave', options, ['drain', 'timeoutMs'], sharedOptions)
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkStop(options: StopOptions, dir: string | undefined): void {
  // As a listener, `stop` receives the name of a signal or an event, which are not options.
  if (options.constructor === Object)
    rejectUnknownOptions('stop', options, ['drain', 'timeoutMs', 'tasks'], [...sharedOptions, 'shutdownTimeoutMs'])
  const { drain, tasks = 'stop' } = options
  const rejection = (message: string): SkeinError =>
    new SkeinError('ERR_SKEIN_INVALID_OPTION', `stop: tasks: ${message}`, { option: 'tasks', got: tasks })
  if (tasks === 'stop') return
  if (tasks !== 'keep') throw rejection(`expected 'stop' or 'keep', got ${String(tasks)}`)
  if (drain) throw rejection("'keep' and drain exclude each other; choose one")
  if (dir === undefined) throw rejection("'keep' needs a peer with a dir, because no later start could take the containers over")
}
