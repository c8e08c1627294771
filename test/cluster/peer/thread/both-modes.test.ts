// Tests that the API behaves the same with `thread: true`, which runs the peer or client in a worker thread, and without it.
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { promisify } from 'node:util'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { sessionStore } from '../../../../lib/frontends/adapters/express-session.js'
import {
  type ConnectOptions,
  connect,
  createPeer,
  type PeerEvents,
  type PeerOptions,
  SkeinError,
  type Turn,
} from '../../../../lib/index.js'
import { block } from '../../../support/block.js'
import { eventually, freshDir } from '../../../support/cluster.js'
import { drivers, start } from './support.js'

type Data = string | number | boolean | undefined | Uint8Array | readonly Data[]
/** True if this type is plain data, which reaches the worker thread unchanged. */
type IsData<T> = T extends Data
  ? true
  : T extends (...all: never[]) => unknown
    ? false
    : { [K in keyof T]-?: IsData<T[K]> }[keyof T]
type NotData<T> = { [K in keyof T]-?: false extends IsData<T[K]> ? K : never }[keyof T]

// Records how each option and event crosses the thread boundary. A new one that is not plain data fails to compile here, as a
// reminder to handle it in lib/peer/thread and to test it below. `ThreadedPeer implements Peer` does the same for members.
export const decisions = {
  peer: {
    join: 'runs in the app',
    passphrase: 'runs in the app',
    logger: 'runs in the app',
    signal: 'passed on',
    drivers: 'a module',
    machines: 'refused',
  } satisfies Record<NotData<Omit<PeerOptions, 'signal' | 'drivers' | 'machines'>> | 'signal' | 'drivers' | 'machines', string>,
  client: {
    signal: 'passed on',
    discover: 'passed on',
    logger: 'runs in the app',
    reread: 'runs in the app',
    thread: 'own',
    hangMs: 'own',
  } satisfies Record<keyof ConnectOptions, string>,
  events: { leader: 'passed on', role: 'passed on', member: 'passed on', stall: 'measured in the app' } satisfies Record<
    keyof PeerEvents,
    string
  >,
}

const memberNames = (value: object | null): string[] =>
  value === null || value === Object.prototype
    ? []
    : [...Object.getOwnPropertyNames(value), ...memberNames(Object.getPrototypeOf(value))]
const members: unknown[] = []
t.setTimeout(480_000)

for (const thread of [false, true]) {
  t.test(`thread: ${thread}`, { timeout: 240_000 }, async (t) => {
    const [lines, stopping] = [[] as string[], new AbortController()]
    const logger = { ...silentLogger, info: (_: object, message: string) => void lines.push(message) }
    const web = { dashboard: {}, monitoring: { listen: '127.0.0.1:0' } }
    const options = { thread, dir: freshDir(t), name: 'one', labels: { zone: 'a' }, passphrase: async () => 'a long passphrase' }
    const peer = await start(t, { ...options, ...web, drivers, logger, signal: stopping.signal })
    const url = await peer.invite('manager')
    const client = await connect(url, { thread, discover: true, reread: async () => url, logger: silentLogger })
    t.teardown(() => client.stop())
    const isPublic = (name: string): boolean => !['failure', 'start', 'abandon'].includes(name)
    members.push(
      [peer, client].map((each) =>
        Object.fromEntries(
          memberNames(each)
            .filter(isPublic)
            .map((name) => [name, typeof Reflect.get(each, name)]),
        ),
      ),
    )
    await peer.namespaces.create({ name: 'shop' })

    for (const [name, cluster] of Object.entries({ peer, client, namespace: peer.namespace('shop') })) {
      await t.test(`keys, topics, locks, duties and queues of a ${name}`, async (t) => {
        const bytes = Buffer.from([0, 255, 128])
        const written = cluster.kv.put(name, bytes)
        bytes.fill(7)
        await written
        t.same([...((await cluster.kv.get(name))?.value ?? [])], [0, 255, 128], 'a buffer may be reused at once')
        const versions = await Promise.all(Array.from({ length: 300 }, (_, at) => cluster.kv.put(name, String(at))))
        t.same([new Set(versions).size, await cluster.kv.getText(name)], [300, '299'], 'calls keep their order')
        await cluster.kv.put(`${name}/here`, 'yes', { ephemeral: true })
        const error = await cluster.services.get('none').catch((error: unknown) => error)
        t.ok(error instanceof SkeinError)
        t.has(error, { code: 'ERR_SKEIN_NOT_FOUND', detail: { kind: 'service' } })
        await t.rejects(cluster.kv.get(name, { signal: AbortSignal.abort() }), { code: 'ERR_SKEIN_ABORTED' })

        const subscription = cluster.subscribe(name)
        await cluster.broadcast(name, 'hello')
        for await (const message of subscription) {
          t.equal(message, 'hello')
          break
        }

        const lock = await cluster.locks.acquire(name)
        t.equal(await cluster.locks.tryAcquire(name), undefined)
        const next = cluster.locks.with(name, ({ fence }) => fence)
        await lock.release()
        t.ok((await next) > lock.fence && lock.signal.aborted)
        const [single, run] = [Promise.withResolvers<Turn>(), Promise.withResolvers<Turn>()]
        await using _single = cluster.singleton(`${name}-single`, single.resolve)
        await using _yearly = cluster.cron(`${name}-yearly`, '0 0 1 1 *', run.resolve)
        await cluster.duties.run(`${name}-yearly`)
        t.equal((await single.promise).node, (await run.promise).node)

        const queue = createQueue<number>(cluster, name)
        await using _worker = queue.work(({ data }) => 2 * data)
        t.equal(await (await queue.add(21)).result(), 42)
        const backlog = createQueue(cluster, `${name}-backlog`)
        const held = await backlog.addMany([1, 2, 3, 4].map((data) => ({ data })))
        const activeAtStart = Promise.withResolvers<number>()
        await using _prefetching = backlog.work(async () => activeAtStart.resolve((await backlog.status()).counts.active), {
          prefetch: 2,
        })
        t.equal(await activeAtStart.promise, 3, 'a worker prefetches')
        await Promise.all(held.map((job) => job.result()))
        const store = sessionStore(cluster)
        await promisify(store.set.bind(store))(name, { cookie: { originalMaxAge: null }, user: name } as never)
        t.has(await promisify(store.get.bind(store))(name), { user: name })
      })
    }

    await t.test('synchronous properties and methods return their values at once', async (t) => {
      t.same([peer.name, peer.role, peer.leading, peer.ready(), peer.live()], ['one', 'manager', true, true, true])
      const node = await peer.nodes.get('one')
      t.has(node, { id: peer.id, address: peer.address, labels: { zone: 'a' } })
      t.ok(peer.status().appliedIndex > 900 && Object.keys(peer.metrics()).length > 10 && lines.length > 0)
      t.match(peer.dashboard?.link({ operate: true }), `${peer.dashboard?.url}#key=`)
      t.equal((await fetch(`http://${peer.monitoring?.address}/livez`)).status, 200)
      t.throws(() => peer.announce('api', { http: '0.0.0.0:1' }), { code: 'ERR_SKEIN_INVALID_OPTION' })
      t.ok((await buffer(peer.backup({ passphrase: 'a long passphrase' }))).length > 1_000)
    })

    await t.test('the app reaches announced servers and tasks', async (t) => {
      const get = async (host: string) =>
        (await fetch(`http://${host}/`, { dispatcher: peer.endpoints.dispatcher() } as object)).text()
      const server = createServer((_, response) => response.end('app')).listen(0, '127.0.0.1')
      t.teardown(() => server.close())
      await once(server, 'listening')
      t.equal(peer.endpoints.pick('api'), undefined)
      const replaced = peer.announce('api', { http: '127.0.0.1:1' })
      const announced = peer.announce('api', { http: `127.0.0.1:${(server.address() as AddressInfo).port}` })
      replaced[Symbol.dispose]()
      t.equal(peer.endpoints.pick('api')?.node, peer.id)
      t.equal(await get('api'), 'app')
      const seen: boolean[] = []
      for await (const [change] of peer.endpoints.watch({ service: 'api' })) {
        if (seen.push(change?.next !== undefined) === 2) break
        announced[Symbol.dispose]()
      }
      t.same([seen, peer.endpoints.list()], [[true, false], []])
      const command = [
        process.execPath,
        '-e',
        "require('http').createServer((_, r) => r.end('task')).listen(process.env.PORT, '127.0.0.1')",
      ]
      await peer.services.create({ name: 'web', task: { driver: 'process', command }, ports: [{ name: 'http' }] })
      await eventually('the task is ready', async () => peer.endpoints.pick('web'))
      t.equal(await eventually('the task answers', () => get('web')), 'task')
      t.equal(await get(`127.0.0.1:${(await peer.endpoints.address('web')).port}`), 'task')
      await peer.services.remove('web')
    })

    await t.test('events arrive, and a peer leaves', async (t) => {
      const heard = {
        member: Promise.withResolvers<object>(),
        role: Promise.withResolvers<object>(),
        leader: Promise.withResolvers<object>(),
        stall: Promise.withResolvers<object>(),
      }
      peer.on('member', heard.member.resolve).on('stall', heard.stall.resolve)
      block(350)
      t.match(await heard.stall.promise, { blockedMs: Number })
      const other = await start(t, { thread, dir: freshDir(t), join: () => peer.invite('worker') })
      t.has(await heard.member.promise, { node: other.id, name: other.name })
      other.on('role', heard.role.resolve).on('leader', (event) => event.leader && heard.leader.resolve(event))
      await peer.nodes.promote(other.id)
      t.same([await heard.role.promise, other.role], [{ role: 'manager', was: 'worker' }, 'manager'])
      t.match(await heard.leader.promise, { name: peer.name, term: Number })
      await eventually('the peer has left', () => other.leave().then(() => true))
      t.same([await other.ended, (await peer.nodes.list()).items.length], [undefined, 1])
    })

    await t.test('a stop ends work and streams, and frees the directory', async (t) => {
      const turn = Promise.withResolvers<Turn>()
      peer.onLeader(turn.resolve)
      const { signal } = await turn.promise
      const watched = (async () => {
        for await (const _ of peer.watch());
      })()
      await t.rejects(peer.stop({ drain: true, tasks: 'keep' }), { code: 'ERR_SKEIN_INVALID_OPTION' })
      await client.stop()
      // These reuse the file descriptor numbers of the task's pipes, which the stopping peer must not close again.
      const files = Array.from({ length: 64 }, () => openSync(drivers, 'r'))
      stopping.abort()
      t.equal(peer.ready(), false)
      t.same(
        [await peer.ended, await watched, signal.aborted, peer.live(), peer.leading],
        [undefined, undefined, true, false, false],
      )
      t.doesNotThrow(() => files.map((fd) => closeSync(fd)), "the app's files stay open")
      t.equal(peer.status().role, 'manager')
      for (const each of [peer, client]) await t.rejects(each.kv.get('peer'), { code: 'ERR_SKEIN_STOPPED' })
      const own = new Error('the vault is closed')
      t.equal(await createPeer({ ...options, passphrase: () => Promise.reject(own) }).catch((error: unknown) => error), own)
    })
  })
}

t.test('both modes have the same members', async (t) => t.strictSame(members[1], members[0]))
