/** How a request has ended. */
export interface RequestOutcome {
  /** 499 if the client left before the response began. */
  readonly status: number
  /** The task has failed after the head of its response. */
  readonly isBrokenOff?: boolean
  /** The request has opened a lasting stream, and was counted then. */
  readonly isCounted?: boolean
  readonly grpcStatus?: number | undefined
  readonly durationMs?: number
}

/** The statuses of gRPC that stand for a 5xx response: unknown, deadline exceeded, unimplemented, internal, unavailable, data loss. */
const grpcErrors: ReadonlySet<number | undefined> = new Set([2, 4, 12, 13, 14, 15])

/**
 * A client that leaves sooner has changed its mind. One that waited this long has given up on the task. Without this rule, a version
 * that hangs would be promoted, because clients give up long before the proxy answers 504.
 */
const waitMaxMs = 5_000

/** `abandoned` says nothing about the task. */
export function classifyOutcome({
  status,
  isBrokenOff,
  grpcStatus,
  durationMs = 0,
}: RequestOutcome): 'served' | 'failed' | 'abandoned' {
  if (status === 499 && durationMs < waitMaxMs) return 'abandoned'
  return status >= 499 || isBrokenOff || grpcErrors.has(grpcStatus) ? 'failed' : 'served'
}
