/** Blocks the event loop until the condition holds. Returns false after a minute. */
export function blockUntil(holds: () => boolean): boolean {
  for (const endMs = performance.now() + 60_000; performance.now() < endMs;) {
    if (holds()) return true
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  }
  return false
}

/** Blocks the event loop for `forMs`, up to a minute, and calls `meanwhile` every 20 ms. */
export function block(forMs: number, meanwhile?: () => void): void {
  const endMs = performance.now() + forMs
  blockUntil(() => {
    meanwhile?.()
    return performance.now() >= endMs
  })
}
