/**
 * Encodes the cluster state as a backup file: a header, followed by separately encrypted pieces that hold batches of rows. Pure.
 */

import { releaseVersion } from '../../base/version.js'
import { encode } from '../../base/wire/codec.js'
import type { ClusterRecord } from '../../model/cluster.js'
import { levelOf } from '../../model/level.js'
import type { PassphraseKey } from '../../protocol/security/index.js'
import type { BackupRuleContext } from '../../protocol/store/backup-rule.js'
import { packRow } from '../../protocol/store/row-codec.js'
import type { StoreRow } from '../../protocol/store/rows.js'
import { rowsToBackUp } from './backup-rows.js'
import { writeHead } from './header.js'
import { BackupPieceWriter } from './pieces.js'

/**
 * Rows are batched up to this size. Larger pieces block the event loop longer and cost readers more memory. Smaller pieces need
 * more encryption calls and messages.
 */
const pieceBytes = 128 * 1024

export interface BackupSource {
  readonly cluster: Pick<ClusterRecord, 'id' | 'level'>
  /** Raft index of the last entry that the rows hold. */
  readonly index: number
  /** In the order of a snapshot. */
  readonly rows: Iterable<StoreRow>
  /** Milliseconds since 1970. */
  readonly nowMs: number
  readonly openSecret: BackupRuleContext['unseal']
}

/** Lazily yields the file in pieces of about 128 KiB. A large row makes a larger piece. */
export function* backupBytes(source: BackupSource, key: PassphraseKey): Generator<Uint8Array> {
  const { pieces, rest } = yield* allButLast(source, key)
  yield pieces.write(rest, 'last')
}

/** A part of an encrypted blob, as a node holds it. The parts of a file follow each other. */
export interface CopyPart {
  readonly file: string
  readonly data: Uint8Array
}

/** Like `backupBytes`, but also includes blobs (stored images and files), before the last piece. */
export async function* backupWithCopies(
  source: BackupSource,
  key: PassphraseKey,
  copies: AsyncIterable<CopyPart>,
): AsyncGenerator<Uint8Array> {
  const { pieces, rest } = yield* allButLast(source, key)
  for await (const part of copies) yield pieces.write(encode(part), 'more follow')
  yield pieces.write(rest, 'last')
}

function* allButLast(
  { cluster, index, rows, nowMs, openSecret }: BackupSource,
  { salt, key }: PassphraseKey,
): Generator<Uint8Array, { readonly pieces: BackupPieceWriter; readonly rest: Uint8Array }> {
  const head = writeHead({
    release: releaseVersion,
    level: levelOf(cluster),
    cluster: cluster.id,
    created: new Date(nowMs).toISOString(),
    index,
    salt: Buffer.from(salt).toString('base64'),
  })
  yield head
  const pieces = new BackupPieceWriter(key, head)
  yield pieces.write(new Uint8Array(), 'more follow')
  let gathered: Uint8Array[] = []
  let sizeBytes = 0
  for (const row of rowsToBackUp(rows, openSecret)) {
    const packed = encode(packRow(row))
    gathered.push(packed)
    sizeBytes += packed.length
    if (sizeBytes < pieceBytes) continue
    yield pieces.write(encode(gathered), 'more follow')
    gathered = []
    sizeBytes = 0
  }
  return { pieces, rest: encode(gathered) }
}
