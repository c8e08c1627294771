/**
 * The rows for injected clocks, disks and simulator hooks in the matrix that tests how skein handles bugs in callbacks. skein
 * passes their exceptions on, and trusts their results.
 *
 * A row runs an operation that uses the callback in `covers`. `faulty` wraps a correct method with the mistake under test, and
 * `only` limits the mistakes. `named` matches a message that identifies the callback. `outcomes` says what each mistake does to
 * the operation, which by default works: with `synchronous`, an exception or a promise fails it, and with `cancelling`, a throw
 * fails it but a rejection only warns.
 */
import assert from 'node:assert/strict'
import { simulate } from '../../../lib/lab/sim/index.js'
import { MemoryStorage, type RaftOptions, RawNode } from '../../../lib/raft/core/index.js'
import { MemoryFiles, type WalFile } from '../../../lib/raft/wal/index.js'
import { clock } from '../support.js'
import { joinBySnapshot, startRaft } from './machines.js'
import { type Cell, cancelling, type Row, synchronous, whenThrowing } from './table.js'

type Faulty = Cell['faulty']

function withFaulty<T extends object>(target: T, method: string, faulty: Faulty): T {
  return Object.assign(target, { [method]: faulty((Reflect.get(target, method) as () => unknown).bind(target)) })
}

/** A row for a method that must be synchronous. skein refuses an async function before calling it. */
function syncRow(name: string, run: (method: string, cell: Cell) => unknown, ...more: string[]): Row {
  const method = name.split('.').at(-1) ?? ''
  return {
    covers: [name, ...more],
    named: new RegExp(`\\.${method} is async`),
    outcomes: synchronous,
    only: ['async', 'rejects'],
    run: (cell) => run(method, cell),
  }
}

/** Also tests the correct and the throwing version. This suits only methods that the row is certain to call. */
const alsoThrowing = (row: Row): Row => ({ ...row, only: ['correct', 'async', 'throws', 'rejects'] })

const coreWith = (options: Partial<RaftOptions>) =>
  new RawNode({ id: 1, electionTick: 10, heartbeatTick: 1, storage: new MemoryStorage(), random: () => 0.5, ...options })
const storageRow = (name: string) =>
  syncRow(`Storage.${name}`, (method, { faulty }) => coreWith({ storage: withFaulty(new MemoryStorage(), method, faulty) }))
const clockRow = (name: string) =>
  syncRow(`Clock.${name}`, (method, cell) => startRaft(cell, { clock: withFaulty({ ...clock }, method, cell.faulty) }))
const simulation = { seed: 1, eventsMax: 50 }

function withOptionalMethods(file: WalFile): WalFile {
  return Object.assign(file, {
    writeDurably: (bytes: Uint8Array, position: number) => file.write(bytes, position).then(() => file.sync()),
    async readInto(target: Uint8Array, position: number) {
      return Buffer.from(await file.read(position, target.length)).copy(target)
    },
  })
}

/** Appends garbage to the newest log file, as a torn write would, so that the next start has to truncate it. */
async function tearLog(files: MemoryFiles): Promise<void> {
  const file = await files.open(`/memory/log/${(await files.list('/memory/log')).toSorted().at(-1)}`)
  await file.write(Buffer.of(1, 2, 3), await file.size())
  await file.close()
}

/**
 * A row for a method of the Raft log's file system (`WalFiles`) or of one open file (`WalFile`). A one-member Raft counts
 * commands through snapshots and restarts.
 */
function diskRow(owner: 'WalFiles' | 'WalFile', method: string): Row {
  return {
    covers: [`${owner}.${method}`],
    named: /\/memory/,
    // An old snapshot that cannot be removed stops the member after the call has succeeded. A failed transfer is retried.
    outcomes: whenThrowing(method === 'remove' ? 'warns' : method === 'readInto' ? 'stalls' : 'fails'),
    only: ['correct', 'async', 'throws', 'rejects', 'nonError'],
    async run(cell) {
      const files = Object.assign(new MemoryFiles(), { lock: async () => async () => {} })
      if (owner === 'WalFiles') withFaulty(files, method, cell.faulty)
      else
        for (const opener of ['create', 'open'] as const) {
          const open = files[opener].bind(files)
          files[opener] = async (path) => withFaulty(withOptionalMethods(await open(path)), method, cell.faulty)
        }
      if (method === 'readInto') {
        // Only the transfer of a snapshot calls it.
        const { state } = await joinBySnapshot(cell, { ofLeader: { files } })
        return await cell.until(() => state.count === 1)
      }
      for (const count of [1, 2, 3]) {
        const raft = await startRaft(cell, { files })
        assert.equal(await raft.apply({}), count)
        await raft.snapshot()
        await raft.stop()
        if (method === 'truncate') await tearLog(files)
      }
    },
  }
}

export const seamRows: readonly Row[] = [
  ...['initialState', 'firstIndex', 'lastIndex'].map(storageRow).map(alsoThrowing),
  ...['entries', 'term', 'snapshot'].map(storageRow),
  alsoThrowing(clockRow('now')),
  ...['wallMs', 'after', 'every'].map(clockRow),
  alsoThrowing(syncRow('RaftOptions.random', (_method, { faulty }) => coreWith({ random: faulty(() => 0.5) }))),
  alsoThrowing(
    syncRow(
      'RaftPeerOptions.random',
      (_method, cell) => startRaft(cell, { random: cell.faulty(() => 0.5) }),
      'RaftRunnerOptions.random',
    ),
  ),
  alsoThrowing(
    syncRow('SimOptions.adjust', (_method, { faulty }) => simulate({ ...simulation, adjust: faulty((plan) => plan) })),
  ),
  ...['createCore', 'found', 'carry', 'apply', 'tickLength', 'readDamaged'].map((name) =>
    syncRow(`SimHooks.${name}`, (method, { faulty }) => simulate({ ...simulation, hooks: { [method]: faulty() } })),
  ),
  {
    covers: ['SimOptions.trace', 'FailoverOptions.trace'],
    named: /trace threw/,
    outcomes: cancelling,
    run({ faulty }) {
      const verdict = simulate({ ...simulation, trace: faulty() })
      if (verdict.outcome !== 'held') throw new Error(JSON.stringify(verdict))
    },
  },
  ...['makeDir', 'lock', 'list', 'create', 'open', 'rename', 'remove', 'syncDir'].map((method) => diskRow('WalFiles', method)),
  ...['close', 'read', 'readInto', 'size', 'sync', 'truncate', 'write', 'writeDurably'].map((method) =>
    diskRow('WalFile', method),
  ),
]
