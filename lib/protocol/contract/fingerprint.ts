/** Distinguishes a retry from a different request with the same request id. Pure. */
import { type MethodParams, traitsOf, type UnaryMethod } from './control.js'

/**
 * A hash of a write's method and target: the parameters that its declaration lists as naming what it acts on. The hash is stored
 * with the request id. Empty for a read.
 */
export function fingerprintsOf<M extends UnaryMethod>(method: M, params: MethodParams<M>): readonly number[] {
  const traits = traitsOf(method)
  if (traits.effect !== 'write') return []
  const { target } = traits
  const parts = 'of' in target ? target.of(params as never) : target.map((key) => (params as Record<string, unknown>)[key])
  return [hashOf(method + JSON.stringify(parts))]
}

/**
 * 53 bits from two multiplicative hashes. It runs for every put and only detects a caller's own mistake, so it need not be
 * cryptographic. Results are stored, so it must never change.
 */
function hashOf(text: string): number {
  let low = 0x811c9dc5
  let high = 0x9e3779b9
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    low = Math.imul(low ^ code, 0x01000193)
    high = Math.imul(high ^ (high >>> 15) ^ code, 0x85ebca6b)
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0)
}
