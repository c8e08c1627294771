/**
 * Writes one off-site backup (a "run") to a bucket or directory: first the header, then the cluster state, volumes and project
 * files, and finally the manifest. Runs in the client for `backups.run`, and on the leader for scheduled backups.
 *
 * A binding is the cluster's record of one volume's data. A group is a set of volumes that the leader sends together.
 */

import { randomBytes } from 'node:crypto'
import { toBytes } from '../../../base/bytes.js'
import type { Clock } from '../../../base/clock.js'
import { isOneOf, isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { retry, retryClassOf } from '../../../base/retry.js'
import { releaseVersion } from '../../../base/version.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import { headOf } from '../../../protocol/contract/call-options.js'
import type { ControlCaller } from '../../../protocol/contract/control.js'
import type { BackupEvent, BackupPlan, LeftOut, RunBinding, RunFiles, RunPlan } from '../../../protocol/contract/data/off-site.js'
import { type PassphraseKey, seal } from '../../../protocol/security/index.js'
import { isLastPiece } from '../pieces.js'
import { lanesAtOnce, lanesOf } from './lanes.js'
import { headName, keyOf, manifestName, pinnedName, runName } from './layout.js'
import {
  type BackupManifest,
  headLine,
  labelOf,
  type ManifestStream,
  type ManifestVolume,
  objectSizesOf,
  presentProjectFiles,
  type SavedFiles,
  streamsOf,
} from './manifest.js'
import { ObjectWriter } from './object-writer.js'
import { withOutageRetries } from './outages.js'
import { objectsIn } from './read-run.js'
import { heartbeatMs, removeRun } from './retention.js'
import { type ObjectStore, requireListed, targetFault, throwIfAborted } from './target.js'

export interface BackupRunDeps {
  readonly caller: ControlCaller
  readonly clock: Clock
  readonly target: ObjectStore
  readonly key: PassphraseKey
  readonly signal: AbortSignal
  emit?(event: BackupEvent): void
  readonly onRetry?: ((error: SkeinError) => void) | undefined
  /** Exempts the run from retention. */
  readonly pin?: boolean | undefined
  /** Called before the first object is written. */
  begin?(run: string): Promise<void>
}

/**
 * The delays between attempts to read a stream. Together they outlast an election and the nodes' reconnection to the new leader.
 */
const retriesMs = [500, 2_000, 5_000, 10_000, 20_000]
/** How long a failed backup may spend deleting its objects. The schedule's retention deletes the rest. */
const cleanUpMs = 30_000

/**
 * Resolves once the manifest is written, even if a volume is missing. After any other failure, the backup's objects are deleted.
 */
export async function writeRun(deps: BackupRunDeps): Promise<{ readonly manifest: BackupManifest; readonly sizeBytes: number }> {
  const { clock, key } = deps
  const target = withOutageRetries(deps.target, clock, deps.onRetry)
  const plan = await planOf(deps)
  deps.emit?.({ type: 'plan', ...presentBackupPlan(plan) })
  const run = runName(plan.wallMs, plan.cluster, randomBytes(3).toString('hex'))
  // `check` is an encrypted empty message, by which a reader tests its passphrase.
  const [salt = '', check = ''] = [key.salt, seal(key.key, run, new Uint8Array())].map((bytes) =>
    Buffer.from(bytes).toString('base64'),
  )
  const head = headLine({ run, release: releaseVersion, level: plan.level, origin: plan.origin, salt, check })
  const over = new AbortController()
  const signal = AbortSignal.any([deps.signal, over.signal])
  const putHead = (to: ObjectStore) => to.put(keyOf(run, headName), [toBytes(head)], signal)
  await deps.begin?.(run)
  await putHead(target)
  const writer = new ObjectWriter({ target, run, head, key: key.key, signal })
  const stopHeartbeat = clock.every(heartbeatMs, () => void putHead(deps.target).catch(() => undefined)) // the uploads report a fault
  try {
    await requireListed(target, keyOf(run, headName), signal)
    // The state is saved before the volumes. A job that finishes in between then runs again after a restore. In the opposite
    // order, its work would be lost.
    const state = await readWithRetries(deps, writer, () => saveState(deps, writer))
    deps.emit?.({ type: 'saved', sizeBytes: state.sizeBytes })
    // The state arrives encrypted, so only the volumes can shrink.
    writer.startCompressing()
    const data = await saveVolumes(deps, writer, plan)
    const { cluster, level, wallMs: startedAtMs } = plan
    const manifest = {
      run,
      cluster,
      release: releaseVersion,
      level,
      startedAtMs,
      endedAtMs: Math.floor(clock.wallMs()),
      state,
      ...data,
    }
    await writer.settle()
    if (writer.failure !== undefined) throw writer.failure
    return { manifest, sizeBytes: await finish({ ...deps, target }, head, manifest) }
  } catch (error) {
    over.abort()
    await writer.settle()
    const late = new AbortController()
    const cancel = clock.after(deps.signal.aborted ? 500 : cleanUpMs, () => late.abort())
    await removeRun(deps.target, run, late.signal).then(cancel, cancel)
    throw error
  } finally {
    stopHeartbeat()
    over.abort()
  }
}

export function planOf({ caller, signal }: Pick<BackupRunDeps, 'caller' | 'signal'>): Promise<RunPlan> {
  return caller.call('backups.plan', {}, headOf('backups.run', { signal, deadlineMs: 60_000 }))
}

export function presentBackupPlan(plan: RunPlan): BackupPlan {
  const { bindings, files, pauses, skipped } = plan
  return {
    volumes: bindings.map(labelOf),
    ...presentProjectFiles(files),
    pauses,
    leftOut: leftOutBy(plan),
    ...(skipped && { skipped }),
  }
}

/** A leader of 0.10.0 also lists the saved project files as left out. */
function leftOutBy({ leftOut, files = [] }: RunPlan): readonly LeftOut[] {
  const isSaved = ({ namespace, service, mount }: LeftOut): boolean =>
    files.some(
      (each) => each.namespace === namespace && each.mounts.some((own) => own.service === service && own.mount === mount),
    )
  return leftOut.filter((each) => !isSaved(each))
}

function readWithRetries<T>(
  { clock, signal }: BackupRunDeps,
  writer: ObjectWriter,
  read: (attempt: number) => Promise<T>,
): Promise<T> {
  let attempts = 0
  const attempt = () => {
    writer.begin()
    return read(attempts++)
  }
  return retry(attempt, async (error, retries) => {
    const pauseMs = retriesMs[retries]
    throwIfAborted(signal)
    if (pauseMs === undefined || retryClassOf(error) === undefined) throw error
    await pause(clock, pauseMs, signal)
  })
}

async function saveState({ caller, key, signal }: BackupRunDeps, writer: ObjectWriter): Promise<ManifestStream> {
  let last: Uint8Array | undefined
  for await (last of caller.stream('backup', { ...key, images: true }, signal)) await writer.write(last)
  if (last === undefined || !isLastPiece(last)) throw truncatedStreamError()
  return await writer.end()
}

async function saveVolumes(outer: BackupRunDeps, writer: ObjectWriter, first: RunPlan) {
  // The state was read between the two plans, so together they cover the volumes that it refers to.
  const second = await readWithRetries(outer, writer, () => planOf(outer))
  const { skipped } = second
  const [saved, missing] = [new Map<string, ManifestVolume>(), new Map<string, BackupManifest['missing'][number]>()]
  const misplaced: ManifestVolume[] = []
  const withoutData = new Set([...first.withoutData, ...second.withoutData])
  const warnings = [...second.warnings]
  const all = [...new Map([...first.bindings, ...second.bindings].map((each) => [each.binding, each])).values()]
  const failed = new AbortController()
  const deps = { ...outer, signal: AbortSignal.any([outer.signal, failed.signal]) }

  async function save(data: RunBinding, writer: ObjectWriter): Promise<void> {
    const { binding, namespace, name } = data
    const group = all.indexOf(data)
    if (saved.has(binding) || missing.has(binding)) return
    const found: GroupAttempt = { members: [data], misplaced: [] }
    try {
      // The leader reads idle data in place. On a retry, `mustCopy` makes it take a snapshot first.
      const read = (attempt: number) => saveGroup(deps, writer, { name: binding, mustCopy: attempt > 0 }, found)
      for (const volume of await readWithRetries(deps, writer, read)) saved.set(volume.binding, { ...volume, group })
    } catch (error) {
      throwIfAborted(deps.signal)
      if (writer.failure !== undefined || isOneOf(error, ['ERR_SKEIN_BAD_ACCESS_KEY', 'ERR_SKEIN_FORBIDDEN'])) throw error
      misplaced.push(...found.misplaced.map((each) => ({ ...each, group })))
      if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') && error.detail.kind === 'binding') {
        withoutData.add(binding)
        warnings.push(`${labelOf({ ...inNamespace(namespace), name })} was removed during the backup`)
      } else
        for (const each of found.members)
          missing.set(each.binding, {
            binding: each.binding,
            ...inNamespace(each.namespace),
            name: each.name,
            why: messageOf(error),
          })
    }
  }

  // A lane is a list of volumes that are read in order. Lanes run concurrently, so that one namespace's hanging backup command
  // does not delay the others.
  const lanes = [...lanesOf(all, new Set(second.awaitingCommands))]
  async function work(own: ObjectWriter): Promise<void> {
    for (let lane = lanes.shift(); lane !== undefined; lane = lanes.shift()) for (const data of lane) await save(data, own)
  }
  const writers = Array.from({ length: Math.min(lanesAtOnce, lanes.length) }, (_, at) => (at === 0 ? writer : writer.fork()))
  // All lanes end before the caller deletes the objects of a failed backup.
  await Promise.all(writers.map((own) => work(own).catch((error: unknown) => failed.abort(error))))
  if (failed.signal.aborted) throw failed.signal.reason
  const { files, unsaved, lacking, omissions } = await saveProjectFiles(outer, writer, second.files ?? [])
  const compose = await saveComposeFiles(outer, writer, second.projects ?? [])
  return {
    volumes: [...saved.values()].sort((a, b) => a.group - b.group),
    ...(misplaced.length > 0 && { misplaced }),
    ...(files.length > 0 && { files }),
    ...(compose.files.length > 0 && { composeFiles: compose.files }),
    withoutData: [...withoutData].filter((binding) => !saved.has(binding) && !missing.has(binding)),
    missing: [...missing.values()].filter(({ binding }) => !saved.has(binding)).concat(lacking, compose.lacking),
    leftOut: [...leftOutBy(second), ...unsaved],
    ...(skipped && { skipped }),
    warnings: [...warnings, ...omissions, ...compose.warnings],
  }
}

/** What the last attempt to save a group received, even if it failed. */
interface GroupAttempt {
  /** The group's volumes. If the attempt fails, all of them count as missing. */
  members: readonly RunBinding[]
  /** Archives that were stored, but that a restore would put in the wrong directory. */
  misplaced: Omit<ManifestVolume, 'group'>[]
}

/** A path that cannot be read is left out. It makes the run incomplete only if its stack is down. */
async function saveProjectFiles(deps: BackupRunDeps, writer: ObjectWriter, planned: readonly RunFiles[]) {
  const files = [] as SavedFiles[]
  const unsaved = [] as LeftOut[]
  const omissions = [] as string[]
  const lacking: BackupManifest['missing'][number][] = []
  for (const { mounts, services, isDown, ...path } of planned) {
    const read = async () => {
      for await (const item of deps.caller.stream('backups.files', path, deps.signal)) {
        if (item.type !== 'data') return item
        await writer.write(item.bytes)
      }
      throw truncatedStreamError()
    }
    const outcome = await readWithRetries(deps, writer, read).catch((error: unknown) => {
      throwIfAborted(deps.signal)
      if (writer.failure !== undefined || isOneOf(error, ['ERR_SKEIN_BAD_ACCESS_KEY', 'ERR_SKEIN_FORBIDDEN'])) throw error
      return { type: 'unsaved', why: messageOf(error), cure: 'back up again', isGone: false } as const
    })
    if (outcome.type === 'unsaved' && isDown && !outcome.isGone) {
      const why = `${outcome.why}; to leave it out, deploy ${path.stack} with the backup mode skip for it`
      lacking.push({ binding: path.path, ...inNamespace(path.namespace), name: path.path, why })
      continue
    }
    if (outcome.type === 'unsaved') {
      unsaved.push(...mounts.map((each) => ({ ...inNamespace(path.namespace), ...each, why: outcome.why, cure: outcome.cure })))
      continue
    }
    const archive = await writer.end()
    files.push({ ...path, services, archive })
    omissions.push(...outcome.omissions)
    deps.emit?.({ type: 'saved', volume: labelOf({ ...path, name: path.path }), sizeBytes: archive.sizeBytes })
  }
  return { files, unsaved, lacking, omissions }
}

/** Without these files, `skein compose` would not work after a rebuild. So one that cannot be read makes the run incomplete. */
async function saveComposeFiles(deps: BackupRunDeps, writer: ObjectWriter, projects: NonNullable<RunPlan['projects']>) {
  const [files, warnings] = [[] as SavedFiles[], [] as string[]]
  const lacking: BackupManifest['missing'][number][] = []
  for (const { services, ...of } of projects) {
    const name = `the Compose files of ${of.stack}`
    const lacks = (why: string) => lacking.push({ binding: name, ...inNamespace(of.namespace), name, why })
    const head = () => headOf('backups.run', { signal: deps.signal, deadlineMs: 120_000 })
    const paths = await readWithRetries(deps, writer, () => deps.caller.call('backups.composeFiles', of, head())).catch(
      (error: unknown) => {
        throwIfAborted(deps.signal)
        // The files of a removed node are lost already, so no later backup could be complete.
        if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) warnings.push(`the backup lacks ${name}: ${error.message}`)
        else lacks(messageOf(error))
        return []
      },
    )
    const mounts = [{ service: of.stack, mount: '' }]
    const saved = await saveProjectFiles(
      deps,
      writer,
      paths.map((path) => ({ ...of, path, services, mounts })),
    )
    files.push(...saved.files)
    warnings.push(...saved.omissions)
    for (const { why } of saved.unsaved) lacks(why)
  }
  return { files, warnings, lacking }
}

async function saveGroup(
  { caller, signal, emit }: BackupRunDeps,
  writer: ObjectWriter,
  params: { readonly name: string; readonly mustCopy: boolean },
  found: GroupAttempt,
): Promise<readonly Omit<ManifestVolume, 'group'>[]> {
  const archives = new Map<string, Pick<ManifestVolume, 'archive' | 'sizeBytes' | 'omissions' | 'pausedMs'>>()
  found.misplaced = []
  for await (const item of caller.stream('backups.data', params, signal)) {
    if (item.type === 'group') found.members = item.bindings
    else if (item.type === 'data') await writer.write(item.bytes)
    else if (item.type === 'archived') {
      const archive = await writer.end()
      archives.set(item.binding, {
        archive,
        sizeBytes: archive.sizeBytes,
        omissions: item.omissions,
        ...(item.pausedMs && { pausedMs: item.pausedMs }),
      })
      const member = item.isMisplaced && found.members.find(({ binding }) => binding === item.binding)
      if (member) found.misplaced.push({ ...member, archive, sizeBytes: archive.sizeBytes, omissions: item.omissions })
    } else {
      const volumes = found.members.map((each) => ({ ...each, sizeBytes: 0, omissions: [], ...archives.get(each.binding) }))
      for (const each of volumes)
        emit?.({
          type: 'saved',
          volume: labelOf(each),
          sizeBytes: each.sizeBytes,
          ...(each.pausedMs && { pausedMs: each.pausedMs }),
        })
      return volumes
    }
  }
  throw truncatedStreamError()
}

/**
 * Checks the uploaded objects, deletes those of abandoned streams, and writes the manifest. Resolves with the backup's size in
 * bytes.
 */
async function finish({ target, key, signal, pin }: BackupRunDeps, head: string, manifest: BackupManifest): Promise<number> {
  const { run, missing } = manifest
  const needed = new Map([[headName, toBytes(head).length], ...streamsOf(manifest).flatMap(objectSizesOf)])
  const objects = await checkedObjects(target, run, needed, signal)
  const name = manifestName(needed.size - 1, missing.length)
  const sealed = seal(key.key, head + name, toBytes(JSON.stringify(manifest)))
  let sizeBytes = sealed.length
  for (const [each, object] of objects)
    if (needed.has(each)) sizeBytes += object.sizeBytes
    else await target.delete(object.key, signal).catch(() => undefined) // a key that may not delete still makes backups
  // The pin comes first, so that retention never sees the finished run without it.
  if (pin) await target.put(keyOf(run, pinnedName), [], signal)
  await target.put(keyOf(run, name), [sealed], signal)
  const sizes = new Map([[name, sealed.length]])
  await checkedObjects(target, run, pin ? sizes.set(pinnedName, 0) : sizes, signal)
  return sizeBytes
}

/** Lists a backup's objects. A server or proxy may acknowledge an upload that it has truncated or dropped. */
async function checkedObjects(target: ObjectStore, run: string, sizes: ReadonlyMap<string, number>, signal: AbortSignal) {
  const objects = await objectsIn(target, run, signal)
  for (const [name, sentBytes] of sizes) {
    const storedBytes = objects.get(name)?.sizeBytes
    if (storedBytes === sentBytes) continue
    const reason =
      storedBytes === undefined
        ? 'has vanished during the backup; check the mount, and what else deletes there'
        : `has ${storedBytes} bytes, but ${sentBytes} were uploaded; check the storage server, and any proxy in front of it`
    throw targetFault(target.url, `${keyOf(run, name)} ${reason}`)
  }
  return objects
}

function truncatedStreamError(): SkeinError {
  return new SkeinError('ERR_SKEIN_STOPPED', 'the manager stopped sending before the end', { what: 'backup' })
}
