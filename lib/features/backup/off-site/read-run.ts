/**
 * Lists, opens and verifies off-site backups ("runs") in a bucket or directory, without needing a cluster. A backup consists of
 * an unencrypted header (the head), numbered encrypted objects, and a manifest that describes them.
 */
import { assert } from '../../../base/assert.js'
import { isOneOf, isSkeinError, SkeinError } from '../../../base/errors.js'
import type { BackupRun, RunSource, StoredRun } from '../../../protocol/contract/data/off-site.js'
import { keyFromPassphrase, type PassphraseKey, unseal } from '../../../protocol/security/index.js'
import { wrongPassphraseError } from '../faults.js'
import { decompressed } from './compression.js'
import { damagedName, headName, keyOf, type ListedBackup, presentStoredRun, runsFolder, runsIn } from './layout.js'
import {
  type BackupManifest,
  completeRun,
  labelOf,
  type ManifestStream,
  type ManifestVolume,
  objectBytes,
  objectSizesOf,
  objectsOf,
  parseHeadLine,
  readManifest,
  type SavedFiles,
  savedPathsOf,
  sealBytes,
  streamsOf,
} from './manifest.js'
import type { ObjectStore, StoredObject } from './target.js'

export interface OpenedBackup {
  readonly name: string
  readonly manifest: BackupManifest
  /** Also decrypts the backup file that `state` yields. */
  readonly key: PassphraseKey
  /**
   * The newer backups that were skipped because they lack a volume or a manifest. They belong to the same cluster or to a
   * possible successor. Empty if the backup was opened by name.
   */
  readonly passedOver: readonly StoredRun[]
  /** The manifests of the incomplete ones among them, if the caller has read them. */
  readonly newer?: readonly BackupManifest[]
  /** An ordinary backup file with images. Like `volume`, it yields only authenticated bytes, and throws ERR_SKEIN_CORRUPT. */
  state(signal?: AbortSignal): AsyncIterable<Uint8Array>
  /** A tar archive. */
  volume(volume: ManifestVolume, signal?: AbortSignal): AsyncIterable<Uint8Array>
  /** A tar archive. */
  files(files: SavedFiles, signal?: AbortSignal): AsyncIterable<Uint8Array>
}

/** The leader has a key in place of the passphrase. */
type OpenOptions = Pick<RunSource, 'run' | 'signal'> & ({ readonly passphrase: string } | { readonly key: PassphraseKey })

/** Readers get pieces of this size, so that they can yield to the event loop. */
const pieceBytes = 1024 * 1024
/** How many objects are downloaded ahead while one is consumed. */
const aheadMax = 2

export async function listRuns(target: ObjectStore, signal?: AbortSignal): Promise<readonly ListedBackup[]> {
  return runsIn(await target.list(runsFolder, signal))
}

export async function objectsIn(
  target: ObjectStore,
  run: string,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, StoredObject>> {
  return runsIn(await target.list(keyOf(run, ''), signal))[0]?.objects ?? new Map()
}

/**
 * Opens the named backup, or else the newest that holds all volumes. If that one is damaged, it throws instead of falling back to
 * an older one.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_LOCKED, ERR_SKEIN_CORRUPT, ERR_SKEIN_PRECONDITION
 */
export async function openRun(target: ObjectStore, o: OpenOptions): Promise<OpenedBackup> {
  const runs = await listRuns(target, o.signal)
  const { run, keyed } = await choose(target, runs, o)
  const opened = await open(target, runs, run, keyed, o)
  if (o.run === undefined && run.state === 'damaged')
    throw damagedBackupError(target, run, damagedName, 'shows that a verification has failed')
  return opened
}

/** Reads every byte of a backup. A damaged backup is marked on the target, so that the schedule does not rely on it. */
export async function verifyRun(target: ObjectStore, o: OpenOptions): Promise<BackupRun> {
  const runs = await listRuns(target, o.signal)
  const { run, keyed } = await choose(target, runs, o)
  const mark = keyOf(run.name, damagedName)
  try {
    const { manifest, passedOver, state, volume, files } = await open(target, runs, run, keyed, o)
    for await (const _ of state(o.signal));
    for (const each of [...manifest.volumes, ...(manifest.misplaced ?? [])])
      if (each.archive) for await (const _ of volume(each, o.signal));
    for (const each of savedPathsOf(manifest)) for await (const _ of files(each, o.signal));
    if (run.objects.has(damagedName)) await target.delete(mark, o.signal)
    const newer = passedOver.map((each) => `the newer backup ${each.name} is ${each.state}`)
    return completeRun({ ...manifest, warnings: [...manifest.warnings, ...newer] }, run.sizeBytes)
  } catch (error) {
    // Read-only credentials cannot write the mark.
    if (isSkeinError(error, 'ERR_SKEIN_CORRUPT')) await target.put(mark, [], o.signal).catch(() => undefined)
    throw error
  }
}

/**
 * The key of the cluster's newest run. Undefined if there is no such run, and `other` if the passphrase does not open it.
 * @throws {SkeinError} as `openRun`
 */
export async function earlierKey(
  target: ObjectStore,
  cluster: string,
  o: OpenOptions,
): Promise<PassphraseKey | 'other' | undefined> {
  const run = (await listRuns(target, o.signal)).find((each) => each.cluster === cluster && each.manifest !== undefined)
  return run && ((await unlock(await headOf(target, run, o), o))?.key ?? 'other')
}

type UnlockedHead = { readonly head: string; readonly key: PassphraseKey }

/**
 * Chooses the backup to open. Several clusters may share a prefix, and the passphrase may tell them apart. A restored cluster
 * supersedes the original, unless both wrote backups during the same period, as production and its staging clone do.
 */
async function choose(
  target: ObjectStore,
  runs: readonly ListedBackup[],
  o: OpenOptions,
): Promise<{ run: ListedBackup; keyed?: UnlockedHead }> {
  const isWanted = ({ name, state, manifest }: ListedBackup) =>
    manifest !== undefined && (o.run === undefined ? state !== 'incomplete' : name === o.run)
  const newest = runs.filter(isWanted).filter((run, at, all) => all.findIndex(({ cluster }) => cluster === run.cluster) === at)
  const [first] = newest
  if (first === undefined) {
    const other = runs.find(({ name }) => name === (o.run ?? name))
    const lack = other?.manifest
      ? 'lacks a volume; name it with --run to use the rest'
      : 'has no manifest, so it is still running or was never finished'
    const reason = other === undefined ? 'check the URL with `skein backups ls`' : `${other.name} ${lack}`
    const message = `${target.url}: there is no complete backup${o.run === undefined ? '' : ` ${o.run}`}; ${reason}`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'run', ref: o.run ?? 'newest' })
  }
  if (newest.length === 1) return { run: first }
  const newer = [] as { cluster: string; origin: string }[]
  const found = [] as { run: ListedBackup; keyed: UnlockedHead }[]
  const beganAfter = (cluster: string, { name }: ListedBackup) => runs.every((run) => run.cluster !== cluster || run.name > name)
  for (const run of newest) {
    const head = await headOf(target, run, o).catch((error: unknown) => {
      if (found.length === 0 || !isOneOf(error, ['ERR_SKEIN_CORRUPT', 'ERR_SKEIN_NOT_FOUND'])) throw error
    })
    // A restored cluster has the same `origin` as the original. Skip a cluster that such a successor has replaced.
    if (head === undefined || newer.some(({ cluster, origin }) => origin === head.origin && beganAfter(cluster, run))) continue
    newer.push({ cluster: run.cluster, origin: head.origin })
    const keyed = await unlock(head, o)
    if (keyed !== undefined) found.push({ run, keyed })
  }
  if (found.length <= 1) return found[0] ?? { run: first }
  const candidates = found.map(({ run }) => run.name)
  const message = `${target.url} holds the backups of several clusters; name one with --run: ${candidates.join(', ')}`
  throw new SkeinError('ERR_SKEIN_AMBIGUOUS', message, { kind: 'run', ref: 'newest', candidates })
}

async function headOf(target: ObjectStore, run: ListedBackup, { signal }: OpenOptions) {
  const bytes = await objectOf(target, run, headName, signal)
  const line = Buffer.from(bytes ?? []).toString()
  const head = parseHeadLine(line, `${target.url}/${keyOf(run.name, headName)}`)
  if (head?.run !== run.name) throw damagedBackupError(target, run, headName, bytes ? changed : 'is missing')
  return { ...head, line }
}

/**
 * Downloads one object. Returns undefined if it is lost, and throws if the whole backup is being removed. Removal deletes the
 * manifest first, which distinguishes the two cases.
 */
async function objectOf(target: ObjectStore, run: ListedBackup, name: string, signal: AbortSignal | undefined, into?: Buffer) {
  const bytes = await target.get(keyOf(run.name, name), signal, into)
  if (bytes !== undefined || (await target.get(keyOf(run.name, run.manifest ?? ''), signal)) !== undefined) return bytes
  const message = `${target.url}: the backup ${run.name} was removed while it was read; \`skein backups ls\` lists the others`
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'run', ref: run.name })
}

/** Derives the key, and tests it on the head's `check` value. Undefined if the passphrase or key is wrong. */
async function unlock(
  { run, salt, check, line }: Awaited<ReturnType<typeof headOf>>,
  o: OpenOptions,
): Promise<UnlockedHead | undefined> {
  const key = 'key' in o ? o.key : await keyFromPassphrase(o.passphrase, Buffer.from(salt, 'base64'))
  return tryDecrypt(key, run, Buffer.from(check, 'base64')) && { head: line, key }
}

async function open(
  target: ObjectStore,
  runs: readonly ListedBackup[],
  run: ListedBackup,
  input: UnlockedHead | undefined,
  o: OpenOptions,
): Promise<OpenedBackup> {
  const keyed = input ?? (await unlock(await headOf(target, run, o), o))
  if (keyed === undefined) throw wrongPassphraseError(`${target.url}/${keyOf(run.name, '')}`)
  const read = async (name: string, part: string, signal: AbortSignal | undefined, into?: Buffer): Promise<Uint8Array> => {
    const sealed = await objectOf(target, run, name, signal, into)
    const plain = sealed && tryDecrypt(keyed.key, keyed.head + name, sealed, into)
    if (plain === undefined) throw damagedBackupError(target, run, name, `${part}${sealed ? changed : 'is missing'}`)
    return plain
  }
  const manifest = readManifest(JSON.parse(Buffer.from(await read(run.manifest ?? '', '', o.signal)).toString()), 'manifest')
  const partOf = (stream: ManifestStream): string => {
    const volume = [...manifest.volumes, ...(manifest.misplaced ?? [])].find(({ archive }) => archive === stream)
    const files = savedPathsOf(manifest).find(({ archive }) => archive === stream)
    return `(a part of ${volume ? labelOf(volume) : (files?.path ?? "the cluster's state")}) `
  }
  // The listing shows most losses before a restore has begun.
  for (const stream of streamsOf(manifest)) {
    for (const [name, expectedBytes] of objectSizesOf(stream)) {
      const sizeBytes = run.objects.get(name)?.sizeBytes
      if (sizeBytes !== expectedBytes)
        throw damagedBackupError(target, run, name, partOf(stream) + (sizeBytes === undefined ? 'is missing' : changed))
    }
  }
  const bytesOf = (stream: ManifestStream, signal?: AbortSignal) => {
    const stored = readAhead(objectsOf(stream), (name, over, into) => read(name, partOf(stream), over, into), signal)
    return stream.gzipBytes === undefined ? stored : decompressed(stored)
  }
  const newer = o.run === undefined ? runs.slice(0, runs.indexOf(run)) : []
  // A rebuilt cluster may never have completed a run. Its data is still newer than the old cluster's.
  const isUnrelated = ({ cluster }: ListedBackup): boolean =>
    cluster !== run.cluster && runs.some((each) => each.cluster === cluster && each.state === 'complete')
  return {
    name: run.name,
    manifest,
    key: keyed.key,
    passedOver: newer.filter((each) => each.state !== 'complete' && !isUnrelated(each)).map(presentStoredRun),
    state: (signal) => bytesOf(manifest.state, signal),
    files: ({ archive }, signal) => bytesOf(archive, signal),
    volume({ archive, heldBy, name }, signal) {
      assert(archive !== undefined, `${name} is read from the archive of ${heldBy}`)
      return bytesOf(archive, signal)
    },
  }
}

async function* readAhead(
  names: readonly string[],
  read: (name: string, signal: AbortSignal, into: Buffer) => Promise<Uint8Array>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const [left, ahead] = [new AbortController(), [] as Promise<Uint8Array>[]]
  const over = signal === undefined ? left.signal : AbortSignal.any([signal, left.signal])
  // These buffers are reused in rotation. New ones would pile up until a full garbage collection, and memory use would grow with
  // the backup's size.
  const buffers = names.slice(0, aheadMax + 1).map(() => Buffer.allocUnsafeSlow(objectBytes + sealBytes))
  const begin = (at: number) => read(names[at] as string, over, buffers[at % buffers.length] as Buffer)
  try {
    for (const at of names.keys()) {
      while (ahead.length < Math.min(buffers.length, names.length - at)) ahead.push(begin(at + ahead.length))
      for (const each of ahead) each.catch(() => undefined) // the error is thrown in its turn
      const plain = await (ahead.shift() as Promise<Uint8Array>)
      for (let from = 0; from < plain.length; from += pieceBytes) yield Buffer.from(plain.subarray(from, from + pieceBytes))
    }
  } finally {
    left.abort()
  }
}

function tryDecrypt({ key }: PassphraseKey, purpose: string, sealed: Uint8Array, into?: Buffer): Uint8Array | undefined {
  try {
    return unseal(key, purpose, sealed, into)
  } catch {
    return undefined // the caller names the object
  }
}

const changed = 'was changed, or replaced by another object'

function damagedBackupError({ url }: ObjectStore, run: ListedBackup, name: string, how: string): SkeinError {
  const file = `${url}/${keyOf(run.name, name)}`
  const message = `${file} ${how}, so this backup is damaged; choose another of \`skein backups ls\` with --run`
  return new SkeinError('ERR_SKEIN_CORRUPT', message, { file })
}
