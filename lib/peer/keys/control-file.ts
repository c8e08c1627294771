import type { Clock } from '../../base/clock.js'
import { isSkeinError, messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { formatKeyString, isInTime, type KeyString, readCertificate, type Validity } from '../../protocol/security/index.js'
import { hasTmpfs, isControlFileLost, removeControlFile, writeControlFile } from '../directory/control-file-location.js'
import type { StateDir } from '../directory/state-dir.js'

export interface ControlFileDeps {
  readonly dir: StateDir
  readonly clock: Clock
  readonly logger: Logger
  /** True if the directory's keys are encrypted with a passphrase. The control file's key must then stay off the disk. */
  readonly isSealed: boolean
  /** Issues the certificate that readers of the file will use. */
  issue(): Promise<KeyString>
  /** DER of the newest known root. Certificates from older roots stop working when the rotation completes. */
  newestRoot(): Uint8Array | undefined
}

/** Interval for checking the certificate and retrying a failed write. */
const checkIntervalMs = 4_000
/** Delay before replacing a certificate that is not yet valid by the local clock. An immediate retry would get the same. */
const clockSkewRetryMs = 60_000

/**
 * Maintains the control file, through which CLI commands on this host reach the running peer. It contains the addresses to
 * connect to, a key, and a client certificate that is renewed before it expires.
 */
export class ControlFile {
  readonly #deps: ControlFileDeps
  #cancel: (() => void) | undefined
  /** The URL currently in the file. */
  #url: string | undefined
  #isWriting = false
  #isStopped = false
  #written: { readonly validity: Validity; readonly atMs: number; readonly root: Uint8Array | undefined } | undefined
  #work: Promise<void> = Promise.resolve()

  constructor(deps: ControlFileDeps) {
    this.#deps = deps
  }

  /**
   * Writes the file as soon as a certificate is available, and keeps it fresh. Idempotent.
   * @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE
   */
  async start(): Promise<void> {
    if (this.#cancel !== undefined || this.#isStopped) return
    const { isSealed, logger } = this.#deps
    if (isSealed && !hasTmpfs()) {
      logger.warn(
        {},
        'a passphrase encrypts the directory, and there is no tmpfs for the control file: commands on this machine need --connect',
      )
      return
    }
    this.#cancel = this.#deps.clock.every(checkIntervalMs, () => {
      if (!this.#isWriting && this.#isDue()) this.#work = this.#writeOrWarn()
      else if (isSealed) void isControlFileLost(this.#deps.dir).then((isLost) => isLost && !this.#isWriting && this.renew())
    })
    this.#work = this.#write()
    await this.#work.catch((error: unknown) => {
      if (isSkeinError(error, 'ERR_SKEIN_DIR_UNUSABLE')) throw error
      this.#warn(error)
    })
  }

  /** Rewrites the file with a new certificate, for example after a role change. */
  renew(): void {
    if (this.#cancel === undefined) return
    this.#work = this.#work.catch(() => undefined).then(() => this.#writeOrWarn()) // an earlier error was already reported
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#cancel?.()
    this.#cancel = undefined
    await this.#work.catch(() => undefined) // already reported
    if (this.#url !== undefined) await removeControlFile(this.#deps.dir, this.#url)
  }

  /** Renews the certificate now if it is due. Call when the roots change. */
  check(): void {
    if (this.#cancel !== undefined && this.#isDue()) this.renew()
  }

  /** A certificate is due at half its lifetime, after a root rotation, or when a clock change has made it invalid. */
  #isDue(): boolean {
    const { clock, newestRoot } = this.#deps
    if (this.#written === undefined) return true
    const { validity, atMs, root } = this.#written
    const newest = newestRoot()
    if (newest !== undefined && (root === undefined || Buffer.compare(root, newest) !== 0)) return true
    const nowMs = clock.wallMs()
    const isPastHalfLife = nowMs >= (validity.notBeforeMs + validity.notAfterMs) / 2
    return isPastHalfLife || (!isInTime(validity, nowMs) && clock.now() >= atMs + clockSkewRetryMs)
  }

  async #writeOrWarn(): Promise<void> {
    await this.#write().catch((error: unknown) => this.#warn(error))
  }

  #warn(error: unknown): void {
    this.#deps.logger.warn({ error: messageOf(error) }, 'no certificate for the control file yet; trying again')
  }

  async #write(): Promise<void> {
    const { dir, clock, isSealed, issue } = this.#deps
    this.#isWriting = true
    try {
      const key = await issue()
      const url = formatKeyString(key)
      await writeControlFile(dir, url, isSealed ? 'memory' : 'disk')
      this.#url = url
      this.#written = { validity: readCertificate(key.own.certificate), atMs: clock.now(), root: key.trust.roots[0] }
    } finally {
      this.#isWriting = false
    }
  }
}
