/** A handler throws this when a retry would not help. The job is dead at once. */
export class FinalError extends Error {
  /** A worker goes by the name, because two copies of skein may be loaded. */
  override readonly name = 'FinalError'
}
