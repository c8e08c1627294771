/**
 * Lets the leader inspect and read the project files of a stack in Compose mode on a node, while its tasks run. Project files are
 * the read-only bind mounts from the project directory.
 */

import { createHash, randomUUID } from 'node:crypto'
import { formatMemory } from '../../../base/text/size-text.js'
import { absenceOf } from '../../../control/orchestrator/volumes/targets.js'
import { filesLimits } from '../../../model/data/files.js'
import { isWithin } from '../../../model/data/transfer.js'
import type { Node } from '../../../model/nodes/node.js'
import type { BulkTransport } from '../../../protocol/contract/peers/bulk.js'
import type { ProjectPath } from '../../../protocol/store/resources/stack/queries.js'
import { changesIn, type MirrorChange, PermanentMirrorError } from '../../../runtime/files/mirror/changes.js'
import type { RootLook } from '../../../runtime/files/mirror/commands.js'
import { inspectTimeoutMs, type TransferDeps } from '../transfers/begin.js'

export type FilesDeps = TransferDeps & { readonly bulk: BulkTransport }

export const readFilesTimeoutMs = 30_000

/**
 * A marker file that exists next to a path while skein writes it, so that an interrupted copy is never taken for a complete one.
 */
export function markerOf(path: string): string {
  return `${path}.skein-incomplete`
}

/** What was copied only in part counts as `missing`. */
export async function stateOfFiles({ engines }: TransferDeps, node: string, path: string): Promise<RootLook['state']> {
  const sources = [path, markerOf(path)]
  const [own, marker] = await engines.call(node, 'inspectData', { sources }, readFilesTimeoutMs)
  if (own?.state === 'missing' || marker?.state === 'present') return 'missing'
  if (own?.state === 'present') return own.isEmpty ? 'empty' : 'data'
  // The peer's user cannot read the path, so inspect it from a container.
  const inspections = await engines.call(node, 'lookAtData', { places: sources.map((source) => ({ source })) }, inspectTimeoutMs)
  return inspections[1]?.state === 'missing' ? (inspections[0]?.state ?? 'missing') : 'missing'
}

/**
 * Streams a project path as file entries and their data, followed by an `end`. It leaves out `inner`: the writable directories
 * inside it, which are moved and backed up as volumes.
 * @throws {PermanentMirrorError} if the files are missing, cannot be read or are too large
 */
export async function* readFiles(
  deps: FilesDeps,
  node: Node,
  { path, inner }: ProjectPath,
  signal: AbortSignal,
): AsyncGenerator<MirrorChange> {
  const absence = absenceOf(node)
  if (absence !== undefined) throw new PermanentMirrorError(absence)
  if ((await stateOfFiles(deps, node.id, path)) === 'missing') throw new PermanentMirrorError(`${node.name} lacks it`)
  const [id, places] = [randomUUID(), [{ source: path }]]
  // The node refuses a path that holds the peer's own directory, which has the cluster's keys.
  await deps.engines.call(node.id, 'lookAtData', { places }, inspectTimeoutMs, signal)
  const isInner = (entry: string): boolean =>
    inner.some((each) => isWithin(path + Buffer.from(entry.slice(1), 'latin1').toString(), each))
  try {
    // The node returns an offer: an address and token for reading the files. With `stillness: 'running'`, no container has to
    // stop or pause.
    const offer = await deps.engines.call(node.id, 'offerPass', { id, places, pass: 0, stillness: 'running' }, readFilesTimeoutMs)
    let isLeftOut = false
    for await (const change of withinLimit(changesIn(deps.bulk.read(offer, { pass: 0 }, signal)))) {
      if (change.type === 'entry') isLeftOut = isInner(change.entry.path)
      if (change.type === 'entry' && !isLeftOut && change.entry.type === 'hard-link' && isInner(change.entry.link))
        throw new PermanentMirrorError('it has a hard link into a directory that tasks write')
      if (!isLeftOut || (change.type !== 'entry' && change.type !== 'data')) yield change
    }
  } finally {
    await deps.engines.call(node.id, 'endData', { id }, readFilesTimeoutMs).catch(() => undefined) // the node ends an idle session by itself
  }
}

/** The limit is that of an upload. */
async function* withinLimit(changes: AsyncIterable<MirrorChange>): AsyncGenerator<MirrorChange> {
  const { bytesMax, entriesMax } = filesLimits.mount
  let [sizeBytes, entries] = [0, 0]
  for await (const change of changes) {
    if (change.type === 'entry') sizeBytes += change.entry.sizeBytes
    if (change.type === 'entry') entries++
    const announcedBytes = change.type === 'progress' ? change.totalBytes : 0
    if (Math.max(sizeBytes, announcedBytes) > bytesMax)
      throw new PermanentMirrorError(`it holds more than ${formatMemory(bytesMax)}, the limit`)
    if (entries > entriesMax) throw new PermanentMirrorError(`it holds more than ${entriesMax} files, the limit`)
    yield change
  }
}

/** Equal for the same names and contents. Times and owners do not count, because every checkout has its own. */
export async function digestOfFiles(changes: AsyncIterable<MirrorChange>): Promise<string> {
  const hash = createHash('sha256')
  for await (const change of changes) {
    if (change.type === 'data') hash.update(`${change.at}\0`).update(change.bytes)
    if (change.type !== 'entry') continue
    const { path, type, link, sizeBytes } = change.entry
    hash.update(JSON.stringify([path, type, link, sizeBytes]))
  }
  return hash.digest('hex')
}
