import type { JoinAnswer, RenewAnswer, TrustNews } from '../../api/join.js'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { Access } from '../../model/access.js'
import { type Keyring, sameSecrets } from '../../model/keyring.js'
import { Credentials, type KeyPair, type KeyStore, type StoredKeys } from '../../security/index.js'

/** Until keys that could not be saved are tried again: a disk that was full, say. */
const retryMs = 5_000

/** This peer's key, certificate and trust: in use on its links, and on disk when it has a directory. */
export class OwnKeys {
  readonly credentials: Credentials
  /** Node ids that are refused for ever, as last heard; a manager asks its own tables instead. */
  removed: ReadonlySet<string>
  /** Keys of datagrams as last heard; never on disk. */
  keyring: Keyring | undefined
  readonly #store: KeyStore | undefined
  readonly #clock: Clock
  #stored: StoredKeys
  #trustVersion = 0
  #saving: Promise<void> = Promise.resolve()
  #isUnsaved = false
  /** What is shown as soon as it is saved. */
  #show: (() => void) | undefined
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

  /** True while the certificate there is could not be saved, and is not shown for that. */
  get isHeldBack(): boolean {
    return this.#show !== undefined
  }

  get dataKey(): Uint8Array | undefined {
    return this.#stored.dataKey
  }

  /** True when a passphrase seals them on disk. */
  get isSealed(): boolean {
    return this.#store?.seals === true
  }

  get founding(): Access | undefined {
    return this.#stored.founding
  }

  /**
   * Taken in, or renewed. Links show the new certificate once it is on disk, as it is when this resolves: from when it was seen the one
   * before is refused, and a crash would leave nothing else. What cannot be saved now is shown later, and `onShown` runs then.
   */
  async certified(
    keys: KeyPair,
    { certificate, trust: told, dataKey, version }: JoinAnswer | RenewAnswer,
    onShown: () => void = () => undefined,
  ): Promise<void> {
    // An answer may arrive after news that is later than it: a root retired meanwhile stays retired.
    const trust = version < this.#trustVersion ? this.#stored.trust : told
    this.#stored = { ...this.#stored, keys, certificate, trust, dataKey, meeting: undefined }
    this.#show = () => {
      this.credentials.replace({ own: { certificate, keys }, trust: this.#stored.trust })
      onShown()
    }
    await this.save()
  }

  /** Shows this certificate of the own key on links made from now on, and keeps it on no disk: a clock that was wrong leaves nothing behind. */
  show(certificate: Uint8Array): void {
    const shown = this.credentials.state.own?.certificate
    if (shown !== undefined && Buffer.compare(shown, certificate) === 0) return
    this.credentials.replace({ own: { certificate, keys: this.keys } })
  }

  /** Whether a node may link here, as far as a worker knows. */
  admit(node: string): SkeinError | undefined {
    if (!this.removed.has(node)) return undefined
    const words = `node ${node} was removed from this cluster; join again with an empty directory`
    return new SkeinError('ERR_SKEIN_REMOVED', words, { node })
  }

  /** True when it was news; what is older than known is none. */
  learn({ trust, removed, demoted, keyring, version }: TrustNews): boolean {
    if (trust.cluster !== this.credentials.cluster || version < this.#trustVersion) return false
    // Apart from the rest: by the same version of the record it gets none before its certificate is renewed.
    if (keyring !== undefined) this.keyring = sameSecrets(keyring, this.keyring)
    if (version === this.#trustVersion) return false
    this.#trustVersion = version
    this.removed = new Set(removed)
    this.credentials.demoted = new Set(demoted)
    const was = this.#stored.trust
    const isSame = was.type === 'roots' && namesOf(was) === namesOf(trust)
    // Kept: a peer that starts while no manager can tell it refuses them too.
    this.#stored = { ...this.#stored, trust, removed, demoted }
    if (!isSame) this.credentials.replace({ trust })
    return true
  }

  /** See `StoredKeys.meeting`. */
  get meeting(): Uint8Array | undefined {
    return this.#stored.meeting
  }

  async keepMeeting(meeting: Uint8Array): Promise<void> {
    this.#stored = { ...this.#stored, meeting }
    await this.save()
  }

  /** One of the first: what it is to show and to write is known. */
  async began(certificate: Uint8Array, trust: TrustNews['trust'], dataKey: Uint8Array, founding: Access): Promise<void> {
    this.#stored = { ...this.#stored, certificate, trust, dataKey, founding }
    this.credentials.replace({ own: { certificate, keys: this.keys }, trust })
    await this.save()
  }

  /** The first record is written: what it was made from is not needed any more. */
  async founded(): Promise<void> {
    this.#stored = { ...this.#stored, founding: undefined, meeting: undefined }
    await this.save()
  }

  /** From now on what cannot be saved is tried again: a peer that ended with the keys of before might find nobody who knows them. */
  start(): void {
    this.#isRunning = true
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    this.#cancelRetry()
    if (this.#isUnsaved) await this.save().catch(() => undefined) // said when it was tried first
    await this.#saving.catch(() => undefined) // the next process may write where this one does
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
    const show = this.#show
    this.#show = undefined
    show?.()
  }

  #retry(): void {
    this.#cancelRetry()
    this.#cancelRetry = this.#clock.after(retryMs, () => void this.save().catch(() => undefined))
  }
}

function namesOf({ roots, retired, crosses }: TrustNews['trust']): string {
  return JSON.stringify(
    [roots, retired, crosses].map((each) => each.map((certificate) => Buffer.from(certificate).toString('base64'))),
  )
}
