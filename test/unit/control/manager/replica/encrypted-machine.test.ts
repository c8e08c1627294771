/**
 * Tests `EncryptedMachine`, which sits between Raft and a manager's store. It decrypts log entries, and encrypts and decrypts
 * snapshots. To "seal" is to encrypt with the cluster's data key.
 */
import { createHash } from 'node:crypto'
import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import { EncryptedMachine } from '../../../../../lib/control/manager/replica/encrypted-machine.js'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import { LogSealing, makeSealKey, RecordSealer, type RecordSealing } from '../../../../../lib/protocol/security/index.js'
import { encodeCommand } from '../../../../../lib/protocol/store/command-codec.js'
import { snapshotChunks } from '../../../../../lib/protocol/store/snapshot.js'
import { type Propose, Store } from '../../../../../lib/protocol/store/store.js'
import type { Tables } from '../../../../../lib/protocol/store/tables.js'
import { found, node, put, service } from '../../../protocol/store/harness.js'

const sealing = { cluster: 'cluster00001', dataKey: makeSealKey() }
const marker = 'a value that nobody else may read'

interface Replica {
  readonly store: Store
  readonly machine: EncryptedMachine
  readonly log: LogSealing
}

async function replica(of: RecordSealing = sealing, propose?: Propose): Promise<Replica> {
  const store = await Store.open({ clock: new ManualClock(), random: seededRandom(1), ...(propose && { propose }) })
  const log = new LogSealing(of)
  return { store, log, machine: new EncryptedMachine(store, log, new RecordSealer('snapshots', of)) }
}

function digest({ store }: Replica): string {
  return createHash('sha256')
    .update(Buffer.concat([...snapshotChunks(store.view() as Tables)]))
    .digest('hex')
}

/** Log entries encrypted by two different leaders, followed by an unencrypted entry in the older format. */
async function history(): Promise<Uint8Array[]> {
  const entries: Uint8Array[] = []
  for (const leader of [0, 1]) {
    const { log } = await replica()
    const commands = [[found, ...node('node00000001')], service('service00001', 'web', 3), [put(marker, marker)]]
    for (const [at, ops] of commands.entries())
      entries.push(log.seal(encodeCommand({ requestId: `${leader}/${at}`, atMs: 1, by: 'leader', ops })))
  }
  entries.push(encodeCommand({ requestId: 'open', atMs: 1, by: 'leader', ops: [put('old', 'open')] }))
  return entries
}

function applyAll({ machine }: Replica, entries: readonly Uint8Array[]): unknown[] {
  const from = machine.appliedIndex + 1
  const outcomes = entries.map((data, at) => machine.apply(data, { index: from + at, term: 1 }))
  machine.applied(machine.appliedIndex)
  return outcomes
}

async function chunksOf(machine: EncryptedMachine): Promise<Uint8Array[]> {
  const chunks: Uint8Array[] = []
  for await (const chunk of machine.snapshot()) chunks.push(chunk)
  return chunks
}

async function* streamed(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks
}

t.test('managers that apply the same encrypted log have the same tables, even if one starts from a snapshot', async (t) => {
  const entries = await history()
  const [one, two] = [await replica(), await replica()]
  const outcomes = applyAll(one, entries)
  t.match(outcomes[2], { ok: true })
  applyAll(two, entries.slice(0, 3))
  const late = await replica()
  await late.machine.restore(streamed(await chunksOf(two.machine)), { index: 3, term: 1 })
  t.equal(late.machine.appliedIndex, 3)
  t.same(applyAll(late, entries.slice(3)), outcomes.slice(3))
  t.same(applyAll(two, entries.slice(3)), outcomes.slice(3))
  t.equal(digest(one), digest(two))
  t.equal(digest(one), digest(late))
  t.equal(Buffer.from(one.store.view().key('old')?.value ?? []).toString(), 'open', 'the unencrypted entry was applied too')
})

t.test('log entries and snapshot chunks contain no plaintext', async (t) => {
  const entries = await history()
  const one = await replica()
  applyAll(one, entries)
  const encrypted = Buffer.concat([...entries.slice(0, -1), ...(await chunksOf(one.machine))])
  t.notOk(encrypted.includes(marker))
  t.ok(
    Buffer.concat([...snapshotChunks(one.store.view() as Tables)]).includes(marker),
    'the same search finds the text in unencrypted data',
  )
})

t.test('a retried command is encrypted differently, and still applied once', async (t) => {
  const { log, ...one } = await replica()
  const command = encodeCommand({ requestId: 'once', atMs: 1, by: 'leader', ops: [put('k')] })
  const [first, again] = [log.seal(command), log.seal(command)]
  t.notSame(first, again)
  const outcomes = applyAll({ log, ...one }, [first, again])
  t.same(outcomes[1], outcomes[0])
  t.equal(one.store.view().key('k')?.version, 1)
})

t.test('a wrong data key or reordered chunks stop the replica before anything is changed', async (t) => {
  const one = await replica()
  const [sealed = new Uint8Array()] = await history()
  const other = await replica({ ...sealing, dataKey: makeSealKey() })
  t.throws(() => other.machine.apply(sealed, { index: 1, term: 1 }), {
    code: 'ERR_SKEIN_CORRUPT',
    message: /entry 1 of the raft log/,
  })
  t.equal(other.machine.appliedIndex, 0)
  applyAll(one, [
    sealed,
    ...Array.from({ length: 20 }, (_, at) =>
      one.log.seal(encodeCommand({ requestId: `r${at}`, atMs: 1, by: 'leader', ops: [put(`k${at}`, 'x'.repeat(50_000))] })),
    ),
  ])
  const chunks = await chunksOf(one.machine)
  t.ok(chunks.length > 2)
  const corrupt = { code: 'ERR_SKEIN_CORRUPT', message: /chunk \d of the snapshot at 21/ }
  await t.rejects(other.machine.restore(streamed(chunks), { index: 21, term: 1 }), corrupt)
  const [head, second, third, ...rest] = chunks as [Uint8Array, Uint8Array, Uint8Array]
  const late = await replica()
  await t.rejects(late.machine.restore(streamed([head, third, second, ...rest]), { index: 21, term: 1 }), corrupt)
  t.equal(late.machine.appliedIndex, 0)
  await late.machine.restore(streamed(chunks), { index: 21, term: 1 })
  t.equal(digest(late), digest(one))
})

t.test('an old unencrypted snapshot is restored, wherever its chunks are split', async (t) => {
  const one = await replica()
  applyAll(one, await history())
  const full = Buffer.concat([...snapshotChunks(one.store.view() as Tables)])
  // A later chunk may begin with any byte, including the marker of sealed data.
  const large = await replica()
  applyAll(large, [
    large.log.seal(
      encodeCommand({ requestId: 'r', atMs: 1, by: 'leader', ops: [{ op: 'kv.put', key: 'k', value: Buffer.alloc(100, 0xc1) }] }),
    ),
  ])
  const plaintext = Buffer.concat([...snapshotChunks(large.store.view() as Tables)])
  const cut = plaintext.indexOf(0xc1)
  t.not(cut, -1)
  for (const [source, chunks] of [
    [one, [full]],
    [large, [plaintext.subarray(0, cut), plaintext.subarray(cut)]],
  ] as const) {
    const late = await replica()
    await late.machine.restore(streamed(chunks), { index: source.machine.appliedIndex, term: 1 })
    t.equal(digest(late), digest(source))
  }
})
