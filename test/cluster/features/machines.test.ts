/**
 * Tests state machines: an app's own objects, which every manager keeps identical by applying the same commands through Raft.
 * `propose` submits a command, `query` works from any peer or client, and `read` looks at a manager's local copy. A checkpoint is
 * a stored snapshot of a machine, and the tail is the commands since then.
 *
 * The test machine, `Ledger`, adds a command's amount to an account and returns the new balance. For the account `map` it returns
 * a Map, which cannot be sent to another process. The command `large` is big enough to trigger a checkpoint.
 */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { releaseLevel } from '../../../lib/base/version.js'
import { connect, createPeer, type Peer, type PeerOptions, restoreBackup, writeBackup } from '../../../lib/index.js'
import { valueBytesMax } from '../../../lib/model/apps/kv.js'
import { eventually, freshDir, startPeer, type Teardown } from '../../support/cluster.js'
import { codec, Ledger, large } from '../../unit/features/machines/ledger.js'

t.setTimeout(600_000)

const payAda = { to: 'ada', amount: 1 }

async function start(t: Teardown, options: PeerOptions = {}, machine = new Ledger()) {
  const peer = await startPeer(t, { ...options, machines: { ledger: machine, ...options.machines } })
  const ledger = await peer.replicate('ledger', machine)
  return { peer, machine, ledger, balance: () => ledger.read(() => machine.balances.get('ada')) }
}

const waitForVoters = (peer: Peer, count: number) => eventually('the voters', async () => peer.status().quorum.voters === count)
const waitForCheckpoint = (peer: Peer) =>
  eventually('a checkpoint', async () => (await peer.machines.list()).items.every(({ tailBytes }) => tailBytes < 100_000))

t.test('managers, a worker and a client share one ledger, also when the leader stops', async (t) => {
  const a = await start(t)
  const [asManager, asWorker] = [await a.peer.invite('manager'), await a.peer.invite('worker')]
  const [b, c, worker] = await Promise.all([
    start(t, { join: asManager }),
    start(t, { join: asManager }),
    start(t, { join: asWorker }),
  ])
  await waitForVoters(a.peer, 3)
  await using client = await connect(await a.peer.invite('worker'))
  const remote = await client.replicate('ledger', { codec })
  const handles = [a.ledger, b.ledger, c.ledger, worker.ledger, remote]

  t.same((await Promise.all(handles.map((each) => each.propose(payAda)))).sort(), [1, 2, 3, 4, 5])
  t.same(await Promise.all(handles.map((each) => each.query('ada'))), [5, 5, 5, 5, 5])
  t.equal(await remote.query('nobody'), undefined)
  t.equal(await b.ledger.propose(payAda, { requestId: 'six' }), 6)
  t.equal(await b.ledger.read(() => b.machine.balances.get('ada'), { consistency: 'stale' }), 6, 'a manager sees its own command')
  t.equal(await c.ledger.read(() => c.machine.balances.get('ada'), { consistency: 'lease' }), 6)
  t.same(worker.machine.applied, [], 'a worker applies no commands')
  for (const each of [worker.ledger, remote])
    await t.rejects(each.read(String), { code: 'ERR_SKEIN_PRECONDITION', message: /not a manager; use query/ })

  for (const each of handles) {
    const detail = { machine: 'ledger', step: 'apply', code: 'NEGATIVE' }
    await t.rejects(each.propose({ to: 'ada', amount: -1 }), { message: /apply threw: no negative amounts/, detail })
  }
  t.type(await c.ledger.propose({ to: 'map', amount: 1 }), Map, 'a manager gets any result')
  await t.rejects(remote.propose({ to: 'map', amount: 1 }), { message: /instance of Map/, detail: { step: 'result' } })
  await t.rejects(remote.query('map'), { message: /instance of Map/, detail: { step: 'result' } })
  await t.rejects(client.machines.remove('ledger'), { code: 'ERR_SKEIN_FORBIDDEN' })

  let stopped: Promise<void> | undefined
  const results = await Promise.all(
    [b.ledger, c.ledger, worker.ledger, remote].map(async (each) => {
      const own: number[] = []
      while (own.length < 25) {
        own.push((await each.propose(own.length === 5 ? { ...large, to: 'ada' } : payAda)) as number)
        if (own.length === 6) stopped ??= a.peer.stop()
      }
      return own
    }),
  )
  await stopped
  t.same(
    results.flat().sort((x, y) => x - y),
    Array.from({ length: 100 }, (_, at) => at + 7),
    'each command applies once and gets its own result',
  )
  t.equal(await remote.propose(payAda, { requestId: 'six' }), 6, 'the new leader answers a retry')
  t.same([await b.balance(), await c.balance()], [106, 106])
  await t.rejects(a.balance(), { code: 'ERR_SKEIN_STOPPED' })
})

t.test('the state survives a restart and a backup, and the index only rises', async (t) => {
  const [dir, restored, file] = ['a', 'b', 'backup.skein'].map((name) => join(freshDir(t), name)) as [string, string, string]
  const machine = new Ledger()
  const open = async (dir: string) => {
    const peer = await startPeer(t, { dir })
    return { peer, ledger: await peer.replicate('ledger', machine) }
  }
  const first = await open(dir)
  await first.ledger.propose(payAda, { requestId: 'one' })
  await first.peer.stop()

  const second = await open(dir)
  t.equal(machine.balances.get('ada'), 1, 'a used object does not apply the tail twice')
  await second.ledger.propose(large)
  await waitForCheckpoint(second.peer)
  await second.ledger.propose(payAda)
  await second.peer.stop()

  const third = await open(dir)
  t.equal(await third.ledger.propose(payAda, { requestId: 'one' }), 1, 'the checkpoint holds recent results')
  await writeBackup(file, third.peer.backup({ passphrase: 'open sesame' }))
  await third.peer.stop()

  await restoreBackup(file, { dir: restored, passphrase: 'open sesame' })
  const fourth = await start(t, { dir: restored })
  t.equal(await fourth.ledger.propose(payAda), 3)
  const [old, next] = fourth.machine.applied
  t.same(old, machine.applied.at(-1))
  t.ok(next!.index > old!.index)
})

t.test('a worker catches up at each promotion, also from a Raft snapshot', async (t) => {
  const a = await start(t, { dir: freshDir(t) })
  const b = await start(t, { dir: freshDir(t), join: await a.peer.invite('worker') })
  const become = async (role: 'manager' | 'worker') => {
    await (role === 'manager' ? a.peer.nodes.promote(b.peer.id) : a.peer.nodes.demote(b.peer.id))
    await eventually(role, async () => b.peer.role === role)
  }
  await b.ledger.propose(payAda)
  await become('manager')
  t.equal(await b.balance(), 1)
  await become('worker')
  await t.rejects(b.balance(), { code: 'ERR_SKEIN_PRECONDITION' })

  await a.ledger.propose(payAda)
  // A snapshot is due after 64 MiB of log, however slow the machine is. It keeps at most 16 MiB of the log.
  const filler = Buffer.alloc(valueBytesMax)
  for (let bytes = 0; bytes <= 64 * 1024 * 1024; bytes += filler.length) await a.peer.kv.put('filler', filler)
  await eventually('a Raft snapshot', async () => a.peer.metrics().skein_raft_snapshots_taken_total)
  await become('manager')
  t.equal(await b.balance(), 2)
  t.ok(b.peer.metrics().skein_raft_snapshots_installed_total, 'the state arrived in a snapshot')
  t.equal(await b.ledger.propose(payAda), 3)
})

t.test(
  'if no manager has the machine, the leader rejects commands with the remedy, and accepts them once it is registered',
  async (t) => {
    const bare = await startPeer(t, { name: 'bare' })
    const b = await start(t, { join: await bare.invite('worker') })
    const rejection = { code: 'ERR_SKEIN_PRECONDITION', message: /the leader, bare, does not have it; name it in createPeer/ }
    await t.rejects(b.ledger.propose(payAda, { deadlineMs: 600 }), rejection)
    const proposed = b.ledger.propose(payAda)
    await bare.replicate('ledger', new Ledger())
    t.equal(await proposed, 1)
  },
)

t.test('a cluster from an earlier release accepts a command as soon as it is upgraded', async (t) => {
  const dir = join(freshDir(t), 'm1')
  cpSync(new URL('../../../../test/data/format-3', import.meta.url), dir, { recursive: true })
  const { peer, ledger } = await start(t, { dir, drivers: [] })
  t.equal(await ledger.propose(payAda), 1)
  t.equal(peer.status().level, releaseLevel)
})

t.test('two machines are separate, and one can be removed', async (t) => {
  const second = new Ledger()
  const { peer, ledger, machine } = await start(t, { machines: { second } })
  const other = await peer.replicate('second', { codec })
  t.same([await ledger.propose(payAda, { requestId: 'one' }), await other.propose({ to: 'ada', amount: 5 })], [1, 5])
  await t.rejects(other.propose(payAda, { requestId: 'one' }), { message: /belongs to a different call/ })
  t.match((await peer.machines.list()).items, [
    { name: 'ledger', tailCommands: 1, index: machine.applied[0]?.index },
    { name: 'second' },
  ])
  await peer.machines.remove('second')
  await t.rejects(other.propose(payAda), { code: 'ERR_SKEIN_PRECONDITION', message: /was removed/ })
  await t.rejects(peer.machines.remove('second'), { code: 'ERR_SKEIN_NOT_FOUND' })
  t.equal((await peer.machines.list()).items.length, 1)
  t.equal(await ledger.propose(payAda), 2)
})

t.test('a snapshot that throws is logged, and refuses only the commands of a new machine', async (t) => {
  const [machine, broken, errors] = [new Ledger(), new Ledger(), [] as string[]]
  const logger = { debug() {}, info() {}, warn() {}, error: (_: object, message: string) => void errors.push(message) }
  const dir = freshDir(t)
  const first = await start(t, { dir, logger }, machine)
  await first.ledger.propose(payAda)
  machine.snapshot = broken.snapshot = () => {
    throw new Error('out of ink')
  }
  await first.ledger.propose(large)
  t.equal(await first.ledger.propose(payAda), 2)
  t.match(errors, [/^machine ledger: snapshot failed: out of ink; correct the machine/])
  const rejection = { code: 'ERR_SKEIN_MACHINE_FAILED', message: /out of ink/, detail: { step: 'snapshot' } }
  await t.rejects((await first.peer.replicate('broken', broken)).propose(payAda), rejection)
  await first.peer.stop()
  t.equal(await (await start(t, { dir })).balance(), 2)
})

t.test('the first commands wait for the initial checkpoint, and keep their order', async (t) => {
  const machine = new Ledger()
  let finish = () => {}
  const finished = new Promise<void>((resolve) => {
    finish = resolve
  })
  machine.snapshot = async function* () {
    yield* await finished.then(() => [])
  }
  const { peer, ledger } = await start(t, { dir: freshDir(t) }, machine)
  await t.rejects(ledger.propose(payAda, { deadlineMs: 300 }), { code: 'ERR_SKEIN_BUSY', message: /initial state is not stored/ })
  finish()
  t.equal(await ledger.propose(payAda), 1)

  const [other, results] = [await peer.replicate('other', new Ledger()), [] as Promise<unknown>[]]
  while (results.length < 200) {
    results.push(other.propose(payAda))
    await setImmediate()
  }
  t.same(
    await Promise.all(results),
    results.map((_, at) => at + 1),
  )
})

t.test('a restore that throws or hangs stops only the machine', async (t) => {
  const dir = freshDir(t)
  const first = await start(t, { dir })
  await first.ledger.propose(payAda)
  await first.peer.stop()
  for (const [restore, message] of [
    [() => Promise.reject(new Error('bad page')), /machine ledger: restore threw: bad page.*restart this peer/],
    [() => new Promise<void>(() => undefined), /machine ledger: .*restore\(\) has not finished.*restart this peer/],
  ] as const) {
    const machine = Object.assign(new Ledger(), { restore })
    const peer = await startPeer(t, { dir, machines: { ledger: machine } })
    await t.rejects(peer.replicate('ledger', machine, { deadlineMs: 200 }), { message })
    await using client = await connect(await peer.invite('worker'))
    await t.rejects((await client.replicate('ledger', { codec })).propose(payAda, { deadlineMs: 500 }), { message })
    await peer.kv.put('still', 'works')
    await client.stop()
    await peer.stop()
  }
  t.equal(await (await start(t, { dir })).balance(), 1)
})

t.test('mistakes are refused before anything is written', async (t) => {
  const { peer, ledger, machine, balance } = await start(t)
  const codecWith = async (encode: () => unknown) =>
    await peer.replicate('ledger', { codec: { ...codec, encode: encode as never } })
  const cases: readonly (readonly [() => Promise<unknown>, string, RegExp])[] = [
    [() => createPeer({ machines: machine as never }), 'INVALID_OPTION', /machines by name/],
    [() => createPeer({ machines: new Map() as never }), 'INVALID_OPTION', /machines by name/],
    [() => createPeer({ machines: { 'a b': new Ledger() } }), 'INVALID_OPTION', /name of a machine/],
    [() => createPeer({ machines: { a: { codec } as never } }), 'INVALID_OPTION', /machines.a: expected a method apply/],
    [() => createPeer({ machines: { ledger: machine } }), 'INVALID_OPTION', /already serves/],
    [() => peer.replicate('', machine), 'INVALID_OPTION', /name of a machine/],
    [() => peer.replicate('a', undefined as never), 'INVALID_OPTION', /codec/],
    [() => peer.replicate('a', Object.assign(new Ledger(), { apply: async () => 1 })), 'INVALID_OPTION', /apply is async/],
    [() => peer.replicate('a', Object.assign(new Ledger(), { async *restore() {} })), 'INVALID_OPTION', /restore is a generator/],
    [() => peer.replicate('a', machine), 'INVALID_OPTION', /already serves/],
    [() => peer.replicate('ledger', new Ledger()), 'ALREADY_EXISTS', /another object/],
    [() => ledger.propose(payAda, { deadline: 1 } as never), 'INVALID_OPTION', /did you mean deadlineMs/],
    [() => ledger.propose(payAda, { signal: AbortSignal.abort() }), 'ABORTED', /aborted/],
    [() => ledger.propose({ ...payAda, memo: 'x'.repeat(2 ** 20) }), 'TOO_LARGE', /split it/],
    [() => ledger.propose({ amount: 1n } as never), 'MACHINE_FAILED', /codec.encode threw/],
    [async () => (await codecWith(() => 'text')).propose(payAda), 'MACHINE_FAILED', /codec.encode returned string/],
    [async () => (await codecWith(() => Buffer.from('{'))).propose(payAda), 'MACHINE_FAILED', /codec.decode threw on the leader/],
    [() => ledger.read(String, { consistency: 'weak' as never }), 'INVALID_OPTION', /one of linearizable/],
    [() => ledger.read('ada' as never), 'INVALID_OPTION', /use query/],
    [() => ledger.query(String as never), 'INVALID_OPTION', /holds a function/],
  ]
  for (const [action, code, message] of cases) await t.rejects(action(), { code: `ERR_SKEIN_${code}`, message })
  t.same((await peer.machines.list()).items, [])
  t.equal(await balance(), undefined)
})
