/**
 * In Compose mode, which follows Docker Compose's semantics, a slot (one replica of a service) reuses its container from task to
 * task. A container that the slot has stopped using is "set aside", and its node reports it.
 */

/**
 * Why a slot no longer uses a container.
 * - `missing`: it was removed from Docker.
 * - `failing`: it has failed too often (`Retention.failuresMax`).
 * - `changed`: the slot has other volumes or devices now.
 * - `unknown`: the leader neither lists it among the containers to keep, nor knows of its removal.
 * - `started`: it was started outside skein, and stopped again. Unlike the others, the slot's next task reuses it.
 */
export const setAsideReasons = ['missing', 'failing', 'changed', 'unknown', 'started'] as const

/** @internal */
export interface SetAsideContainer {
  readonly name: string
  readonly service: string
  readonly reason: (typeof setAsideReasons)[number]
}

/** Bounds a node's description. */
export const setAsideReportedMax = 20
