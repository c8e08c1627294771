/**
 * Replays Raft logs and hashes the resulting cluster state, to detect whether two releases would apply one log differently.
 * `scripts/record-replay.mjs` runs this same module against earlier releases to record the expected digests.
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { systemClock, systemRandom } from '../../../../lib/base/system.js'
import { encode } from '../../../../lib/base/wire/codec.js'
import { tablesOfLog } from '../../../../lib/control/manager/replica/tables-of-log.js'
import { KeyStore } from '../../../../lib/protocol/security/key-store.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import { decodeCommand } from '../../../../lib/protocol/store/command-codec.js'
import { packRow } from '../../../../lib/protocol/store/row-codec.js'
import { snapshotChunks, tablesFromChunks } from '../../../../lib/protocol/store/snapshot.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'

/** One digest per kind of row, so that a failure names the table. `path` is a manager's directory, or an archive with one. */
export async function replayDirectory(path: string, scratch: string): Promise<Record<string, string>> {
  const dir = path.endsWith('.tgz') ? join(scratch, 'data', 'm1') : path
  if (dir !== path) execFileSync('tar', ['xzf', path, '-C', scratch])
  const { cluster } = JSON.parse(readFileSync(join(dir, 'identity.json'), 'utf8'))
  const dataKey = (await new KeyStore(dir).read(undefined))?.dataKey as Uint8Array
  const options = { sealing: { cluster, dataKey }, clock: systemClock, random: systemRandom }
  const tables = (await tablesOfLog(join(dir, 'raft'), options)) as Tables
  const digests: Record<string, string> = {}
  for (const row of tables.rows()) digests[row.kind] = digestOf([digests[row.kind] ?? '', encode(packRow(row))])
  return digests
}

/** Hashes the snapshot and the outcome after every entry. With `from: 'snapshots'`, the last three apply to a restored replica. */
export async function replayEntries(entries: readonly string[], from: 'memory' | 'snapshots'): Promise<string> {
  let [tables, digest] = [new Tables(), '']
  for (const [at, entry] of entries.entries()) {
    const { outcome } = applyCommand(tables, decodeCommand(Buffer.from(entry, 'hex')), at + 1, 1)
    const chunks = [...snapshotChunks(tables)]
    digest = digestOf([digest, outcome.ok ? `${outcome.version} ${outcome.result}` : outcome.code, ...chunks])
    if (from === 'snapshots' && at >= entries.length - 4 && at < entries.length - 1)
      tables = await tablesFromChunks(streamed(chunks))
  }
  return digest
}

function digestOf(parts: readonly (string | Uint8Array)[]): string {
  const hash = createHash('sha256')
  for (const part of parts) hash.update(part)
  return hash.digest('hex').slice(0, 12)
}

async function* streamed(chunks: Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield* chunks
}
