import type { ManagerAddress } from '../../api/session.js'
import { messageOf, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { type StateDir, type StoredIdentity, writeIdentity } from './state-dir.js'

/** Who this peer is, in memory and in its directory. */
export class OwnIdentity {
  readonly #dir: () => StateDir | undefined
  readonly #checkDir: () => Promise<void>
  readonly #logger: Logger
  #now: StoredIdentity | undefined
  #saving: Promise<void> = Promise.resolve()

  /**
   * @param dir where it is saved; undefined: nowhere
   * @param checkDir rejects when the directory is another peer's by now
   */
  constructor(dir: () => StateDir | undefined, checkDir: () => Promise<void>, logger: Logger) {
    this.#dir = dir
    this.#checkDir = checkDir
    this.#logger = logger
  }

  /** @throws {SkeinError} ERR_SKEIN_STOPPED before it is known */
  get now(): StoredIdentity {
    if (this.#now === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'the peer is not started', { what: 'peer' })
    return this.#now
  }

  /** From now on; not saved yet. */
  set now(identity: StoredIdentity) {
    this.#now = identity
  }

  async save(): Promise<void> {
    const dir = this.#dir()
    if (dir === undefined) return
    // One write at a time: both use the same temporary file.
    this.#saving = this.#saving
      .catch(() => undefined)
      .then(this.#checkDir)
      .then(() => writeIdentity(dir, this.now))
    await this.#saving
  }

  /** From now on, and at the next start. */
  async keep(identity: StoredIdentity): Promise<void> {
    this.#now = identity
    await this.save()
  }

  /** Kept on disk: after all peers were down at once, this is how a worker finds them. */
  heardManagers(managers: readonly ManagerAddress[]): void {
    if (managers.length === 0 || JSON.stringify(managers) === JSON.stringify(this.now.managers)) return
    this.#keepSoon({ ...this.now, managers: managers.map(({ node, address }) => ({ node, address })) })
  }

  /** Kept on disk: an older release would apply what the cluster writes from now on to other tables. */
  levelIs(level: number): void {
    if (this.now.format < level) this.#keepSoon({ ...this.now, format: level })
  }

  #keepSoon(identity: StoredIdentity): void {
    this.keep(identity).catch((error: unknown) =>
      this.#logger.warn({ error: messageOf(error) }, 'the identity could not be saved'),
    )
  }

  /** Resolves when nothing is being written; what failed was said to whoever asked for it. */
  async settled(): Promise<void> {
    await this.#saving.catch(() => undefined)
  }
}
