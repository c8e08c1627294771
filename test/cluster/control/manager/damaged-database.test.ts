/**
 * Damages each page of a manager's LevelDB database (`db/`) in turn, and reopens the manager. The database holds a copy of the
 * cluster's tables, and the tasks of the manager's own node. The tables must be rebuilt exactly from the intact Raft log. The
 * tasks must be in a state that was once written, or their loss must be detected (`hasForgotten`).
 */
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { LevelStorage } from '../../../../lib/base/storage/level-storage.js'
import { systemClock as clock, systemRandom as random } from '../../../../lib/base/system.js'
import { openReplica, type ReplicaOptions, type StoreReplica } from '../../../../lib/control/manager/replica/replica.js'
import { makeSealKey } from '../../../../lib/protocol/security/index.js'
import { snapshotChunks } from '../../../../lib/protocol/store/snapshot.js'
import type { Tables } from '../../../../lib/protocol/store/tables.js'
import { type StoredTask, TaskDb } from '../../../../lib/runtime/agent/stored/task-db.js'
import { found, node, put, service } from '../../../unit/protocol/store/harness.js'
import { aTask } from '../../../unit/runtime/agent/fakes.js'

const pageBytes = 4096
const dataKey = makeSealKey()

interface Opened extends StoreReplica {
  readonly storage: LevelStorage
  readonly tasks: TaskDb
  readonly rows: readonly StoredTask[]
}

async function open(dir: string): Promise<Opened> {
  const storage = await LevelStorage.open(join(dir, 'db'), { whenDamaged: 'empty' })
  const tasks = new TaskDb(storage)
  const rows = await tasks.load()
  const replica = await openReplica({
    cluster: 'cluster00001',
    dataKey,
    raftId: 1,
    // The manager runs alone without links. Only the founder's Raft id matters here.
    founding: { members: [{ raftId: 1 }] } as unknown as ReplicaOptions['founding'],
    pool: {} as ReplicaOptions['pool'],
    storage,
    clock,
    random,
    tickMs: 20,
    electionTicks: 10,
    raftDir: join(dir, 'raft'),
  })
  return { ...replica, storage, tasks, rows }
}

async function close({ raft, store, storage }: Opened): Promise<void> {
  await raft.stop()
  await store.close()
  await storage.close()
}

function bytesOf({ store }: StoreReplica): string {
  return Buffer.concat([...snapshotChunks(store.view() as Tables)]).toString('base64')
}

const stateOf = (rows: readonly StoredTask[]): string => rows.map(({ report }) => `${report.id} ${report.state}`).join()

/**
 * Runs a manager that writes keys and tasks, then stops. Records every state of its tasks in `history`, and returns its
 * serialised tables.
 */
async function runManager(dir: string, name: string, history: Set<string>): Promise<string> {
  const opened = await open(dir)
  const { raft, store, tasks } = opened
  const leads = new Promise<void>((resolve) =>
    raft.observe((event) => event.type === 'role' && event.role === 'leader' && resolve()),
  )
  raft.start()
  raft.campaign()
  await leads
  if (store.view().cluster === undefined) await store.submit([found, ...node('node00000001')], { by: 'leader' })
  await store.submit(service(`service${name}`, `web-${name}`, 3), { by: 'leader' })
  await Promise.all(
    Array.from({ length: 50 }, (_, at) => store.submit([put(`${name}/${at}`, 'x'.repeat(100))], { by: 'leader' })),
  )
  const known = new Map(opened.rows.map((row) => [row.task.id, row]))
  const write = async (row: StoredTask): Promise<void> => {
    await tasks.write({ put: [row] })
    known.set(row.task.id, row)
    history.add(stateOf([...known.values()].sort((a, b) => (a.task.id < b.task.id ? -1 : 1))))
  }
  for (let at = 0; at < 30; at++) {
    const task = aTask(`${name}.1.${at + 10}`)
    for (const state of ['assigned', 'running'] as const)
      await write({ task, report: { id: task.id, state, message: 'x'.repeat(200) } })
  }
  const bytes = bytesOf(opened)
  await close(opened)
  return bytes
}

/** Ways to damage the page at offset `at`. `now` is the file's content, and `old` its content after an earlier run. */
const damages: Readonly<Record<string, (now: Buffer, old: Buffer | undefined, at: number) => Buffer>> = {
  zeroed: (now, _, at) => splice(now, at, Buffer.alloc(pageBytes)),
  doubled: (now, _, at) => splice(now, at, now.subarray(Math.max(0, at - pageBytes), Math.max(pageBytes, at))),
  old: (now, old, at) => splice(now, at, old?.subarray(at, at + pageBytes) ?? Buffer.alloc(pageBytes)),
  'cut off': (now, _, at) => now.subarray(0, at),
}

function splice(now: Buffer, at: number, page: Buffer): Buffer {
  const bytes = Buffer.from(now)
  page.copy(bytes, at)
  return bytes
}

interface IntactDatabase {
  readonly dir: string
  readonly bytes: string
  readonly history: ReadonlySet<string>
}

/** Opens a copy with the given damage to its database, and checks all its contents. */
async function check(
  t: Test,
  { dir, bytes, history }: IntactDatabase,
  what: string,
  damage: (db: string) => void,
): Promise<void> {
  const copy = join(t.testdirName, 'copy')
  rmSync(copy, { recursive: true, force: true })
  cpSync(dir, copy, { recursive: true })
  damage(join(copy, 'db'))
  const opened = await open(copy)
  if (bytesOf(opened) !== bytes) t.fail(`${what}: other tables than the log gives`)
  // After a power cut the newest writes may be missing entirely.
  const isKnown = opened.tasks.hasForgotten
    ? opened.rows.every(({ report }) => report.state !== 'assigned')
    : history.has(stateOf(opened.rows))
  if (!isKnown) t.fail(`${what}: ${opened.rows.length} tasks, and none is missed`)
  await close(opened)
}

t.test(
  'the tables match the log when any database page is zeroed, duplicated, old or truncated',
  { timeout: 300_000 },
  async (t) => {
    const dir = join(t.testdir(), 'manager')
    const older = join(t.testdirName, 'older')
    const history = new Set([''])
    await runManager(dir, '00000', history)
    cpSync(join(dir, 'db'), older, { recursive: true })
    const intact = { dir, history, bytes: await runManager(dir, '00001', history) }
    await check(t, intact, 'no damage', () => undefined)
    let pages = 0
    for (const name of readdirSync(join(dir, 'db')).filter((each) => !/^(LOCK|LOG)/.test(each))) {
      const now = readFileSync(join(dir, 'db', name))
      const old = existsSync(join(older, name)) ? readFileSync(join(older, name)) : undefined
      await check(t, intact, `${name} missing`, (db) => rmSync(join(db, name)))
      for (let at = 0; at < now.length; at += pageBytes, pages++) {
        for (const [how, change] of Object.entries(damages)) {
          await check(t, intact, `${name} at ${at} ${how}`, (db) => writeFileSync(join(db, name), change(now, old, at)))
        }
      }
    }
    t.ok(pages > 5, `${pages} pages`)
  },
)
