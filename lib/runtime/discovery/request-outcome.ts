/** How a proxied HTTP request ended. Canary evaluation and traffic metrics classify it with `classifyOutcome`. */
export interface RequestOutcome {
  /** 499 if the client left before the response began. */
  readonly status: number
  /** The task failed after it had sent the response headers. */
  readonly isBrokenOff?: boolean
  /** The request opened a long-lived stream, and was counted at that time. */
  readonly isCounted?: boolean
  readonly grpcStatus?: number | undefined
  readonly durationMs?: number
}

/** The statuses of gRPC that stand for a 5xx response: unknown, deadline exceeded, unimplemented, internal, unavailable, data loss. */
const grpcErrors: ReadonlySet<number | undefined> = new Set([2, 4, 12, 13, 14, 15])

/**
 * A client that disconnects after waiting this long counts as a failure of the task; an earlier disconnect does not. Without this
 * rule, a version that hangs would be promoted, because clients give up long before the proxy responds 504.
 */
const waitMaxMs = 5_000

/** `abandoned` means that the client disconnected early, which counts neither for nor against the task. */
export function classifyOutcome({
  status,
  isBrokenOff,
  grpcStatus,
  durationMs = 0,
}: RequestOutcome): 'served' | 'failed' | 'abandoned' {
  if (status === 499 && durationMs < waitMaxMs) return 'abandoned'
  return status >= 499 || isBrokenOff || grpcErrors.has(grpcStatus) ? 'failed' : 'served'
}
