// Applies `history`, a fixed list of every store operation of feature level (protocol version) 5, and hashes the encoded log
// entries, snapshots and backups. Managers of different releases read the same log, snapshots and backups, so a digest that
// changes here breaks a mixed cluster.
import { createHash } from 'node:crypto'
import t from 'tap'
import { encode } from '../../../../lib/base/wire/codec.js'
import { rowsToBackUp } from '../../../../lib/features/backup/backup-rows.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import { decodeCommand, encodeCommand } from '../../../../lib/protocol/store/command-codec.js'
import { resolveServiceOps } from '../../../../lib/protocol/store/resources/service/decide.js'
import { packRow } from '../../../../lib/protocol/store/row-codec.js'
import { snapshotChunks, tablesFromChunks } from '../../../../lib/protocol/store/snapshot.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'
import { history } from './history.js'

async function* streamed(chunks: Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield* chunks
}

t.test('the log, snapshots and backups of level 5 keep their bytes', async (t) => {
  const hashes = { log: createHash('sha256'), snapshots: createHash('sha256'), backups: createHash('sha256') }
  const rejected: string[] = []
  let tables = new Tables()
  for (const [at, op] of history.entries()) {
    const entry = encodeCommand({
      requestId: `r${at}`,
      atMs: 1_700_000_000_000,
      by: 'leader',
      ops: resolveServiceOps(tables, [op]),
    })
    const { outcome } = applyCommand(tables, decodeCommand(entry), at + 1, 1)
    if (!outcome.ok) rejected.push(`${op.op}: ${outcome.message}`)
    hashes.log.update(entry)
    const chunks = [...snapshotChunks(tables)]
    for (const chunk of chunks) hashes.snapshots.update(chunk)
    // Reversing the bytes stands in for the conversion of encrypted values for a backup.
    for (const row of rowsToBackUp(tables.rows(), ({ sealed }) => sealed.toReversed()))
      hashes.backups.update(encode(packRow(row)))
    tables = await tablesFromChunks(streamed(chunks))
  }
  t.strictSame(rejected, [])
  t.strictSame(Object.fromEntries(Object.entries(hashes).map(([name, hash]) => [name, hash.digest('hex').slice(0, 16)])), {
    log: '27f96a1593939154',
    snapshots: '7c869929137aebeb',
    backups: '9d180d2ef2131287',
  })
})
