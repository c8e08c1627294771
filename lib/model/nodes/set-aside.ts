/** The containers of Compose mode that a node reports because their slots have stopped using them. */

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
