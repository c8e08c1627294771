/**
 * Tests the API that apps use: the key-value store, pub/sub topics, `services.ensure`, endpoint announcements and events. The
 * tests run in order on one cluster of three managers, a worker and two clients.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { type Cluster, connect, type KeyChange, type Peer, type PeerEvents } from '../../../../lib/index.js'
import { eventually, startPeer } from '../../../support/cluster.js'

const m1 = await startPeer(t, { name: 'm1' })
const m2 = await startPeer(t, { name: 'm2', join: await m1.invite('manager') })
const m3 = await startPeer(t, { name: 'm3', join: await m1.invite('manager') })
const [managerUrl, workerUrl] = [await m1.invite('manager'), await m1.invite('worker')]
const worker = await startPeer(t, { name: 'w1', join: workerUrl })
const [operator, app] = [await connect(managerUrl), await connect(workerUrl)]
t.teardown(() => Promise.all([operator.stop(), app.stop()]))

const main = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))
const skein = async (...args: string[]) =>
  (await promisify(execFile)(process.execPath, [main, ...args, '--connect', managerUrl])).stdout
const textOf = (value: Uint8Array | undefined) => value && Buffer.from(value).toString()
/** Formats a watch event as `key=value`, or as `key=` for a removal. */
const lineOf = (change: KeyChange) => ('key' in change ? [`${change.key}=${'value' in change ? textOf(change.value) : ''}`] : [])
const history = async (cluster: Cluster) => (await collectUntil(cluster.events(), () => false)).map(({ text }) => text)

async function collectUntil<T>(items: AsyncIterable<T>, isLast: (item: T) => boolean): Promise<T[]> {
  const taken: T[] = []
  for await (const item of items) {
    taken.push(item)
    if (isLast(item)) break
  }
  return taken
}

t.test('a watch from the version of an absent key or an empty list misses nothing', async (t) => {
  const reading = await worker.kv.read('a/1')
  t.hasStrict(reading, { value: undefined, keyVersion: 'absent' })
  const listed = await app.kv.list('a/').version
  await m2.kv.transaction(
    [{ key: 'a/1', version: 'absent' }],
    [
      { key: 'a/1', value: 'x' },
      { key: 'b', value: 'y' },
    ],
  )
  await app.kv.put('a/2', 'z', { ttlMs: 50, ifVersion: 'absent' })
  for (const [{ kv }, since] of [
    [worker, reading.version],
    [m3, listed],
  ] as const) {
    const changes = await collectUntil(kv.watch('a/', { since }), ({ type }) => type === 'removed')
    t.strictSame(changes.flatMap(lineOf), ['a/1=x', 'a/2=z', 'a/2='])
  }
})

t.test('concurrent increments all count, and a retry counts once', async (t) => {
  const sums = await Promise.all([m1, m2, worker, app].flatMap(({ kv }) => Array.from({ length: 10 }, () => kv.increment('n'))))
  t.equal(new Set(sums).size, 40)
  for (const { kv } of [app, m3]) t.equal(await kv.increment('n', 2, { requestId: 'twice' }), 42)
  t.equal(await skein('kv', 'incr', 'n', '--by', '-2'), '40\n')
})

t.test('an ephemeral key is deleted when its writer stops, unless it was overwritten', async (t) => {
  for (const writer of [await connect(workerUrl), await startPeer(t, { join: workerUrl })]) {
    for (const key of ['own/1', 'own/2']) await writer.kv.put(key, 'x', { ephemeral: true })
    const since = await m1.kv.put('own/2', 'taken over')
    await writer.stop()
    t.strictSame((await collectUntil(app.kv.watch('own/', { since }), ({ type }) => type === 'removed')).flatMap(lineOf), [
      'own/1=',
    ])
    t.equal(textOf((await app.kv.read('own/2')).value), 'taken over')
  }
})

t.test('skein kv watch prints a put and its expiry, and ends on an interrupt', async (t) => {
  const since = String((await m1.kv.read('cli')).version)
  const child = spawn(process.execPath, [main, 'kv', 'watch', 'cli', '--since', since, '--connect', managerUrl])
  t.teardown(() => child.kill())
  await skein('kv', 'put', 'cli', 'hello', '--ttl', '10ms')
  const lines = await collectUntil(createInterface(child.stdout), (line) => line.includes('removed'))
  t.match(lines, [/^\d+ set cli hello$/, /^\d+ removed cli$/])
  child.kill('SIGINT')
  t.strictSame(await once(child, 'exit'), [130, null])
})

t.test('bad input is refused with its name', async (t) => {
  const { kv } = app
  const big = { key: 'big', value: new Uint8Array(1_000_000) }
  const cases: readonly (readonly [() => unknown, string, RegExp])[] = [
    [() => kv.put('k', 'v', { ttlMs: 0 }), 'INVALID_OPTION', /ttlMs.*from 1/],
    [() => kv.put('k', 'v', { ttl: 5 } as never), 'INVALID_OPTION', /unknown option ttl/],
    [() => kv.increment('n', 0.5), 'INVALID_OPTION', /by: .*whole/],
    [() => kv.increment('b'), 'PRECONDITION', /key b/],
    [() => kv.transaction([{ key: 'k' } as never], []), 'INVALID_OPTION', /checks\.0/],
    [() => kv.transaction([], [{ key: 'k' } as never]), 'INVALID_OPTION', /writes\.0/],
    [() => kv.transaction([], [null as never]), 'INVALID_OPTION', /writes\.0/],
    [() => kv.transaction([], Array(1001).fill({ key: 'k', value: '' })), 'TOO_LARGE', /1001 writes.*split/],
    [() => kv.transaction([], Array(100).fill(big)), 'TOO_LARGE', /kv.transaction.*split/],
    [() => kv.watch(undefined as never), 'INVALID_OPTION', /prefix/],
    [() => app.broadcast('', 1), 'INVALID_OPTION', /topic/],
    [() => app.broadcast('t', new Set()), 'INVALID_OPTION', /JSON values/],
    [() => app.broadcast('t', 'x'.repeat(1_100_000)), 'TOO_LARGE', /at most 1048576/],
    [() => app.events({ since: 'today' as never }), 'INVALID_OPTION', /since/],
    [() => m1.services.ensure({ name: 'x' } as never), 'INVALID_SPEC', /task/],
    [() => m1.announce('web', { http: '0.0.0.0:80' }), 'INVALID_OPTION', /wildcard/],
    [() => m1.announce('web', { http: `${'h'.repeat(600)}:80` }), 'TOO_LARGE', /at most 512/],
  ]
  for (const [action, code, message] of cases) await t.rejects(async () => action(), { code: `ERR_SKEIN_${code}`, message })
})

t.test(
  'ensure creates a service once, never reverts to an older spec, keeps a manual scale, and is read-only for a worker',
  async (t) => {
    const spec = (version: string) => ({
      name: 'web',
      task: { command: ['true', version] },
      placement: { constraints: ['node.labels.x == y'] },
    })
    await t.rejects(worker.services.ensure(spec('1')), { code: 'ERR_SKEIN_FORBIDDEN', message: /does not exist/ })
    const made = await Promise.all([m1, m2, m3, operator].map(({ services }) => services.ensure(spec('1'))))
    t.equal(new Set(made.map(({ id, version }) => `${id} ${version}`)).size, 1)
    await operator.services.scale('web', 3)
    for (const { services } of [worker, app]) await t.rejects(services.ensure(spec('2')), { code: 'ERR_SKEIN_FORBIDDEN' })
    await m2.services.ensure(spec('2'))
    await Promise.all([m1, m3].map(({ services }) => services.ensure(spec('3'))))
    for (const { services } of [m1, worker])
      t.match(await services.ensure(spec('1')), { desired: 3, specVersion: 3, spec: spec('3') })
    await m1.services.remove('web')
  },
)

t.test(
  'events name the requester, include the last log lines of a failed task, and omit secrets for worker credentials',
  async (t) => {
    await m3.secrets.create({ name: 'password', data: 'x' })
    const task = { command: ['sh', '-c', 'seq 12; exit 3'] }
    await m1.services.create({
      name: 'crash',
      task,
      restart: { when: 'none' },
      placement: { constraints: [`node.id == ${worker.id}`] },
    })
    const failed = (await collectUntil(app.events({ follow: true }), ({ kind }) => kind === 'task')).at(-1)
    t.match(failed, { name: 'crash.1', action: 'failed', detail: /on w1: .*3/ })
    t.equal(failed?.lines?.join(), '3,4,5,6,7,8,9,10,11,12')
    const printed = await skein('events', '--since', '1h')
    for (const line of [
      'leader m1 elected',
      'node w1 joined',
      'service web scaled by operator at 127.0.0.1: 1 to 3',
      'service web updated by m2: task.command',
      'service web removed by m1',
      'secret password created by m3',
      '\n  | 12\n',
    ])
      t.match(printed, line)
    for (const cluster of [worker, app]) t.notMatch((await history(cluster)).join(), 'password')
    t.strictSame(await collectUntil(m1.events({ since: new Date(Date.now() + 60_000) }), () => false), [])
  },
)

t.test('ensure does not repeat a rollout that was rolled back, and events give the reason for the rollback', async (t) => {
  const spec = (replicas: number, ...command: string[]) => ({ name: 'api', task: { command }, mode: { replicas } })
  const [good, bad] = [spec(1, 'sleep', '600'), spec(2, 'sh', '-c', 'exit 7')]
  await eventually('it runs', async () => (await m1.services.ensure(good)).running === 1)
  await m2.services.ensure(bad)
  const events = await collectUntil(m1.events({ follow: true }), ({ action }) => action === 'rolled-back')
  t.match(
    events.filter(({ kind, name }) => kind === 'rollout' && name === 'api'),
    [
      { action: 'updating', by: 'm2' },
      { action: 'rolling-back', detail: /^version 2 back to 1: .*7/ },
      { action: 'rolled-back' },
    ],
  )
  t.strictSame((await m3.services.ensure(bad)).spec.task, good.task)
  t.equal((await m3.services.ensure(spec(0, 'sleep', '601'))).desired, 0, 'the rollback does not count as a scale')
  await m1.services.remove('api')
})

t.test('all subscribers get all messages in one order', async (t) => {
  const subscriptions = [m1, m2, worker, app].map((each) => each.subscribe('room'))
  await Promise.all(subscriptions.map(({ ready }) => ready))
  await Promise.all(
    [m3, worker].flatMap((peer) => Array.from({ length: 1_500 }, (_, n) => peer.broadcast('room', `${peer.name} ${n}`))),
  )
  await app.broadcast('other', 'unwanted')
  await app.broadcast('room', 'end')
  const received = await Promise.all(subscriptions.map((each) => collectUntil(each, (message) => message === 'end')))
  t.equal(received[0]?.length, 3_001)
  t.equal(new Set(received.map((messages) => messages.join())).size, 1)
})

t.test('an announced endpoint reaches other peers, and is removed when its peer stops', async (t) => {
  const states: PeerEvents['member'][0][] = []
  m2.on('member', (event) => states.push(event))
  const extra = await startPeer(t, { name: 'w2', join: workerUrl })
  const replaced = extra.announce('site', { http: '127.0.0.1:1' })
  extra.announce('site', { http: '127.0.0.1:8080' })
  replaced[Symbol.dispose]()
  await collectUntil(worker.endpoints.watch({ service: 'site' }), ([change]) => change?.next?.ports[0] === 8080)
  t.match(worker.endpoints.list({ service: 'site' }), [
    { node: extra.id, host: '127.0.0.1', announced: { http: '127.0.0.1:8080' } },
  ])
  await eventually('the leader lists it', async () => (await operator.services.endpoints('site')).items.length === 1)
  await eventually('m2 knows the member', async () => states.some(({ node }) => node === extra.id))
  const reading = [
    collectUntil(extra.subscribe('room'), () => false),
    collectUntil(extra.events({ follow: true }), () => false),
    collectUntil(extra.kv.watch(''), () => false),
  ]
  t.strictSame([extra.ready(), extra.live()], [true, true])
  const stopped = extra.stop()
  t.strictSame([extra.ready(), extra.live()], [false, true])
  await Promise.all([stopped, ...reading])
  t.equal(extra.live(), false)
  await eventually('it is gone', async () => worker.endpoints.list({ service: 'site' }).length === 0)
  await eventually('it left', async () => states.some(({ node, state }) => node === extra.id && state === 'left'))
  t.equal(states.find(({ node }) => node === extra.id)?.state, 'alive')
})

t.test('a blocked event loop is reported', async (t) => {
  const stalled = new Promise<{ blockedMs: number }>((resolve) => worker.on('stall', resolve))
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400)
  t.ok((await stalled).blockedMs >= 200)
})

t.test('subscriptions, expiry and events continue under the next leader', async (t) => {
  await eventually('three voters', async () => m1.status().quorum.voters === 3)
  const leader = [m1, m2, m3].find(({ leading }) => leading) as Peer
  const elected = new Promise<PeerEvents['leader'][0]>((resolve) =>
    worker.on('leader', (event) => event.leader !== leader.id && resolve(event)),
  )
  let gaps = 0
  const subscription = worker.subscribe('news', { onGap: () => gaps++ })
  await subscription.ready
  await app.kv.put('brief', 'x', { ttlMs: 1_000 })
  await leader.stop()
  await app.broadcast('news', { at: new Date(5) })
  t.strictSame(await collectUntil(subscription, () => true), [{ at: new Date(5) }])
  t.equal(gaps, 0)
  const { term } = await elected
  await collectUntil(worker.events({ follow: true }), ({ detail }) => detail === `term ${term}`)
  await eventually('the key expires', async () => (await app.kv.get('brief', { stale: true })) === undefined)
})

t.test('a promotion is reported', async (t) => {
  const changed = new Promise((resolve) => worker.on('role', resolve))
  await operator.nodes.promote('w1')
  t.strictSame(await changed, { role: 'manager', was: 'worker' })
})
