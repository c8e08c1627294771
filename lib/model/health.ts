/** How a task's node finds out whether the task works. */

/** At most one of `command`, `http`, `tcp` and `disabled`. With none, the times apply to the check of the task's image. */
export interface HealthCheck {
  /** Runs in the task's environment, or inside its container. Exit code 0 means healthy. */
  readonly command?: readonly string[]
  /** `port`: a number, or a name in the service's `ports`. Default: the first of them. */
  readonly http?: { readonly path: string; readonly port?: number | string }
  readonly tcp?: { readonly port?: number | string }
  /** Switches off the check of the task's image. */
  readonly disabled?: boolean
  readonly intervalMs?: number
  readonly timeoutMs?: number
  /** Failed probes in a row after which the task is replaced. */
  readonly retries?: number
  /** Failed probes do not count this long after the start. */
  readonly startPeriodMs?: number
  /** Time between probes until the task is healthy for the first time. */
  readonly startIntervalMs?: number
}
