import { randomBytes } from 'node:crypto'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { Access } from '../../model/nodes/access.js'
import { type Keyring, reuseKnownKeys } from '../../model/nodes/keyring.js'
import type { JoinResponse, RenewResponse, TrustUpdate } from '../../protocol/contract/peers/join.js'
import { Credentials, type KeyPair, type KeyStore, type StoredKeys } from '../../protocol/security/index.js'

/** Delay before retrying a failed save, for example on a full disk. */
const retryMs = 5_000

/**
 * Holds this peer's key pair, certificate and trusted root CAs. Its connections use them through `credentials`, and they are
 * saved to the data directory if there is one.
 */
export class OwnKeys {
  readonly credentials: Credentials
  /** The last known ids of removed nodes. A manager consults its tables instead. */
  removed: ReadonlySet<string>
  /** The latest datagram keys. They are never written to disk. */
  keyring: Keyring | undefined
  readonly #store: KeyStore | undefined
  readonly #clock: Clock
  #stored: StoredKeys
  #trustVersion = 0
  #saving: Promise<void> = Promise.resolve()
  #isUnsaved = false
  /** Activates the pending certificate once it is saved. */
  #presentPending: (() => void) | undefined
  #isRunning = false
  #cancelRetry: () => void = () => undefined

  constructor(stored: StoredKeys, store: KeyStore | undefined, clock: Clock) {
    const { keys, certificate, trust, removed, demoted } = stored
    this.#stored = stored
    this.removed = new Set(removed)
    this.#store = store
    this.#clock = clock
    const own = certificate === undefined ? undefined : { certificate, keys }
    this.credentials = new Credentials({ own, trust }, () => clock.wallMs())
    this.credentials.demoted = new Set(demoted)
  }

  get keys(): KeyPair {
    return this.#stored.keys
  }

  get certificate(): Uint8Array | undefined {
    return this.#stored.certificate
  }

  /** True while a new certificate is unsaved and therefore not yet presented. */
  get isHeldBack(): boolean {
    return this.#presentPending !== undefined
  }

  /** The key that encrypts a manager's Raft log and tables. */
  get dataKey(): Uint8Array | undefined {
    return this.#stored.dataKey
  }

  /** True if the keys on disk are encrypted with a passphrase. */
  get isSealed(): boolean {
    return this.#store?.seals === true
  }

  /** The roots and join tokens of a cluster that this peer is bootstrapping, until its first records are written. */
  get founding(): Access | undefined {
    return this.#stored.founding
  }

  /**
   * Adopts the certificate from a join or renewal. Links present it only after it is saved: once managers have seen it they
   * refuse the old one, so a crash would lock the node out. If the save fails, `onPresented` runs after a successful retry.
   */
  async certified(
    keys: KeyPair,
    { certificate, trust: trustUpdate, dataKey, version }: JoinResponse | RenewResponse,
    onPresented: () => void = () => undefined,
  ): Promise<void> {
    // The response may be older than a trust update received meanwhile. It must not bring back a retired root.
    const trust = version < this.#trustVersion ? this.#stored.trust : trustUpdate
    this.#stored = { ...this.#stored, keys, certificate, trust, dataKey, meeting: undefined }
    this.#presentPending = () => {
      this.credentials.replace({ own: { certificate, keys }, trust: this.#stored.trust })
      onPresented()
    }
    await this.save()
  }

  /** Presents `certificate` on new links without saving it, so that a wrong clock leaves nothing on disk. */
  show(certificate: Uint8Array): void {
    const presented = this.credentials.state.own?.certificate
    if (presented !== undefined && Buffer.compare(presented, certificate) === 0) return
    this.credentials.replace({ own: { certificate, keys: this.keys } })
  }

  /**
   * Returns an error if `node` is known to have been removed, and so may not connect. For workers, which have no tables to
   * consult.
   */
  admit(node: string): SkeinError | undefined {
    if (!this.removed.has(node)) return undefined
    const message = `node ${node} was removed from this cluster; join again with an empty directory`
    return new SkeinError('ERR_SKEIN_REMOVED', message, { node })
  }

  /**
   * Applies a trust update: the managers' versioned list of root CAs and of removed and demoted nodes. Returns true if its
   * version is newer than the known one.
   */
  learn({ trust, removed, demoted, keyring, version }: TrustUpdate): boolean {
    if (trust.cluster !== this.credentials.cluster || version < this.#trustVersion) return false
    // Take the keyring even from a known version: managers withhold it until the node has renewed its certificate.
    if (keyring !== undefined) this.keyring = reuseKnownKeys(keyring, this.keyring)
    if (version === this.#trustVersion) return false
    this.#trustVersion = version
    this.removed = new Set(removed)
    this.credentials.demoted = new Set(demoted)
    const was = this.#stored.trust
    const isSame = was.type === 'roots' && serialiseTrust(was) === serialiseTrust(trust)
    // Stored so that a restarted peer refuses these nodes even before it reaches a manager.
    this.#stored = { ...this.#stored, trust, removed, demoted }
    if (!isSame) this.credentials.replace({ trust })
    return true
  }

  /** Creates the key at the first call. Any 32 bytes are an X25519 key. */
  async wireGuardKey(): Promise<Uint8Array> {
    if (this.#stored.wireGuardKey !== undefined) return this.#stored.wireGuardKey
    const wireGuardKey = randomBytes(32)
    this.#stored = { ...this.#stored, wireGuardKey }
    await this.save()
    return wireGuardKey
  }

  /** The encoded Paxos state that is saved while several peers bootstrap a cluster together. */
  get meeting(): Uint8Array | undefined {
    return this.#stored.meeting
  }

  async keepMeeting(meeting: Uint8Array): Promise<void> {
    this.#stored = { ...this.#stored, meeting }
    await this.save()
  }

  /** Adopts the result of a bootstrap: this peer's certificate and the data for the cluster's first records. */
  async began(certificate: Uint8Array, trust: TrustUpdate['trust'], dataKey: Uint8Array, founding: Access): Promise<void> {
    this.#stored = { ...this.#stored, certificate, trust, dataKey, founding }
    this.credentials.replace({ own: { certificate, keys: this.keys }, trust })
    await this.save()
  }

  /** Drops the founding data once the first records are written. */
  async founded(): Promise<void> {
    this.#stored = { ...this.#stored, founding: undefined, meeting: undefined }
    await this.save()
  }

  /** Enables retries of failed saves. A peer that restarted with outdated keys might be refused by every manager. */
  start(): void {
    this.#isRunning = true
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    this.#cancelRetry()
    if (this.#isUnsaved) await this.save().catch(() => undefined) // the first failure was already reported
    await this.#saving.catch(() => undefined) // finish writing before another process takes the directory
  }

  /** @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE */
  async save(): Promise<void> {
    const store = this.#store
    if (store === undefined) {
      this.#saved(this.#stored)
      return
    }
    this.#cancelRetry()
    let written = this.#stored
    // One write at a time: all use the same temporary file.
    this.#saving = this.#saving
      .catch(() => undefined)
      .then(() => {
        written = this.#stored
        return store.write(written)
      })
    try {
      await this.#saving
      this.#isUnsaved = false
      this.#saved(written)
    } catch (error) {
      this.#isUnsaved = true
      if (this.#isRunning) this.#retry()
      throw error
    }
  }

  #saved({ certificate }: StoredKeys): void {
    if (certificate !== this.#stored.certificate) return
    const show = this.#presentPending
    this.#presentPending = undefined
    show?.()
  }

  #retry(): void {
    this.#cancelRetry()
    this.#cancelRetry = this.#clock.after(retryMs, () => void this.save().catch(() => undefined))
  }
}

function serialiseTrust({ roots, retired, crosses }: TrustUpdate['trust']): string {
  return JSON.stringify(
    [roots, retired, crosses].map((each) => each.map((certificate) => Buffer.from(certificate).toString('base64'))),
  )
}
