/**
 * Translates the proxy's own HTTP errors for gRPC clients, which read a failure from `grpc-status` rather than from the HTTP
 * status. Pure.
 */

/**
 * gRPC status codes by HTTP status: 4 DEADLINE_EXCEEDED, 7 PERMISSION_DENIED, 8 RESOURCE_EXHAUSTED, 12 UNIMPLEMENTED, 13 INTERNAL
 * and 16 UNAUTHENTICATED.
 */
const codes: Readonly<Record<number, number>> = {
  308: 12,
  400: 13,
  401: 16,
  403: 7,
  404: 12,
  413: 8,
  429: 8,
  431: 8,
  500: 13,
  504: 4,
}
/** The gRPC code for redirects other than a route's own 308. Those come from forward auth, and lead to a login page. */
const unauthenticated = 16
const unavailable = 14

/** False for gRPC-Web, which keeps its status in the body. */
export function isGrpc(contentType: string | undefined): boolean {
  return contentType !== undefined && /^application\/grpc(?:[+;]|$)/i.test(contentType)
}

/** The fields that end a call which the proxy would answer with this status. */
export function grpcFailure(status: number, message: string): string[] {
  const text = message.trim().slice(0, 200).toWellFormed()
  return ['grpc-status', String(codes[status] ?? (status < 400 ? unauthenticated : unavailable)), 'grpc-message', encodeURI(text)]
}

/** A gRPC client follows no redirect, so its error names the target. */
export function grpcErrorMessage(body: string | Buffer, location: string | undefined): string {
  return location === undefined ? String(body) : `the route redirects to ${location}`
}
