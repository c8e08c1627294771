/**
 * Measures a manager with 250,000 keys written in random order: start time, insert cost, memory and disk. Also measures its
 * longest event-loop stall with 100,000 replicas.
 *
 *     npm run bench -- growth [--format text|json]
 */
import { fork } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { seededRandom } from '../lib/base/random.js'
import { systemClock, systemRandom } from '../lib/base/system.js'
import { EncryptedMachine } from '../lib/control/manager/replica/encrypted-machine.js'
import { tablesOfLog } from '../lib/control/manager/replica/tables-of-log.js'
import { createPeer } from '../lib/index.js'
import { ManualClock } from '../lib/lab/testing/manual-clock.js'
import { KeyStore, LogSealing, RecordSealer } from '../lib/protocol/security/index.js'
import type { StoreCommand } from '../lib/protocol/store/command.js'
import { encodeCommand } from '../lib/protocol/store/command-codec.js'
import { snapshotChunks } from '../lib/protocol/store/snapshot.js'
import { Store } from '../lib/protocol/store/store.js'
import type { Tables } from '../lib/protocol/store/tables.js'
import type { StateMachine } from '../lib/raft/runner/index.js'
import { RaftDisk } from '../lib/raft/wal/index.js'
import { measureEventLoopLag } from './event-loop-lag.js'
import { atMost, informationalRow, machine, print, type Row, readArguments } from './report.js'

const keys = 250_000
/** Keys written after the newest snapshot: a tenth of the total, a little more than the snapshot rule allows. */
const behindSnapshot = 25_000
const valueBytes = 300
const perWrite = 5_000

interface Started {
  readonly cpuMs: number
  readonly memoryBytes: number
}

/** Random order: the hash of a number. */
function keyOf(number: number): string {
  return createHash('sha256').update(String(number)).digest('hex').slice(0, 30)
}

function bytesFor(number: number): Uint8Array {
  return new Uint8Array(valueBytes).fill(number)
}

function putOf(number: number): StoreCommand {
  const ops = [{ op: 'kv.put', key: keyOf(number), value: bytesFor(number) }] as const
  return { requestId: `request-${number}`, atMs: 1, by: 'client', ops }
}

interface Identity {
  readonly cluster: string
  readonly raftId: number
}

/** Gives a stopped manager a snapshot with most keys, followed by one log entry for each remaining key. */
async function fill(dir: string): Promise<void> {
  const { cluster, raftId: nodeId } = JSON.parse(readFileSync(join(dir, 'identity.json'), 'utf8')) as Identity
  const dataKey = (await new KeyStore(dir).read(undefined))?.dataKey
  if (dataKey === undefined) throw new Error(`${dir}: no data key`)
  const sealing = { cluster, dataKey }
  const raftDir = join(dir, 'raft')
  // The cast to mutable tables is safe, because nothing else writes to them.
  const tables = (await tablesOfLog(raftDir, { sealing, clock: systemClock, random: systemRandom })) as Tables
  const { disk, contents } = await RaftDisk.open({ dir: raftDir, clusterId: cluster, nodeId })
  const { hardState, entries } = contents
  const last = entries.at(-1)
  if (hardState === undefined || last === undefined) throw new Error(`${dir}: no log`)
  for (let at = 0; at < keys - behindSnapshot; at++) {
    const record = { key: keyOf(at), value: bytesFor(at), version: last.index }
    tables.write({ kind: 'kv', key: record.key, record })
  }
  tables.version = last.index
  const confState = { voters: [nodeId], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const meta = { index: last.index, term: last.term, confState }
  const [log, sealer] = [new LogSealing(sealing), new RecordSealer('snapshots', sealing)]
  const machine = { snapshot: () => snapshotChunks(tables) } as unknown as StateMachine
  await disk.saveSnapshot(meta, new EncryptedMachine(machine, log, sealer).snapshot())
  await disk.append([{ snapshot: { kind: 'taken', ...meta }, hardState: { ...hardState, commit: last.index } }])
  for (let at = keys - behindSnapshot; at < keys; at += perWrite) {
    const more = Array.from({ length: perWrite }, (_, i) => {
      const index = last.index + 1 + at + i - (keys - behindSnapshot)
      return { type: 'EntryNormal', data: log.seal(encodeCommand(putOf(at + i))), term: last.term, index } as const
    })
    await disk.append([{ entries: more, hardState: { ...hardState, commit: more[perWrite - 1]?.index ?? 0 } }])
  }
  await disk.close()
}

/** Runs in a child process: starts the manager and waits until it serves a read. */
async function start(dir: string): Promise<void> {
  const peer = await createPeer({ dir, availability: 'drain' })
  await peer.kv.get('none')
  const { user, system } = process.cpuUsage()
  globalThis.gc?.()
  const memoryBytes = process.memoryUsage().rss
  await peer.stop()
  process.send?.({ cpuMs: (user + system) / 1_000, memoryBytes } satisfies Started)
}

async function started(dir: string): Promise<Started> {
  const child = fork(fileURLToPath(import.meta.url), ['start', dir], { execArgv: ['--expose-gc'] })
  const response = Promise.withResolvers<Started>()
  child.once('message', (message) => response.resolve(message as Started))
  child.once('exit', (code) => response.reject(new Error(`the manager ended with ${code}`)))
  const result = await response.promise
  if (child.exitCode === null) await once(child, 'exit')
  return result
}

/** CPU microseconds to insert and delete one key in a store with `count` keys. */
async function changeUs(count: number): Promise<number> {
  const store = await Store.open({ clock: new ManualClock(), random: seededRandom(1) })
  let index = 0
  const apply = (command: StoreCommand): void => {
    store.apply(encodeCommand(command), { index: ++index })
    store.applied(index)
  }
  for (let at = 0; at < count; at++) apply(putOf(at))
  const changes = 20_000
  const before = process.cpuUsage()
  for (let at = 0; at < changes; at++) {
    const command = putOf(count + at)
    apply(command)
    apply({ ...command, requestId: `removal-${at}`, ops: [{ op: 'kv.delete', key: keyOf(count + at) }] })
  }
  const { user, system } = process.cpuUsage(before)
  return (user + system) / changes
}

function bytesUnder(path: string): number {
  const stat = statSync(path)
  if (!stat.isDirectory()) return stat.blocks * 512
  return readdirSync(path).reduce((sum, name) => sum + bytesUnder(join(path, name)), 0)
}

async function measure(dir: string): Promise<readonly Row[]> {
  await (await createPeer({ dir, availability: 'drain' })).stop()
  const empty = await started(dir)
  await fill(dir)
  const full = await started(dir)
  const sizeBytes = keys * (keyOf(0).length + valueBytes)
  const times = (bytes: number): number => Math.round((bytes / sizeBytes) * 10) / 10
  const [few, many] = [await changeUs(1_000), await changeUs(keys)]
  return [
    atMost(`start with ${keys} keys in random order, s of processor`, Math.round(full.cpuMs / 100) / 10, 6, 's'),
    atMost(`a new key and its removal among ${keys}, times that among 1000`, Math.round((many / few) * 100) / 100, 2, '×'),
    informationalRow('memory, times the bytes of keys and values', times(full.memoryBytes - empty.memoryBytes), null, 'less'),
    informationalRow('disk, times the bytes of keys and values', times(bytesUnder(dir)), null, 'less'),
  ]
}

const [mode, startDir] = process.argv.slice(2)
if (mode === 'start' && startDir !== undefined) {
  await start(startDir)
} else {
  const { format } = readArguments(process.argv.slice(2), 1)
  const dir = mkdtempSync(join(tmpdir(), 'skein-growth-'))
  try {
    const before = machine()
    const rows = [...(await measureEventLoopLag()), ...(await measure(dir))]
    print({ machine: before, rows }, format, [])
    process.exitCode = rows.every(({ ok }) => ok !== false) ? 0 : 1
  } finally {
    rmSync(dir, { recursive: true, force: true })
  }
}
