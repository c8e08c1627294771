/**
 * In Compose mode, a slot (one replica of a service) reuses its container from task to task. A container that the slot has
 * stopped using is "set aside", and its node reports it.
 */

/**
 * Why a slot no longer uses a container.
 * - `missing`: it was removed from the engine.
 * - `failing`: see `Retention.failuresMax`.
 * - `changed`: the slot has other volumes or devices now.
 * - `unknown`: the leader neither lists it nor knows of its removal.
 */
export const setAsideReasons = ['missing', 'failing', 'changed', 'unknown'] as const

/** @internal */
export interface SetAsideContainer {
  readonly name: string
  readonly service: string
  readonly reason: (typeof setAsideReasons)[number]
}

/** Bounds a node's description. */
export const setAsideReportedMax = 20
