/**
 * Tests the encrypted backup file of the cluster state, by writing the store's tables to bytes and restoring them in memory.
 * "Sealed" means encrypted, and the founder is the first manager of the restored cluster.
 */
import { deepStrictEqual } from 'node:assert'
import * as fc from 'fast-check'
import t from 'tap'
import { isSkeinError, type SkeinError } from '../../../../lib/base/errors.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { releaseLevel } from '../../../../lib/base/version.js'
import {
  BackupReader,
  backupBytes,
  headBytes,
  RestoredTables,
  type RestoringManager,
  readHead,
} from '../../../../lib/features/backup/index.js'
import { unknownNode } from '../../../../lib/model/legacy-text/markers.js'
import type { Node } from '../../../../lib/model/nodes/node.js'
import { isRestoredNode } from '../../../../lib/model/nodes/restored-node.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { makeSealKey } from '../../../../lib/protocol/security/index.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import { brokenInvariants } from '../../../../lib/protocol/store/invariants.js'
import { slotKey } from '../../../../lib/protocol/store/resources/service/keys.js'
import { snapshotChunks, tablesFromChunks } from '../../../../lib/protocol/store/snapshot.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'
import { someAccess } from '../../protocol/store/access.js'
import { command, commands } from '../../protocol/store/commands.js'

const nowMs = Date.UTC(2026, 0, 1)
const key = { salt: new Uint8Array(16).fill(7), key: makeSealKey() }
const fakeEncrypt = (data: Uint8Array): Uint8Array => Buffer.concat([Buffer.from('sealed anew '), data])
const certificate = { key: 'key', root: 'root', notAfterMs: nowMs + 1 }

function founder(): RestoringManager {
  const node = { id: 'founder00001', name: 'founder', raftId: 9, certificate }
  const cluster = { cluster: 'newcluster01', access: someAccess }
  return { ...cluster, node, sealSecret: (_, data) => fakeEncrypt(data), nowMs: nowMs + 60_000, random: seededRandom(1) }
}

/** Writes a backup. `level` is the cluster's feature level, which rises with skein's releases. */
function bytesOf(tables: Tables, level = releaseLevel): Buffer {
  const { version: index } = tables
  const openSecret = ({ sealed }: { readonly sealed: Uint8Array }): Uint8Array => sealed
  return Buffer.concat([
    ...backupBytes({ cluster: { id: 'oldcluster01', level }, index, rows: tables.rows(), nowMs, openSecret }, key),
  ])
}

/** Restores a backup, reading it in chunks of `cutBytes` and decrypting it with the key `with`. */
function restored(file: Uint8Array, { cutBytes = file.length, with: opens = key.key } = {}): Tables {
  const head = file.subarray(0, headBytes)
  const tables = new RestoredTables(readHead(head, 'a.backup'), founder())
  const reader = new BackupReader(opens, head, 'a.backup')
  for (let at = headBytes; at < file.length; at += cutBytes)
    for (const row of reader.push(file.subarray(at, at + cutBytes))) tables.take(row)
  reader.finish()
  return tables.finish('a.backup')
}

/** What must be the same in the new cluster. */
function contentsOf(tables: Tables, secret = (sealed: Uint8Array) => sealed): unknown {
  const unversioned = <T extends { readonly version: number }>(items: Iterable<T>): unknown[] =>
    Array.from(items, ({ version: _, ...rest }) => rest)
  const services = [...tables.services()]
  return {
    services: unversioned(services),
    specs: services.map(({ id, specVersion }) => tables.spec(id, specVersion)),
    slots: services.map(({ id }) => [...tables.slotsOfService(id)]),
    keys: unversioned(tables.keys('')),
    configs: unversioned(tables.configs()),
    networks: unversioned(tables.networks()),
    secrets: unversioned(Array.from(tables.secrets(), (each) => ({ ...each, sealed: Buffer.from(secret(each.sealed)) }))),
    settings: tables.cluster?.settings,
  }
}

function versionsOf(tables: Tables): number[] {
  const own = [...tables.networks()].filter(({ id }) => id !== 'default')
  return [...tables.services(), ...tables.keys(''), ...tables.secrets(), ...tables.configs(), ...own].map(
    ({ version }) => version,
  )
}

function operatorSettingsOf({ labels, availability, isOwnAvailability }: Node): Pick<Node, 'labels' | 'availability'> {
  return { labels, availability: isOwnAvailability === true ? 'active' : availability }
}

t.test('a restore preserves the contents, with versions above all those of the old cluster', async (t) => {
  const bootstrap = command('found', [
    {
      op: 'cluster.found',
      id: 'oldcluster01',
      access: someAccess,
      settings: { heartbeatMs: 500, graceFactor: 4, pauseToleranceMs: 9_000, taskHistory: 2 },
    },
  ])
  await fc.assert(
    fc.property(commands, fc.integer({ min: 1, max: 5_000 }), async (all, cutBytes) => {
      const old = new Tables()
      for (const [at, each] of [bootstrap, ...all].entries()) applyCommand(old, each, at + 1)
      const now = restored(bytesOf(old), { cutBytes })
      deepStrictEqual(contentsOf(now), contentsOf(old, fakeEncrypt))
      deepStrictEqual(brokenInvariants(now), [])
      deepStrictEqual(now.cluster?.restoredFrom, ['oldcluster01'])
      const [before, after] = [versionsOf(old), versionsOf(now)]
      const jump = (after[0] ?? 0) - (before[0] ?? 0)
      deepStrictEqual(
        after,
        before.map((version) => version + jump),
        'their order and equality stay',
      )
      deepStrictEqual(
        after.every((version) => version > 2 ** 36 && version < now.version),
        true,
      )
      // A node leaves a placeholder record only if it had labels, or if an operator had changed its availability.
      for (const node of old.nodes()) {
        const settings = operatorSettingsOf(node)
        const hasSettings = settings.availability !== 'active' || Object.keys(settings.labels).length > 0
        const waiting = now.nodeByName(node.name)
        deepStrictEqual(waiting && operatorSettingsOf(waiting), hasSettings ? settings : undefined)
      }
      deepStrictEqual([...now.tasks()], [])
      // The restored tables must work as an ordinary snapshot.
      const chunks = [...snapshotChunks(now)]
      const again = await tablesFromChunks(
        (async function* () {
          yield* chunks
        })(),
      )
      deepStrictEqual(Buffer.concat([...snapshotChunks(again)]), Buffer.concat(chunks))
    }),
    { numRuns: 150 },
  )
  t.pass('on every sequence')
})

t.test('a node with the old name replaces its placeholder record', async (t) => {
  const old = new Tables()
  const node = { role: 'worker', raftId: undefined, address: '', availability: 'drain', labels: { zone: 'eu' } } as const
  applyCommand(old, command('a', [{ op: 'node.create', id: 'node00000001', name: 'w1', ...node }]), 1)
  const now = restored(bytesOf(old))
  const waiting = now.nodeByName('w1')
  t.ok(waiting !== undefined && isRestoredNode(waiting))
  t.match(waiting, { state: 'down', labels: { zone: 'eu' }, availability: 'drain' })
  const join = { op: 'node.create', id: 'node00000002', name: 'w1', ...node } as const
  t.match(applyCommand(now, command('join', [join]), now.version + 1).outcome, { ok: true })
  t.equal(now.nodeByName('w1')?.id, 'node00000002')
  t.equal(now.nodeCount(), 2)
})

// A slot is one replica, and a binding (`PATH@SERVICE.SLOT`) records which node has its data. A backup at feature level 4 has no
// bindings for directories, so the restore binds them to an unknown node.
t.test('a slot waits for its directory if the backup is too old to locate it', async (t) => {
  const old = new Tables()
  const mounts = [
    { type: 'bind', source: '/srv/data', target: '/data', createSource: true },
    { type: 'bind', source: '/srv/logs', target: '/logs', createSource: true, shared: true },
    { type: 'volume', source: 'files', target: '/files' },
  ] as const
  const { spec } = resolveServiceSpec({ name: 'cache', task: { image: 'redis', mounts } })
  applyCommand(old, command('a', [{ op: 'service.create', id: 'service00001', spec }]), 1)
  t.same([...restored(bytesOf(old, 4)).volumes()], [], 'a slot that never had a task has no data')
  old.write({ kind: 'slot', key: slotKey('service00001', 1), record: 1 })
  t.same(
    [...restored(bytesOf(old, 4)).volumes()],
    [{ name: '/srv/data@cache.1', node: unknownNode, nodeName: unknownNode, hasData: true }],
  )
  t.same([...restored(bytesOf(old, 5)).volumes()], [], 'at level 5 a missing binding means that there is no data')
})

t.test('a backup captures the moment of the request, in pieces of bounded size', async (t) => {
  const tables = new Tables()
  const value = new Uint8Array(50_000).fill(7)
  for (let at = 1; at <= 40; at++) applyCommand(tables, command(`${at}`, [{ op: 'kv.put', key: `k${at}`, value }]), at)
  const source = { cluster: { id: 'oldcluster01' }, index: 40, rows: tables.rows(), nowMs, openSecret: () => value }
  const pieces: Uint8Array[] = []
  for (const piece of backupBytes(source, key)) {
    pieces.push(piece)
    const { version } = tables
    applyCommand(
      tables,
      command(`later${version}`, [
        { op: 'kv.put', key: 'later', value },
        { op: 'kv.delete', key: `k${pieces.length}` },
      ]),
      version + 1,
    )
  }
  t.ok(pieces.length > 10)
  t.ok(pieces.every(({ length }) => length < 200_000))
  const now = restored(Buffer.concat(pieces))
  t.equal([...now.keys('')].length, 40)
  t.equal(now.key('later'), undefined)
})

function rejectionOf(action: () => unknown): SkeinError {
  try {
    action()
  } catch (error) {
    if (error instanceof Error && 'code' in error) return error as SkeinError
    throw error
  }
  throw new Error('it was restored')
}

t.test('a truncated, altered or too new backup and a wrong passphrase each get their own error', async (t) => {
  const tables = new Tables()
  for (const at of [1, 2, 3])
    applyCommand(tables, command(`${at}`, [{ op: 'kv.put', key: `k${at}`, value: new Uint8Array(150_000) }]), at)
  const intact = bytesOf(tables)
  t.equal([...restored(intact).keys('')].length, 3)

  await fc.assert(
    fc.property(fc.oneof(fc.nat(headBytes), fc.nat(intact.length - 1)), (length) => {
      const { code, message } = rejectionOf(() => restored(intact.subarray(0, length)))
      deepStrictEqual([code, /truncated/.test(message)], ['ERR_SKEIN_CORRUPT', true])
    }),
  )
  await fc.assert(
    fc.property(fc.nat(intact.length - 1), fc.integer({ min: 1, max: 255 }), (at, by) => {
      const changed = Buffer.from(intact)
      changed[at] = (changed[at] ?? 0) ^ by
      const { code } = rejectionOf(() => restored(changed))
      if (at >= headBytes) deepStrictEqual(code, 'ERR_SKEIN_CORRUPT')
    }),
    { numRuns: 300 },
  )
  const more = rejectionOf(() => restored(Buffer.concat([intact, Buffer.of(0)])))
  t.match(more, { code: 'ERR_SKEIN_CORRUPT', message: /was changed/ })
  const other = rejectionOf(() => restored(intact, { with: makeSealKey() }))
  t.match(other, { code: 'ERR_SKEIN_LOCKED', message: /this passphrase does not decrypt the backup; give the one/ })
  const newer = rejectionOf(() => restored(bytesOf(tables, releaseLevel + 1)))
  t.match(newer, { code: 'ERR_SKEIN_PRECONDITION', message: /does not understand it; restore it with skein \d/ })
  const format = Buffer.from(intact)
  format.write('2', 'skein backup '.length)
  t.match(
    rejectionOf(() => restored(format)),
    { code: 'ERR_SKEIN_PRECONDITION', message: /a newer release/ },
  )
  for (const text of ['PK', 'a letter to a friend '.repeat(100)])
    t.match(
      rejectionOf(() => restored(Buffer.from(text))),
      { code: 'ERR_SKEIN_INVALID_OPTION', message: /not a backup/ },
    )
})

t.test('pieces cannot be exchanged, left out, or taken from another backup with the same passphrase', async (t) => {
  const tables = new Tables()
  for (const at of [1, 2, 3])
    applyCommand(tables, command(`${at}`, [{ op: 'kv.put', key: `k${at}`, value: new Uint8Array(150_000) }]), at)
  const piecesAt = (index: number): Uint8Array[] => [
    ...backupBytes(
      { cluster: { id: 'oldcluster01' }, index, rows: tables.rows(), nowMs, openSecret: () => new Uint8Array() },
      key,
    ),
  ]
  const [head, check, one, two, three, end] = piecesAt(3) as [Buffer, Buffer, Buffer, Buffer, Buffer, Buffer]
  const otherOne = piecesAt(4)[2] as Buffer
  const forged = [
    [head, check, two, one, three, end],
    [head, check, one, three, end],
    [head, check, otherOne, two, three, end],
  ]
  for (const pieces of forged)
    t.ok(
      isSkeinError(
        rejectionOf(() => restored(Buffer.concat(pieces))),
        'ERR_SKEIN_CORRUPT',
      ),
    )
  t.ok(restored(Buffer.concat([head, check, one, two, three, end])))
})
