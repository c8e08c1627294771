/**
 * Tests an app's replicated state machine while new code is deployed to its managers, in virtual time. `codec.version` declares
 * the code's version, a checkpoint is a stored snapshot of the state, and digests of the state reveal replicas that differ. The
 * sample machine, `Till`, sums amounts minus a fee that depends on the code.
 */
import { cpSync } from 'node:fs'
import t from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import type { Peer, StateMachine } from '../../../lib/index.js'
import { connect, createPeer, eventually, freePorts, freshDir, newToken, pass, type Teardown } from '../support.js'

const json = {
  encode: (value: number) => Buffer.from(JSON.stringify(value)),
  decode: (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString()) as number,
}

/** One release of the app. Its `apply` subtracts `fee` from each amount. */
interface AppRelease {
  readonly version?: number | string
  readonly fee: number
}

class Till implements StateMachine<number, number, null, number> {
  sum = 0
  isBroken = false
  readonly codec
  readonly #fee: number
  /** The versions that were passed to `apply` and `restore`. They are not part of the replicated state. */
  readonly seen = new Set<string>()

  constructor({ version, fee }: AppRelease) {
    this.#fee = fee
    const decode = (bytes: Uint8Array): number => {
      if (this.isBroken) throw new Error('unknown command')
      return json.decode(bytes)
    }
    this.codec = { ...json, decode, ...(version !== undefined && { version }) }
  }
  apply(amount: number, { version }: { readonly version?: number }): number {
    this.seen.add(`command ${version}`)
    this.sum += amount - this.#fee
    return this.sum
  }
  query(): number {
    return this.sum
  }
  *snapshot() {
    yield json.encode(this.sum)
  }
  async restore(chunks: AsyncIterable<Uint8Array>, from?: { readonly version?: number }): Promise<void> {
    this.seen.add(`checkpoint ${from?.version}`)
    for await (const chunk of chunks) this.sum = json.decode(chunk)
  }
}

/**
 * Starts one manager for each entry. A manager whose entry is undefined has no state machine. `deploy(at, code)` restarts one
 * manager with other code.
 */
async function deployment(t: Teardown, codes: readonly (AppRelease | undefined)[]) {
  const seeds = (await freePorts(codes.length)).map((port) => `127.0.0.1:${port}`)
  const join = `skein://${newToken()}@${seeds.join(',')}`
  const dirs = codes.map(() => freshDir(t))
  const errors: string[] = []
  const logger = { ...silentLogger, error: (_: object, message: string) => void errors.push(message) }
  const apps: { readonly peer: Peer; readonly till: Till }[] = []
  const deploy = async (at: number, code: AppRelease | undefined, dir = dirs[at] as string): Promise<void> => {
    await apps[at]?.peer.stop()
    const till = new Till(code ?? { fee: 0 })
    const options = { join, expect: codes.length, listen: seeds[at] as string, name: `m${at}`, dir, logger }
    apps[at] = { peer: await createPeer({ ...options, machines: code === undefined ? {} : { till } }), till }
  }
  await Promise.all(codes.map((code, at) => deploy(at, code)))
  const app = (at: number) => apps[at] as (typeof apps)[number]
  const handle = (at: number) => app(at).peer.replicate<number, number, null, number>('till', app(at).till)
  return {
    join,
    dirs,
    errors,
    app,
    deploy,
    propose: async (at: number, amount: number) => await (await handle(at)).propose(amount),
    read: async (at: number) => await (await handle(at)).read(() => app(at).till.sum),
    leader: () =>
      eventually('a leader', async () => apps.findIndex(({ peer }) => peer.leading) + 1).then((position) => position - 1),
    [Symbol.asyncDispose]: async () => void (await Promise.all(apps.map(({ peer }) => peer.stop()))),
  }
}

/**
 * A proposal of 100 adds 100 under `unversioned` and `v1`, and 99 under `v2`. New code must not replay commands that older code has
 * applied: it takes the state over from a checkpoint.
 */
const [unversioned, v1, v2] = [{ fee: 0 }, { version: 1, fee: 0 }, { version: 2, fee: 1 }]
const stopped = { code: 'ERR_SKEIN_MACHINE_FAILED', detail: { machine: 'till', step: 'replay' } }

t.test('acknowledged state survives a rolling deploy under the traffic of an old client', async (t) => {
  await using cluster = await deployment(t, [v1, v1, v1])
  await using client = await connect(cluster.join, { logger: silentLogger })
  const old = await client.replicate<number, number, null, number>('till', { codec: { ...json, version: 1 } })
  const sums = [await old.propose(100)]
  let isDeploying = true
  const traffic = (async () => {
    while (isDeploying) sums.push(await old.propose(100, { deadlineMs: 60_000 }))
  })()
  for (const at of [0, 1, 2]) {
    await cluster.deploy(at, v2)
    const least = sums.at(-1) as number
    t.ok((await cluster.read(at)) >= least, `m${at} reads what was acknowledged`)
  }
  isDeploying = false
  await traffic
  sums.push(await old.propose(100))
  t.match(
    sums.map((sum, at) => sum - (sums[at - 1] ?? 0)).join(' '),
    /^100( 100)*( 99)+$/,
    'the results switch from the old code to the new exactly once',
  )
  t.same(await Promise.all([0, 1, 2].map(cluster.read)), Array(3).fill(sums.at(-1)))
  t.equal(await old.query(null), sums.at(-1))
  t.ok(cluster.app(0).till.seen.has('command 1') && cluster.app(0).till.seen.has('checkpoint 1'))
  t.match((await client.machines.list()).items, [{ name: 'till', version: 2 }])
  t.notMatch(cluster.errors.join('\n'), /differ/)
})

t.test('a canary can be rolled back until it proposes a command, after which the old replicas stop with an error', async (t) => {
  await using cluster = await deployment(t, [v1, v1, v1])
  await cluster.propose(1, 100)
  await cluster.deploy(0, v2)
  t.equal(await cluster.propose(1, 100), 200)
  t.equal(await cluster.read(0), 200)
  await cluster.deploy(0, v1)
  t.equal(await cluster.propose(0, 100), 300)
  const old = await cluster.app(1).peer.replicate<number, number>('till', cluster.app(1).till)
  await cluster.deploy(0, v2)
  t.equal(await cluster.propose(0, 100), 399)
  await t.rejects(
    old.read(() => 0),
    { ...stopped, message: /version 2 has changed the state, and the code here has version 1/ },
  )
  t.match(cluster.errors.join('\n'), /^machine till: version 2 has changed/)
  t.equal(await old.propose(100), 498, 'its process still proposes')
  await Promise.all([0, 1, 2].map((at) => cluster.app(at).peer.stop()))
  await Promise.all([0, 1, 2].map((at) => cluster.deploy(at, { version: 3, fee: 0 })))
  t.equal(await cluster.propose(2, 100), 598, 'all at once, to the old code under a new number')
})

t.test('after a crash, changed code refuses to replay the log until the old code has written a checkpoint', async (t) => {
  await using cluster = await deployment(t, [v1])
  await cluster.propose(0, 100)
  const { machines } = cluster.app(0).peer
  await eventually('the digest', async () =>
    (await machines.list()).items.some(({ index, digestIndex }) => digestIndex === index),
  )
  const crashed = freshDir(t)
  cpSync(cluster.dirs[0] as string, crashed, { recursive: true })
  await cluster.deploy(0, v2, crashed)
  await t.rejects(cluster.read(0), { ...stopped, message: /No running manager has version 1/ })
  await cluster.deploy(0, { version: 1, fee: 1 }, crashed)
  await t.rejects(cluster.read(0), { ...stopped, message: /replicas differ/ }, 'changed code under the same version')
  await cluster.deploy(0, v1, crashed)
  await cluster.deploy(0, v2, crashed)
  t.equal(await cluster.propose(0, 100), 199)
})

t.test('a first version takes over the state of code without one', async (t) => {
  await using cluster = await deployment(t, [unversioned])
  await cluster.propose(0, 100)
  await cluster.deploy(0, v2)
  await t.rejects(cluster.read(0), { ...stopped, message: /replicas differ/ })
  await cluster.deploy(0, v1)
  t.equal(await cluster.propose(0, 100), 200)
  await using client = await connect(cluster.join, { logger: silentLogger })
  const early = await client.replicate('till', { codec: { ...json, version: 2 } })
  await t.rejects(early.propose(1), { code: 'ERR_SKEIN_PRECONDITION', message: /has version 2, and no manager/ })
})

t.test('a version that is not a whole number from 1 is ignored, with one warning for each process', async (t) => {
  await t.rejects(createPeer({ machines: { till: new Till({ version: '2', fee: 0 }) } }), /expected the number 2/)
  for (const version of ['1.2.3', 0, 1.5]) {
    const warnings: string[] = []
    const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) }
    const till = new Till({ version, fee: 0 })
    await using peer = await createPeer({ machines: { till }, logger })
    await using client = await connect(await peer.invite('worker'), { logger })
    for (const each of [peer, client, peer, client]) await (await each.replicate('till', till)).propose(1)
    t.equal(till.sum, 4)
    t.equal((await peer.machines.list()).items[0]?.version, undefined)
    t.equal(warnings.filter((message) => message.startsWith('machine till: codec.version is ignored')).length, 2)
  }
})

t.test('a replica without a version that differs restores a checkpoint, and never stops the others', async (t) => {
  await using cluster = await deployment(t, [unversioned, unversioned, unversioned])
  await cluster.propose(0, 100)
  const leader = await cluster.leader()
  t.same(cluster.errors, [])
  const other = (leader + 1) % 3
  await cluster.deploy(other, { fee: 1 })
  await eventually('the report', async () => cluster.errors.length > 0)
  t.match(cluster.errors, [/^machine till: replicas differ: .* than it gave on m\d\./])
  t.equal(await cluster.read(other), 100)
  await using client = await connect(cluster.join, { logger: silentLogger })
  t.equal((await client.machines.list()).items[0]?.faults, undefined)
  await cluster.propose(leader, 100)
  await pass(1_000)
  t.equal(await cluster.read(other), 200, 'also for the next difference')
})

t.test('if every replica without a version differs after a deploy, all go on with one state', async (t) => {
  await using cluster = await deployment(t, [unversioned, unversioned, unversioned])
  await cluster.propose(0, 100)
  await pass(1_000)
  await Promise.all([0, 1, 2].map((at) => cluster.app(at).peer.stop()))
  await Promise.all([0, 1, 2].map((at) => cluster.deploy(at, { fee: at + 1 })))
  await pass(2_000)
  const sums = await Promise.all([0, 1, 2].map((at) => cluster.read(at)))
  t.equal(new Set(sums).size, 1)
  t.ok(Number(sums[0]) < 100)
  await t.resolves(cluster.propose(0, 100))
})

t.test('another manager takes the checkpoints of a leader whose snapshot throws', async (t) => {
  await using cluster = await deployment(t, [v1, v1, v1])
  const leader = await cluster.leader()
  const { peer, till } = cluster.app(leader)
  till.snapshot = () => {
    throw new Error('out of ink')
  }
  t.equal(await cluster.propose(leader, 1), 1, 'the first checkpoint')
  const listed = async () => (await peer.machines.list()).items[0]
  t.match((await listed())?.faults, [{ manager: `m${leader}`, message: /out of ink/ }])
  // Large commands make a checkpoint due. `tailCommands` counts the commands since the last one.
  const encode = (amount: number) => Buffer.from(String(amount).padEnd(300_000))
  const padded = await peer.replicate('till', { codec: { ...json, encode, version: 1 } })
  await eventually('a checkpoint that is due', async () => {
    if ((await listed())?.tailCommands === 0) return true
    await padded.propose(0)
    return ((await listed())?.tailCommands ?? 0) < 2
  })
  await cluster.deploy((leader + 1) % 3, v2)
  t.equal(await cluster.propose((leader + 1) % 3, 100), 100, 'the checkpoint for a new version')
})

t.test('a command that the leader cannot decode is written, unless most replicas reject it', async (t) => {
  await using cluster = await deployment(t, [unversioned, unversioned, unversioned])
  const leader = await cluster.leader()
  const [second, third] = [(leader + 1) % 3, (leader + 2) % 3]
  await cluster.propose(third, 1)
  await Promise.all([0, 1, 2].map(cluster.read))
  cluster.app(leader).till.isBroken = cluster.app(second).till.isBroken = true
  await t.rejects(cluster.propose(third, 1), { detail: { step: 'decode' }, message: /nothing was written/ })
  cluster.app(second).till.isBroken = false
  t.same(await Promise.all([cluster.propose(third, 0), cluster.propose(second, 0)]), [1, 1])
  t.equal(await cluster.propose(third, 1), 2)
  const { items } = await cluster.app(third).peer.machines.list()
  t.match(items[0]?.faults, [{ manager: `m${leader}`, message: /codec.decode threw.*has stopped/ }])
})

t.test('a leader whose restore hangs blocks nobody', async (t) => {
  await using cluster = await deployment(t, [unversioned, unversioned, unversioned])
  const leader = await cluster.leader()
  const [hung, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  cluster.app(leader).till.restore = () => {
    hung.resolve()
    return resumed.promise
  }
  const other = (leader + 1) % 3
  const first = cluster.propose(other, 1)
  await hung.promise
  t.equal(await first, 1)
  t.equal(await cluster.propose(other, 1), 2)
  resumed.resolve()
})

t.test('a leader without a working replica forwards calls to a manager that has one', async (t) => {
  await using cluster = await deployment(t, [undefined, undefined, undefined])
  const leader = await cluster.leader()
  const [second, third] = [(leader + 1) % 3, (leader + 2) % 3]
  await cluster.deploy(second, unversioned)
  const till = await cluster.app(second).peer.replicate<number, number, null, number>('till', cluster.app(second).till)
  t.same(await Promise.all([1, 2, 3].map((amount) => till.propose(amount))), [1, 3, 6])
  await cluster.deploy(third, unversioned)
  await cluster.read(third)
  t.equal(await till.propose(4, { requestId: 'once' }), 10)
  await cluster.app(second).peer.stop()
  t.equal(await cluster.propose(third, 5), 15)
  await cluster.deploy(second, unversioned)
  await cluster.read(second)
  cluster.app(second).till.isBroken = true
  t.equal(await cluster.propose(third, 5), 20)
  await t.rejects(cluster.read(second), { code: 'ERR_SKEIN_MACHINE_FAILED' })
  const again = await cluster.app(leader).peer.replicate<number, number, null, number>('till', { codec: json })
  t.same([await again.propose(4, { requestId: 'once' }), await again.query(null)], [10, 20])
})
