import { messageOf, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'
import { type StateDir, type StoredIdentity, writeIdentity } from './state-dir.js'

/** This peer's identity (its node id, name, role and known managers), kept in memory and saved to `identity.json`. */
export class OwnIdentity {
  readonly #dir: () => StateDir | undefined
  readonly #checkDir: () => Promise<void>
  readonly #logger: Logger
  #current: StoredIdentity | undefined
  #saving: Promise<void> = Promise.resolve()

  /**
   * @param dir returns undefined for an in-memory peer
   * @param checkDir rejects if the directory no longer belongs to this peer
   */
  constructor(dir: () => StateDir | undefined, checkDir: () => Promise<void>, logger: Logger) {
    this.#dir = dir
    this.#checkDir = checkDir
    this.#logger = logger
  }

  /** @throws {SkeinError} ERR_SKEIN_STOPPED before the identity is loaded */
  get now(): StoredIdentity {
    if (this.#current === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'the peer is not started', { what: 'peer' })
    return this.#current
  }

  /** Changes the identity in memory only. */
  set now(identity: StoredIdentity) {
    this.#current = identity
  }

  async save(): Promise<void> {
    const dir = this.#dir()
    if (dir === undefined) return
    // Writes are serialized because they share one temporary file.
    this.#saving = this.#saving
      .catch(() => undefined)
      .then(this.#checkDir)
      .then(() => writeIdentity(dir, this.now))
    await this.#saving
  }

  /** Changes the identity and saves it. */
  async keep(identity: StoredIdentity): Promise<void> {
    this.#current = identity
    await this.save()
  }

  /** Saves the managers' addresses, so that a worker finds them after the whole cluster was down. */
  saveManagers(managers: readonly ManagerAddress[]): void {
    if (managers.length === 0 || JSON.stringify(managers) === JSON.stringify(this.now.managers)) return
    this.#saveInBackground({ ...this.now, managers: managers.map(({ node, address }) => ({ node, address })) })
  }

  /**
   * Saves the cluster's feature level, so that older releases refuse this directory. They would apply new commands differently.
   */
  levelIs(level: number): void {
    if (this.now.format < level) this.#saveInBackground({ ...this.now, format: level })
  }

  /** Records that the cluster has had a second node. */
  hasCompany(): void {
    const { standalone, ...rest } = this.now
    if (standalone === true) this.#saveInBackground(rest)
  }

  #saveInBackground(identity: StoredIdentity): void {
    this.keep(identity).catch((error: unknown) =>
      this.#logger.warn({ error: messageOf(error) }, 'the identity could not be saved'),
    )
  }

  /** Waits for pending writes, so that the next process can use the directory. `save` reports errors to its own caller. */
  async settled(): Promise<void> {
    await this.#saving.catch(() => undefined)
  }
}
