/**
 * Computes when a node renews its certificate, when it also replaces its key, and how long it waits after a failure. Pure: the
 * time is a parameter.
 */
import { SkeinError } from '../../base/errors.js'
import { certificateLifetimes } from './authority.js'
import type { Validity } from './certificate.js'
import { isInTime } from './trust.js'

/**
 * The renewal window, as fractions of a certificate's lifetime. Nodes spread their renewals across the window. It ends on day 9
 * of 90, so a node that is switched off has more than 80 days left.
 */
export const renewalWindow = { from: 0.05, to: 0.1 } as const

/** Retry delay as a fraction of the lifetime: short enough for a one-hour certificate, long enough for 1,000 nodes. */
const retryShare = 0.02
const retryMinMs = 1_000
const retryMaxMs = 3_600_000
/** Check at least this often. A clock change moves the renewal time, and can leave a certificate that is not yet valid. */
const checkIntervalMs = 60_000

/** Where in the window this certificate's renewal lies. @param chance in [0, 1), drawn once per certificate. */
export function renewalAtMs({ notBeforeMs, notAfterMs }: Validity, chance: number): number {
  const { from, to } = renewalWindow
  return notBeforeMs + (notAfterMs - notBeforeMs) * (from + (to - from) * chance)
}

/**
 * Whether this renewal should also replace the key, which happens once in each half of a lifetime. Other renewals keep it,
 * because a host restored from a snapshot taken before a key change no longer has the key that the cluster has on record.
 */
export function isKeyDue({ notBeforeMs, notAfterMs }: Validity, nowMs: number): boolean {
  const issuedMs = notBeforeMs + certificateLifetimes.backdateMs
  const periodMs = (notAfterMs - issuedMs) / 2
  return Math.floor(issuedMs / periodMs) !== Math.floor(nowMs / periodMs)
}

/**
 * Milliseconds until the next check: at most a minute before renewal is due, 0 once due, and a backoff after failures. A
 * certificate that is not yet valid is due at once, because its issuer's clock differed.
 * @param failures Failed attempts since renewal became due.
 */
export function renewalDelayMs(validity: Validity, chance: number, nowMs: number, failures: number): number {
  const leftMs = renewalAtMs(validity, chance) - nowMs
  if (leftMs > 0 && isInTime(validity, nowMs)) return Math.min(leftMs, checkIntervalMs)
  if (failures === 0) return 0
  const lifetimeMs = validity.notAfterMs - validity.notBeforeMs
  const baseMs = Math.max(retryMinMs, Math.min(lifetimeMs * retryShare, 60_000))
  return Math.min(baseMs * 2 ** Math.min(failures - 1, 16), retryMaxMs, Math.max(retryMinMs, lifetimeMs * retryShare * 5))
}

/**
 * Rejects a newly issued certificate that is invalid by the local clock, since peers with similar clocks would refuse it.
 * @throws {SkeinError} ERR_SKEIN_BAD_CERTIFICATE (expired, not-yet-valid); the message shows both clocks
 */
export function checkNewCertificate(validity: Validity, nowMs: number): void {
  if (isInTime(validity, nowMs)) return
  const reason = nowMs > validity.notAfterMs ? 'expired' : 'not-yet-valid'
  const [theirs, ours] = [validity.notBeforeMs + certificateLifetimes.backdateMs, nowMs].map((atMs) =>
    new Date(atMs).toISOString(),
  )
  throw new SkeinError(
    'ERR_SKEIN_BAD_CERTIFICATE',
    `certificate (${reason}): it was made just now by a manager whose clock says ${theirs}, and this machine’s clock says ${ours}; it is not taken until the one that is wrong is set right`,
    { reason },
  )
}
