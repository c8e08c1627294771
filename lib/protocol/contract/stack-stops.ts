/** Stopping, starting and restarting the services of a stack. */

import type { Service } from './service-state.js'
import type { LongCall, ServiceWaitEvent } from './waiting.js'

/** The part of `cluster.stacks` that stops, starts and restarts services. These calls need no files, and create no release. */
export interface StackStops {
  /**
   * Stops services, each after those that depend on it, and waits until their tasks have ended. Specs, data and routes stay. A
   * release in progress is cancelled. It needs feature level 8.
   * @example
   * await cluster.stacks.stop('shop', { services: ['web'] })
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_NOT_CONVERGED, ERR_SKEIN_PRECONDITION (the stop is stored, but a task's node is offline)
   */
  stop(name: string, o?: StackServicesOptions): Promise<StackServicesResult>
  /**
   * Starts stopped services and their dependencies, and waits until they run. It needs feature level 8.
   * @example
   * const { changed } = await cluster.stacks.start('shop')
   * @throws ERR_SKEIN_NOT_FOUND, and as `services.wait`
   */
  start(name: string, o?: StackServicesOptions): Promise<StackServicesResult>
  /**
   * Replaces the tasks of services as `services.restart` does, and starts those that are stopped. A job runs only if it is named.
   * @example
   * await cluster.stacks.restart('shop', { services: ['worker'] })
   * @throws ERR_SKEIN_NOT_FOUND, and as `services.wait`
   */
  restart(name: string, o?: StackServicesOptions): Promise<StackServicesResult>
}

/** Chooses the services that `stacks.stop`, `stacks.start` or `stacks.restart` acts on. */
export interface StackServicesOptions extends LongCall<ServiceWaitEvent> {
  /** Named as in the file (`db`) or as in the cluster (`shop_db`). Default, and if empty: all services of the stack. */
  readonly services?: readonly string[] | undefined
  /** With false, resolves after the last write. A stop still waits for dependent services before it goes on. Default true. */
  readonly wait?: boolean | undefined
}

/** What `stacks.stop`, `stacks.start` or `stacks.restart` has done. */
export interface StackServicesResult {
  /** The stack's name. */
  readonly stack: string
  /** The names of the services that this call has stopped, started or restarted. */
  readonly changed: readonly string[]
  /** The chosen services, and for a start their dependencies, as they are now. */
  readonly services: readonly Service[]
}
