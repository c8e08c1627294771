/**
 * Reads and writes keys.json, which holds a peer's private key, certificate and trusted roots. The file has mode 0600 and is
 * written atomically. With a passphrase, its contents are encrypted (sealed).
 * Source: scrypt after RFC 7914, parameters N = 2^15, r = 8, p = 1: about a tenth of a second and 32 MB per guess.
 */

import { randomBytes, scrypt } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { messageOf, SkeinError } from '../../base/errors.js'
import { writeFileAtomic } from '../../base/storage/atomic-file.js'
import { deniedAccessAdvice } from '../../base/storage/denied-access.js'
import { diskFull } from '../../base/storage/disk-full.js'
import { pathArgument } from '../../base/text/command-text.js'
import type { Access } from '../../model/nodes/access.js'
import { type KeyPair, readPrivateKey, writePrivateKey } from './keys.js'
import { seal, sealKeyBytes, unseal } from './seal.js'
import type { Trust } from './trust.js'

/** What the file holds. */
export interface StoredKeys {
  readonly keys: KeyPair
  /** DER. Undefined until the node has joined. */
  readonly certificate: Uint8Array | undefined
  readonly trust: Trust
  /** Managers only: decrypts the secret parts of the replicated state. */
  readonly dataKey: Uint8Array | undefined
  /** The roots and join tokens of a cluster that this peer is bootstrapping, until they are written to its first record. */
  readonly founding: Access | undefined
  /**
   * The Paxos state of a bootstrap by several peers: this peer's promise, and the initial state that they chose. Kept until the
   * first record is written.
   */
  readonly meeting?: Uint8Array | undefined
  /** The last known ids of removed nodes, which are refused permanently. */
  readonly removed?: readonly string[] | undefined
  /** The last known ids of demoted nodes, whose manager certificates are no longer honoured. */
  readonly demoted?: readonly string[] | undefined
  /** The private key for routed networks. It is created with the cluster's first such network. */
  readonly wireGuardKey?: Uint8Array | undefined
}

/** The file's name in a peer's directory. */
export const keyFile = 'keys.json'
const purpose = 'keys of a peer'
const cost = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 }
const derive = promisify(scrypt) as (
  passphrase: string,
  salt: Uint8Array,
  length: number,
  options: typeof cost,
) => Promise<Buffer>

interface FileForm {
  readonly format: 1
  /** Base64 of the salt when a passphrase seals `body`. */
  readonly salt: string | undefined
  /** Base64 of the contents, sealed or not. */
  readonly body: string
}

/** The keys of one directory; remembers the sealing key, so that the passphrase is asked for once. */
export class KeyStore {
  readonly #dir: string
  #encryption: { readonly salt: Uint8Array; readonly key: Uint8Array } | undefined

  constructor(dir: string) {
    this.#dir = dir
  }

  get file(): string {
    return join(this.#dir, keyFile)
  }

  /** True when the file is sealed with a passphrase. @throws {SkeinError} as `read` */
  async isLocked(): Promise<boolean> {
    return (await this.#load())?.salt !== undefined
  }

  /**
   * Returns undefined if the key file does not exist yet.
   * @throws {SkeinError} ERR_SKEIN_LOCKED (no passphrase, or a wrong one), ERR_SKEIN_CORRUPT, ERR_SKEIN_DIR_UNUSABLE
   */
  async read(passphrase: string | undefined): Promise<StoredKeys | undefined> {
    const form = await this.#load()
    if (form === undefined) return undefined
    const body = Buffer.from(form.body, 'base64')
    if (form.salt === undefined) return parse(body, this.file)
    if (passphrase === undefined) throw this.#locked(false)
    const salt = Buffer.from(form.salt, 'base64')
    const key = await derive(passphrase, salt, sealKeyBytes, cost)
    let plain: Uint8Array
    try {
      plain = unseal(key, purpose, body)
    } catch {
      throw this.#locked(true) // sealing cannot tell a wrong passphrase from damage
    }
    this.#encryption = { salt, key }
    return parse(plain, this.file)
  }

  /**
   * Writes the keys, sealed with the current passphrase if there is one.
   * @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE (the disk is full)
   */
  async write(stored: StoredKeys): Promise<void> {
    const plain = Buffer.from(JSON.stringify(pack(stored)))
    const lock = this.#encryption
    const form: FileForm = {
      format: 1,
      salt: lock && Buffer.from(lock.salt).toString('base64'),
      body: Buffer.from(lock === undefined ? plain : seal(lock.key, purpose, plain)).toString('base64'),
    }
    try {
      await writeFileAtomic(this.file, `${JSON.stringify(form)}\n`)
    } catch (cause) {
      const message = `dir ${this.#dir}: ${messageOf(cause)}; ${deniedAccessAdvice(this.#dir, cause) ?? 'make it writable for this user'}`
      throw diskFull(this.#dir, cause) ?? new SkeinError('ERR_SKEIN_DIR_UNUSABLE', message, { dir: this.#dir }, { cause })
    }
  }

  /** True once a passphrase seals what is written. */
  get seals(): boolean {
    return this.#encryption !== undefined
  }

  /**
   * Sets the passphrase for later writes. Undefined turns sealing off.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (empty passphrase)
   */
  async setPassphrase(passphrase: string | undefined): Promise<void> {
    if (passphrase === '') {
      const message = 'passphrase: got an empty one, which protects nothing; give another, or none'
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'passphrase', got: '' })
    }
    if (passphrase === undefined) {
      this.#encryption = undefined
      return
    }
    const salt = randomBytes(16)
    this.#encryption = { salt, key: await derive(passphrase, salt, sealKeyBytes, cost) }
  }

  async #load(): Promise<FileForm | undefined> {
    let text: string
    try {
      text = await readFile(this.file, 'utf8')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
      throw new SkeinError(
        'ERR_SKEIN_DIR_UNUSABLE',
        `dir ${this.#dir}: ${messageOf(error)}`,
        { dir: this.#dir },
        { cause: error },
      )
    }
    try {
      const form = JSON.parse(text) as Partial<FileForm>
      if (form.format === 1 && typeof form.body === 'string' && ['string', 'undefined'].includes(typeof form.salt))
        return form as FileForm
    } catch {
      // Invalid JSON is reported below, like any other corruption.
    }
    throw corrupt(this.file)
  }

  #locked(tried: boolean): SkeinError<'ERR_SKEIN_LOCKED'> {
    const what = tried ? 'this passphrase does not open them (or the file is damaged)' : 'they are encrypted with a passphrase'
    // Do not suggest `skein unlock` after a wrong passphrase: the user may be running that very command.
    const hint = tried
      ? 'give the right one (option `passphrase`, env SKEIN_PASSPHRASE)'
      : `give the passphrase (option \`passphrase\`, env SKEIN_PASSPHRASE), or take the lock off with \`skein unlock --dir ${pathArgument(this.#dir)}\``
    const message = `the keys in ${this.#dir} are locked: ${what}; ${hint}`
    return new SkeinError('ERR_SKEIN_LOCKED', message, { dir: this.#dir, tried })
  }
}

interface Packed {
  readonly privateKey: string
  readonly certificate?: string | undefined
  readonly trust: unknown
  readonly dataKey?: string | undefined
  readonly founding?: unknown
  readonly meeting?: string | undefined
  readonly removed?: readonly string[] | undefined
  readonly demoted?: readonly string[] | undefined
  readonly wireGuardKey?: string | undefined
}

function pack({ keys, certificate, trust, dataKey, founding, meeting, removed, demoted, wireGuardKey }: StoredKeys): Packed {
  return {
    privateKey: toBase64(writePrivateKey(keys)),
    certificate: certificate && toBase64(certificate),
    trust:
      trust.type === 'pin'
        ? trust
        : {
            ...trust,
            roots: trust.roots.map(toBase64),
            retired: trust.retired.map(toBase64),
            crosses: trust.crosses.map(toBase64),
          },
    dataKey: dataKey && toBase64(dataKey),
    founding: founding && packAccess(founding),
    meeting: meeting && toBase64(meeting),
    removed,
    demoted,
    wireGuardKey: wireGuardKey && toBase64(wireGuardKey),
  }
}

function parse(plain: Uint8Array, file: string): StoredKeys {
  try {
    const packed = JSON.parse(Buffer.from(plain).toString()) as Packed
    const { privateKey, certificate, trust, dataKey, founding, meeting, removed, demoted, wireGuardKey } = packed
    return {
      keys: readPrivateKey(fromBase64(privateKey), file),
      certificate: certificate === undefined ? undefined : fromBase64(certificate),
      trust: parseTrust(trust as Record<string, unknown>),
      dataKey: dataKey === undefined ? undefined : fromBase64(dataKey),
      founding: founding === undefined ? undefined : parseAccess(founding as ReturnType<typeof packAccess>),
      ...(meeting !== undefined && { meeting: fromBase64(meeting) }),
      ...(removed !== undefined && { removed: removed.map(String) }),
      ...(demoted !== undefined && { demoted: demoted.map(String) }),
      ...(wireGuardKey !== undefined && { wireGuardKey: fromBase64(wireGuardKey) }),
    }
  } catch (cause) {
    throw corrupt(file, cause)
  }
}

function parseTrust(trust: Record<string, unknown>): Trust {
  if (trust.type === 'pin') return { type: 'pin', digest: String(trust.digest) }
  const list = (key: string): Uint8Array[] => (trust[key] as string[]).map(fromBase64)
  return {
    type: 'roots',
    cluster: String(trust.cluster),
    roots: list('roots'),
    retired: list('retired'),
    crosses: list('crosses'),
  }
}

function packAccess({ roots, tokens, revoked }: Access) {
  return {
    roots: roots.map(({ certificate, cross, key, state }) => ({
      certificate: toBase64(certificate),
      cross: cross && toBase64(cross),
      key: key && toBase64(key),
      state,
    })),
    tokens: { manager: toBase64(tokens.manager), worker: toBase64(tokens.worker) },
    revoked,
  }
}

function parseAccess({ roots, tokens, revoked }: ReturnType<typeof packAccess>): Access {
  return {
    roots: roots.map(({ certificate, cross, key, state }) => ({
      certificate: fromBase64(certificate),
      cross: cross === undefined ? undefined : fromBase64(cross),
      key: key === undefined ? undefined : fromBase64(key),
      state,
    })),
    tokens: { manager: fromBase64(tokens.manager), worker: fromBase64(tokens.worker) },
    revoked,
    keyring: undefined, // the first leader creates the keyring
  }
}

function toBase64(plain: Uint8Array): string {
  return Buffer.from(plain).toString('base64')
}

function fromBase64(base64: string): Uint8Array {
  return new Uint8Array(Buffer.from(base64, 'base64'))
}

function corrupt(file: string, cause?: unknown): SkeinError<'ERR_SKEIN_CORRUPT'> {
  const message = `${file}: not a key file this version understands; restore it from a backup, or remove the directory and join again as a new node`
  return new SkeinError('ERR_SKEIN_CORRUPT', message, { file }, { cause })
}
