/** A secret is a stored value that only tasks may read. Its record holds it encrypted ("sealed") with the managers' data key. */
import { type PayloadHead, payloadBytesMax, rejectLargePayload } from './payload.js'

/** The most bytes that encryption adds to a value. */
export const sealingBytesMax = 64

/** The replicated record. */
export interface Secret extends PayloadHead {
  /** Ciphertext, bound to this id and cluster. */
  readonly sealed: Uint8Array
  /** When an ACME renewal last replaced the value. No other secret's value ever changes. */
  readonly renewedAtMs?: number
}

/** @throws {SkeinError} ERR_SKEIN_TOO_LARGE */
export function checkSealed(sealed: Uint8Array): Uint8Array {
  rejectLargePayload('secret', sealed.length, payloadBytesMax.secret + sealingBytesMax)
  return sealed
}
