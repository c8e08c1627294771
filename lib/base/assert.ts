/** An internal invariant was violated. This error stops the peer, never the host process. */
export class SkeinBug extends Error {
  override readonly name = 'SkeinBug'
}

/** Asserts an internal invariant, also in production. @throws {SkeinBug} */
export function assert(claim: boolean, message: string): asserts claim {
  if (!claim) throw new SkeinBug(message)
}

/** Marks the branch no value can reach; a new union member fails to compile here. @throws {SkeinBug} */
export function unreachable(value: never): never {
  throw new SkeinBug(`unreachable: ${String(value)}`)
}
