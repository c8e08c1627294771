/**
 * Instruments a manager's process for the chaos test. Exposes digests of its tables (the replicated cluster state) so that
 * managers can be compared, and shortens its Raft log so that a lagging manager needs a snapshot.
 */
import { createHash } from 'node:crypto'
import { encode } from '../../../lib/base/wire/codec.js'
import { packRow } from '../../../lib/protocol/store/row-codec.js'
import { tablesFromChunks } from '../../../lib/protocol/store/snapshot.js'
import { Store } from '../../../lib/protocol/store/store.js'
import { RaftRunner, type RaftRunnerOptions } from '../../../lib/raft/runner/index.js'

/** What one manager's tables hold. Two managers that applied the same entries have the same. */
export interface OwnTables {
  readonly appliedIndex: number
  /** By kind of row: how many, and a digest of all of them. */
  readonly rows: Readonly<Record<string, string>>
}

export type LogLimits = Pick<RaftRunnerOptions, 'snapshotEveryEntries' | 'trailingEntries'>

let store: Store | undefined

/**
 * Call before creating the peer. `createPeer` has no options for this, so `RaftRunner.open` and `Store.open` are wrapped.
 * @param restored Called when the tables were replaced by a leader's snapshot.
 */
export function watchOwnTables(limits: LogLimits, restored: () => void): void {
  const [openRaft, openStore] = [RaftRunner.open.bind(RaftRunner), Store.open.bind(Store)]
  RaftRunner.open = async (options) => await openRaft({ ...options, ...limits })
  Store.open = async (options) => {
    store = await openStore(options)
    const restore = store.restore.bind(store)
    store.restore = async (...snapshot) => {
      await restore(...snapshot)
      restored()
    }
    return store
  }
}

/** Undefined if this process is not a manager. */
export async function readOwnTables(): Promise<OwnTables | undefined> {
  if (store === undefined) return undefined
  const tables = await tablesFromChunks(store.snapshot())
  const byKind = new Map<string, string[]>()
  for (const row of tables.rows()) {
    const digest = createHash('sha256')
      .update(encode(packRow(row)))
      .digest('hex')
    const digests = byKind.get(row.kind)
    if (digests === undefined) byKind.set(row.kind, [digest])
    else digests.push(digest)
  }
  const rows = [...byKind].map(([kind, digests]) => {
    // Each replica has its own order of insertion.
    const digest = createHash('sha256').update(digests.sort().join()).digest('hex')
    return [kind, `${digests.length} rows, ${digest.slice(0, 16)}`]
  })
  return { appliedIndex: tables.version, rows: Object.fromEntries(rows) as Record<string, string> }
}

/** One line for each kind of row that differs between managers at the same applied index. */
export function differences(tables: ReadonlyMap<string, OwnTables>): readonly string[] {
  const kinds = new Set([...tables.values()].flatMap(({ rows }) => Object.keys(rows)))
  return [...kinds].flatMap((kind) => {
    const reported = [...tables].map(([name, { rows }]) => [name, rows[kind] ?? 'none'] as const)
    return new Set(reported.map(([, summary]) => summary)).size === 1
      ? []
      : [`${kind}: ${reported.map((each) => each.join(' has ')).join('; ')}`]
  })
}
