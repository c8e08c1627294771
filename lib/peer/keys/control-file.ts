import type { Clock } from '../../base/clock.js'
import { isSkeinError, messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { formatKeyString, isInTime, type KeyString, readCertificate, type Validity } from '../../security/index.js'
import { hasMemory, removeControlFile, writeControlFile } from '../directory/control-file-location.js'
import type { StateDir } from '../directory/state-dir.js'

export interface ControlFileWorld {
  readonly dir: StateDir
  readonly clock: Clock
  readonly logger: Logger
  /** True when a passphrase seals the keys in the directory: then this one is not to lie there either. */
  readonly isSealed: boolean
  /** A certificate for whoever reads the file. */
  issue(): Promise<KeyString>
  /** DER of the root that issues now, as far as this peer knows: what others issued ends with the rotation that replaced it. */
  newestRoot(): Uint8Array | undefined
}

/** How often the certificate is looked at, and a failed try made again. */
const lookMs = 5_000
/** One that begins in the future by this machine's clock is no better at once. */
const clocksMs = 60_000

/** The file by which commands on this machine reach the running peer, with a certificate of their own that is kept fresh. */
export class ControlFile {
  readonly #world: ControlFileWorld
  #cancel: (() => void) | undefined
  /** What the file says. */
  #url: string | undefined
  #isWriting = false
  #isStopped = false
  #written: { readonly validity: Validity; readonly atMs: number; readonly root: Uint8Array | undefined } | undefined
  #work: Promise<void> = Promise.resolve()

  constructor(world: ControlFileWorld) {
    this.#world = world
  }

  /** Writes it as soon as there is a certificate for it, and keeps it fresh; called again it does nothing. @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE */
  async start(): Promise<void> {
    if (this.#cancel !== undefined || this.#isStopped) return
    const { isSealed, logger } = this.#world
    if (isSealed && !hasMemory()) {
      logger.warn(
        {},
        'a passphrase seals the directory, and there is no memory for files: commands on this machine need --connect',
      )
      return
    }
    this.#cancel = this.#world.clock.every(lookMs, () => {
      if (!this.#isWriting && this.#isDue()) this.#work = this.#try()
    })
    this.#work = this.#write()
    await this.#work.catch((error: unknown) => {
      if (isSkeinError(error, 'ERR_SKEIN_DIR_UNUSABLE')) throw error
      this.#warn(error)
    })
  }

  /** Another certificate, since this peer has another role. */
  renew(): void {
    if (this.#cancel === undefined) return
    this.#work = this.#work.catch(() => undefined).then(() => this.#try()) // what failed before was said to whoever waited for it
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#cancel?.()
    this.#cancel = undefined
    await this.#work.catch(() => undefined) // said to whoever waited for it
    if (this.#url !== undefined) await removeControlFile(this.#world.dir, this.#url)
  }

  /** Looks now whether it is good still: the roots are others. */
  look(): void {
    if (this.#cancel !== undefined && this.#isDue()) this.renew()
  }

  /** Half of its life is over, its root issues no more, or it is not in time: a clock was set. */
  #isDue(): boolean {
    const { clock, newestRoot } = this.#world
    if (this.#written === undefined) return true
    const { validity, atMs, root } = this.#written
    const newest = newestRoot()
    if (newest !== undefined && (root === undefined || Buffer.compare(root, newest) !== 0)) return true
    const nowMs = clock.wallMs()
    const isOld = nowMs >= (validity.notBeforeMs + validity.notAfterMs) / 2
    return isOld || (!isInTime(validity, nowMs) && clock.now() >= atMs + clocksMs)
  }

  async #try(): Promise<void> {
    await this.#write().catch((error: unknown) => this.#warn(error))
  }

  #warn(error: unknown): void {
    this.#world.logger.warn({ error: messageOf(error) }, 'no certificate for the control file yet; trying again')
  }

  async #write(): Promise<void> {
    const { dir, clock, isSealed, issue } = this.#world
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
