import { createHash } from 'node:crypto'

/** Derives an object id from a request id, so that a retried create refers to the same object. */
export function idFrom(requestId: string): string {
  const digest = createHash('sha256').update(requestId).digest()
  return BigInt(`0x${digest.toString('hex')}`)
    .toString(36)
    .padStart(12, '0')
    .slice(-12)
}
