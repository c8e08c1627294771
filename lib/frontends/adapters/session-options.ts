/** The prefix of the keys that hold sessions, their lifetime, and the deadline of each call. */
export interface SessionStoreOptions {
  /** The beginning of every session's key, of at most 200 bytes. Default `session/`. */
  readonly prefix?: string | undefined
  /** The lifetime of a session whose cookie has no expiry. From 1 ms to a year. Default one day. */
  readonly ttlMs?: number | undefined
  /** How long a request waits for the cluster before it fails. Default 10,000. */
  readonly deadlineMs?: number | undefined
}
