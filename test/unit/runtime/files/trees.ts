/**
 * Helpers for the tests that mirror, export and import directory trees. Mirroring works like rsync: `sendChanges` yields what the
 * receiver lacks according to a `RemoteIndex`, and `MirrorReceiver` writes it. With a new, empty index, everything is sent. An
 * entry's path begins with `0`, which stands for the root directory.
 */
import * as fs from 'node:fs'
import { changesIn, framesOf, type ImportDestination, type MirrorChange } from '../../../../lib/runtime/files/mirror/changes.js'
import { MirrorReceiver } from '../../../../lib/runtime/files/mirror/receiver.js'
import { RemoteIndex } from '../../../../lib/runtime/files/mirror/remote-index.js'
import { sendChanges } from '../../../../lib/runtime/files/mirror/send.js'
import { walkTrees } from '../../../../lib/runtime/files/mirror/walk.js'
import { tarOf } from '../../../../lib/runtime/files/mirror-to-tar.js'
import { changesOfTar } from '../../../../lib/runtime/files/tar-to-mirror.js'

/** Lists a tree's entries with their contents, so that two trees can be compared. */
export const readTree = (root: string) =>
  Array.from(walkTrees([root]), ({ entry }) => ({
    ...entry,
    isSparse: false,
    content: entry.type === 'file' ? fs.readFileSync(root + entry.path.slice(1), 'latin1') : '',
  }))

/** Sends the changes to the receiver through the wire encoding. Resolves with the number of bytes that had changed. */
export async function mirrorPass(
  receiver: MirrorReceiver,
  changes: Iterable<MirrorChange> | AsyncIterable<MirrorChange>,
): Promise<number> {
  let changedBytes = -1
  for await (const change of receiver.receive(changesIn(framesOf(changes))))
    if (change.type === 'end') changedBytes = change.changedBytes
  return changedBytes
}

/** Exports a directory as a tar archive, in the same way as a volume. */
export async function archiveOf(root: string): Promise<Buffer> {
  const pieces: Buffer[] = []
  for await (const change of tarOf(sendChanges([root], new RemoteIndex(), { withExtents: true }), new Uint8Array()))
    if (change.type === 'data') pieces.push(change.bytes)
  return Buffer.concat(pieces)
}

/** Extracts a tar archive into `root`. `isSent` selects the layout of a volume that holds the files uploaded by a deploy. */
export const importArchive = (root: string, archive: Buffer, destination: ImportDestination = { isSent: false }) =>
  mirrorPass(new MirrorReceiver([root]), changesOfTar([archive], new RemoteIndex(), { allowsOutsideLinks: true, destination }))
