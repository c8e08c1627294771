/**
 * Tests `LinkPool`, which holds one link (an authenticated connection) to each peer. `dial` connects once, while `keep`
 * reconnects until the peer is released or forgotten. The event `missed` reports a failed attempt, and `evidence` classifies how
 * a connection failed or ended. A newcomer is a joining peer that has no certificate yet.
 *
 * `Pools` creates pools over WebSockets or in memory, `makeHost` supplies a pool's identity and handlers, and `eventOf` waits for
 * a pool's next event of a type.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import * as fc from 'fast-check'
import t from 'tap'
import { WebSocket } from 'ws'
import { SkeinError } from '../../../../lib/base/errors.js'
import { systemClock } from '../../../../lib/base/system.js'
import { releaseLevel } from '../../../../lib/base/version.js'
import { channels } from '../../../../lib/base/wire/channels.js'
import { framesOf } from '../../../../lib/base/wire/frame.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { type Link, LinkPool, MemoryNetwork, type RpcContext, WsTransport } from '../../../../lib/overlay/transport/index.js'
import { Credentials, type Identity } from '../../../../lib/protocol/security/index.js'
import {
  authority,
  cluster,
  eventOf,
  failure,
  makeHost,
  networks,
  Pools,
  random,
  stranger,
  type TestHostOptions,
  until,
} from '../../../unit/overlay/transport/support.js'

/** The order of node ids matters: when two peers dial each other, both keep the link that the smaller id dialled. */
const smaller = '000000000aaa'
const larger = 'zzzzzzzzzzzz'
const hourMs = 3_600_000
const dayMs = 24 * hourMs

/** A manager's credentials, with a certificate that was issued `agoMs` ago. */
const issuedAgo = (agoMs: number): Credentials => authority.credentials('manager', larger, { issuedMs: Date.now() - agoMs })

/** A certificate of another cluster, from a client that knows our server name, for example from a join token. */
function disguised(): Credentials {
  const { own } = stranger.credentials('manager', larger).state
  return new Credentials({ own, trust: authority.trust }, () => Date.now())
}

const fastRedial = { redial: { firstMs: 5, maxMs: 20 } }

for (const network of networks()) {
  t.test(network.name, async (t) => {
    t.test('both ends identify a link by node id, and both emit down when it closes', async (t) => {
      const pools = new Pools(t, network)
      const [serverHost, clientHost] = [makeHost(), makeHost({ role: 'worker' })]
      const server = await pools.listen('server', serverHost)
      const client = pools.client('client', clientHost)
      const up = eventOf(server, 'up')
      const link = await client.dial(server.address)
      t.match(await up, { node: clientHost.node, identity: { role: 'worker', cluster } })
      t.match(link.identity, { node: serverHost.node, role: 'manager', cluster, key: /^[0-9a-f]{64}$/ })
      t.equal(client.link(serverHost.node), link)
      const downs = Promise.all([eventOf(server, 'down'), eventOf(client, 'down')])
      link.close('enough')
      const [atServer, atClient] = await downs
      t.match(atServer, { node: clientHost.node, evidence: 'closed', reason: 'enough' })
      t.match(atClient, { node: serverHost.node, evidence: 'closed' })
      t.equal(client.link(serverHost.node), undefined)
      t.equal((await link.ended).evidence, 'closed')
    })

    const rejections: readonly (readonly [title: string, dialler: TestHostOptions, code: string, admit?: SkeinError])[] = [
      ['a certificate that expired', { credentials: issuedAgo(91 * dayMs) }, 'ERR_SKEIN_BAD_CERTIFICATE'],
      ['a certificate not yet valid', { credentials: issuedAgo(-25 * hourMs) }, 'ERR_SKEIN_BAD_CERTIFICATE'],
      ['another cluster that knows our name', { credentials: disguised() }, 'ERR_SKEIN_OTHER_CLUSTER'],
      ['a removed node', {}, 'ERR_SKEIN_REMOVED', new SkeinError('ERR_SKEIN_REMOVED', 'removed', { node: 'x' })],
    ]
    for (const [title, overrides, code, admit] of rejections) {
      t.test(`${title} is ${code} at both ends`, async (t) => {
        const pools = new Pools(t, network)
        const server = await pools.listen('server', makeHost({ admit: () => admit }))
        const refused = eventOf(server, 'refused')
        const error = await failure(pools.client('client', makeHost(overrides)).dial(server.address))
        t.match(error, { code })
        t.match(await refused, { error: { code } })
        t.equal(server.counters.refused, 1)
      })
    }

    t.test('a newer wire version is ERR_SKEIN_WIRE_VERSION at both ends', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen('server', makeHost())
      const refused = eventOf(server, 'refused')
      const client = pools.client('client', makeHost(), { versions: { min: 99, max: 99 } })
      t.match(await failure(client.dial(server.address)), {
        code: 'ERR_SKEIN_WIRE_VERSION',
        detail: { ours: 99, theirs: releaseLevel },
      })
      t.match(await refused, { error: { code: 'ERR_SKEIN_WIRE_VERSION', detail: { ours: releaseLevel, theirs: 99 } } })
    })

    t.test('nobody at the address is ERR_SKEIN_UNREACHABLE; a taken port is ERR_SKEIN_PORT_IN_USE', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen('server', makeHost())
      t.match(await failure(pools.listen('server', makeHost(), { listen: server.address })), { code: 'ERR_SKEIN_PORT_IN_USE' })
      await server.stop()
      t.match(await failure(pools.client('client', makeHost()).dial(server.address)), {
        code: 'ERR_SKEIN_UNREACHABLE',
        detail: { address: server.address },
      })
    })

    t.test('dialling oneself is refused', async (t) => {
      const server = await new Pools(t, network).listen('server', makeHost())
      t.match(await failure(server.dial(server.address)), { code: 'ERR_SKEIN_PRECONDITION', message: /itself/ })
    })

    t.test('several clients without node ids can connect and make calls', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen(
        'server',
        makeHost({ handlers: { 'control.who': async (_params, { identity }) => identity.role } }),
      )
      for (let index = 0; index < 3; index++) {
        const link = await pools.client(`client${index}`, makeHost({ role: 'operator' })).dial(server.address)
        t.equal(await link.call('control.who', null), 'operator')
      }
    })

    t.test('a raft frame arrives with its sender, in order, also a large one', async (t) => {
      const pools = new Pools(t, network)
      const serverHost = makeHost()
      const clientHost = makeHost()
      const server = await pools.listen('server', serverHost)
      const client = pools.client('client', clientHost)
      await client.dial(server.address)
      for (const size of [1, 300_000, 2]) t.ok(client.sendRaft(serverHost.node, new Uint8Array(size)))
      await until(() => serverHost.frames.length === 3)
      t.strictSame(
        serverHost.frames.map(({ from, frame }) => [from, frame.length]),
        [1, 300_000, 2].map((size) => [clientHost.node, size]),
      )
      t.notOk(client.sendRaft('nobodynobody', Uint8Array.of(1)))
      t.notOk(
        client.sendRaft(serverHost.node, new Uint8Array(channels.raft.maxBytes + 1)),
        'a frame over the size limit is dropped',
      )
      t.equal(client.counters.dropped, 1)
    })

    t.test('a kept peer is linked again after it restarted, and calls wait for it', async (t) => {
      const pools = new Pools(t, network)
      const handlers = { 'control.ping': async () => 'pong' }
      const first = await pools.listen('server', makeHost({ node: larger, handlers }))
      const client = pools.client('client', makeHost({ node: smaller }), fastRedial)
      client.keep(larger, first.address)
      t.equal(await client.call(larger, 'control.ping', null), 'pong')
      const missed = eventOf(client, 'missed')
      const down = eventOf(client, 'down')
      await first.stop()
      t.match(await down, { node: larger, evidence: 'closed', reason: 'stopped' })
      t.match(await missed, { node: larger, evidence: 'refused', error: { code: 'ERR_SKEIN_UNREACHABLE' } })
      const call = client.call(larger, 'control.ping', null)
      await pools.listen('server', makeHost({ node: larger, handlers }), { listen: first.address })
      t.equal(await call, 'pong')
    })

    t.test('a kept peer that moved is dialled at its new address', async (t) => {
      const pools = new Pools(t, network)
      const gone = await pools.listen('server', makeHost())
      await gone.stop()
      const client = pools.client('client', makeHost(), { redial: { firstMs: 1e6, maxMs: 1e6 } })
      const missed = eventOf(client, 'missed')
      client.keep(larger, gone.address)
      await missed
      const server = await pools.listen('server', makeHost({ node: larger }))
      const up = eventOf(client, 'up')
      client.keep(larger, server.address)
      t.equal((await up).node, larger)
    })

    t.test('a different node at a kept peer’s address is not mistaken for that peer', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen('server', makeHost({ node: larger }))
      const client = pools.client('client', makeHost(), fastRedial)
      const missed = eventOf(client, 'missed')
      client.keep('somebodyelse', server.address)
      t.match(await missed, { node: 'somebodyelse', error: { code: 'ERR_SKEIN_UNREACHABLE', message: /zzzzzzzzzzzz/ } })
      t.equal(client.link('somebodyelse'), undefined)
    })

    t.test('a peer at another node’s old address keeps its links, even to peers that dial that node', async (t) => {
      for (const [us, them] of [
        [smaller, larger],
        [larger, smaller],
      ] as const) {
        const pools = new Pools(t, network)
        const manager = await pools.listen(`manager-${us}`, makeHost({ node: us }), fastRedial)
        const worker = await pools.listen(`worker-${us}`, makeHost({ node: them }), fastRedial)
        const downs: string[] = []
        for (const pool of [manager, worker]) pool.observe((event) => event.type === 'down' && downs.push(event.reason))
        const up = eventOf(manager, 'up')
        worker.keep(us, manager.address)
        await up
        const link = manager.link(them)
        let missed = 0
        manager.observe((event) => event.type === 'missed' && missed++)
        manager.keep('whodiedthere', worker.address)
        await until(() => missed >= 3)
        t.equal(manager.link(them), link)
        t.same(downs, [])
      }
    })

    t.test('a forgotten peer is unlinked, not dialled again, and calls to it fail at once', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen('server', makeHost({ node: larger }))
      const client = pools.client('client', makeHost(), fastRedial)
      const up = eventOf(client, 'up')
      client.keep(larger, server.address)
      await up
      const down = eventOf(client, 'down')
      client.forget(larger)
      t.match(await down, { reason: 'forgotten' })
      t.match(await failure(client.call(larger, 'control.ping', null)), { code: 'ERR_SKEIN_UNREACHABLE' })
    })

    t.test('a link with two users stays until both release it and the other end stops using it', async (t) => {
      const pools = new Pools(t, network)
      const held = Promise.withResolvers<void>()
      const server = await pools.listen('server', makeHost({ node: larger }))
      const handlers = { 'control.wait': () => held.promise, 'control.news': () => new Promise(() => undefined) }
      const clientHost = makeHost({ handlers })
      const client = pools.client('client', clientHost, { ...fastRedial, unusedMs: 20, lastingCalls: new Set(['control.news']) })
      const up = Promise.all([eventOf(client, 'up'), eventOf(server, 'up')])
      // The third argument names the component that wants the link.
      client.keep(larger, server.address, 'session')
      client.keep(larger, server.address, 'swim')
      await up
      client.release(larger, 'session')
      client.release(larger, 'session')
      const lasting = server.call(clientHost.node, 'control.news', null).catch(() => undefined)
      const response = server.call(clientHost.node, 'control.wait', null)
      const down = eventOf(client, 'down')
      client.release(larger, 'swim')
      await setTimeout(100)
      t.ok(client.link(larger), 'the other end has a call on it')
      held.resolve()
      await response
      t.match(await down, { reason: 'not in use' }, 'a lasting stream does not count as use of the link')
      await lasting
    })

    t.test('verifyClients closes the link of a client whose certificate expired, and leaves a node’s link open', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen('server', makeHost())
      const certificate = authority.credentials('operator', 'operator0001', { issuedMs: Date.now() - 90 * dayMs + 1_500 })
      const client = await pools.client('client', makeHost({ role: 'operator', credentials: certificate })).dial(server.address)
      const peerHost = makeHost({ role: 'worker', credentials: authority.credentials('worker', smaller), node: smaller })
      const up = eventOf(server, 'up')
      await pools.client('peer', peerHost).dial(server.address)
      await up
      server.verifyClients()
      await setTimeout(50)
      t.ok(client.isUp)
      await setTimeout(2_000)
      server.verifyClients()
      t.match(await client.ended, { reason: /counts no more/ })
      t.ok(server.link(smaller)?.isUp)
    })

    t.test('a call that waits for a link ends with its deadline, its signal, or the pool', async (t) => {
      const pools = new Pools(t, network)
      const gone = await pools.listen('server', makeHost())
      await gone.stop()
      const client = pools.client('client', makeHost(), fastRedial)
      client.keep(larger, gone.address)
      t.match(await failure(client.call(larger, 'control.ping', null, { deadlineMs: 10 })), { code: 'ERR_SKEIN_UNREACHABLE' })
      const abort = new AbortController()
      const aborted = failure(client.call(larger, 'control.ping', null, { signal: abort.signal }))
      const stopped = failure(client.call(larger, 'control.ping', null))
      abort.abort()
      t.match(await aborted, { code: 'ERR_SKEIN_ABORTED' })
      await client.stop()
      t.match(await stopped, { code: 'ERR_SKEIN_STOPPED' })
      t.match(await failure(client.call(larger, 'control.ping', null)), { code: 'ERR_SKEIN_STOPPED' })
      t.match(await failure(client.dial(gone.address)), { code: 'ERR_SKEIN_STOPPED' })
    })

    t.test('two peers that dial each other keep the same one of two links, without a down, and calls go on', async (t) => {
      for (let round = 0; round < 10; round++) {
        const pools = new Pools(t, network)
        const echo = { 'control.echo': async (params: unknown) => params }
        const a = await pools.listen(`a${round}`, makeHost({ node: smaller, handlers: echo }), fastRedial)
        const b = await pools.listen(`b${round}`, makeHost({ node: larger, handlers: echo }), fastRedial)
        const downs: string[] = []
        for (const pool of [a, b]) pool.observe((event) => event.type === 'down' && downs.push(event.node))
        a.keep(larger, b.address)
        b.keep(smaller, a.address)
        t.equal(await a.call(larger, 'control.echo', 1), 1)
        t.equal(await b.call(smaller, 'control.echo', 2), 2)
        await until(() => a.link(larger)?.side !== b.link(smaller)?.side)
        t.strictSame(downs, [])
        await pools.stop()
      }
    })

    t.test('a link older than the dial timeout is replaced by a new link from either side', async (t) => {
      let aheadMs = 0
      const clock = { ...systemClock, now: () => systemClock.now() + aheadMs }
      const options = { clock, keepAliveMs: 1e6, silentAfterMs: 1e7 }
      const pools = new Pools(t, network)
      const a = await pools.listen('a', makeHost({ node: smaller }), options)
      const b = await pools.listen('b', makeHost({ node: larger }), options)
      const first = await a.dial(b.address)
      await until(() => b.link(smaller) !== undefined)
      t.not((await b.dial(a.address)).side, 'dialler', 'at the same time: both keep what the smaller id dialled')
      t.equal(a.link(larger), first)
      aheadMs = 11_000
      const second = await b.dial(a.address)
      t.equal(second.side, 'dialler')
      t.equal(b.link(smaller), second)
      await until(() => a.link(larger) !== first)
    })

    t.test('a second process with the same node id is refused while the first one answers', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen('server', makeHost({ handlers: { 'control.ping': async () => 'pong' } }))
      const events: string[] = []
      server.observe(({ type }) => events.push(type))
      const older = await pools.client('one', makeHost({ node: larger })).dial(server.address)
      const duplicate = pools.client('two', makeHost({ node: larger }))
      await t.rejects(duplicate.dial(server.address), { code: 'ERR_SKEIN_BUSY' }, 'the server first probes the existing link')
      t.equal(await older.call('control.ping', null), 'pong')
      await t.rejects(duplicate.dial(server.address), {
        code: 'ERR_SKEIN_ALREADY_EXISTS',
        detail: { kind: 'node', name: larger },
      })
      t.equal(await older.call('control.ping', null), 'pong', 'and is not disturbed')
      t.strictSame(events, ['up', 'refused', 'refused'])
    })

    t.test('a worker’s key is not enough to take a manager’s place, nor to send raft frames', async (t) => {
      const pools = new Pools(t, network)
      const serverHost = makeHost()
      const server = await pools.listen('server', serverHost)
      const up = eventOf(server, 'up')
      const manager = await pools.client('one', makeHost({ node: larger })).dial(server.address)
      await up
      const impostor = pools.client('two', makeHost({ node: larger, role: 'worker' }))
      t.match(await failure(impostor.dial(server.address)), { code: 'ERR_SKEIN_FORBIDDEN', message: /linked as manager/ })
      t.ok(manager.isUp)
      const worker = await pools.client('three', makeHost({ role: 'worker' })).dial(server.address)
      worker.sendRaft(Uint8Array.of(1))
      t.match(await worker.ended, { evidence: 'closed', reason: /sends no raft frames/ })
      t.equal(serverHost.frames.length, 0)
      t.equal(server.counters.malformed, 1)
    })

    t.test('a manager’s link at once replaces the links opened with its former worker key', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen('server', makeHost())
      const up = eventOf(server, 'up')
      const thief = pools.client('one', makeHost({ node: larger, role: 'worker' }))
      // A bulk link is an extra connection for large transfers, next to the main link.
      const [link, bulkLink] = [await thief.dial(server.address), await thief.dial(server.address, { purpose: 'bulk' })]
      await up
      await pools.client('two', makeHost({ node: larger })).dial(server.address)
      await Promise.all([link.ended, bulkLink.ended])
      t.equal(server.link(larger)?.identity.role, 'manager')
    })

    t.test('a demoted node renews while its manager link is up, and displaces no link', async (t) => {
      const pools = new Pools(t, network)
      const requests: string[] = []
      const serverHost = makeHost({
        handlers: { 'join.renew': async (_: unknown, { identity }: RpcContext) => void requests.push(identity.role) },
      })
      const server = await pools.listen('server', serverHost)
      const up = eventOf(server, 'up')
      const pool = pools.client('one', makeHost({ node: larger }))
      await pool.dial(server.address)
      await up
      // The server now knows that this node is no longer a manager, although its certificate still says so.
      serverHost.credentials.demoted = new Set([larger])
      const again = await pool.dial(server.address, { purpose: 'bulk' })
      // The node does not know yet that it was demoted.
      again.sendRaft(Uint8Array.of(1))
      again.send('swim', Uint8Array.of(1))
      await again.call('join.renew', null)
      t.strictSame([requests, serverHost.frames.length, server.counters.malformed], [['demoted'], 0, 0])
      t.equal(server.link(larger)?.identity.role, 'manager')
    })

    t.test('a dialled peer that must renew its certificate is linked after renewing', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen('server', makeHost({ node: larger }))
      const clientHost = makeHost({ role: 'worker' })
      clientHost.credentials.demoted = new Set([larger])
      const client = pools.client('client', clientHost, { ...fastRedial, unusedMs: 50 })
      const atServer = eventOf(server, 'up')
      client.keep(larger, server.address)
      await atServer
      t.equal(client.link(larger), undefined, 'the server accepts the link, but the client does not use a link to a demoted peer')
      const up = eventOf(client, 'up')
      clientHost.credentials.demoted = new Set()
      t.match(await up, { node: larger, identity: { role: 'manager' } })
    })

    t.test('links over the limit are refused with ERR_SKEIN_BUSY, except those of operators', async (t) => {
      const pools = new Pools(t, network)
      const serverHost = makeHost({ handlers: { 'session.beat': async () => 'heard' } })
      const server = await pools.listen('server', serverHost, { linksMax: 2 })
      const [first, second, third] = ['first', 'second', 'third'].map((name) => pools.client(name, makeHost({ role: 'worker' })))
      const links = [await first?.dial(server.address), await second?.dial(server.address)]
      for (const link of links) await link?.call('session.beat', null)
      const dialThird = async (): Promise<Link | undefined> => await third?.dial(server.address)
      t.match(await failure(dialThird()), { code: 'ERR_SKEIN_BUSY', detail: { limit: 'links' } })
      for (const role of ['manager', 'newcomer', 'operator'] as const)
        links.push(await pools.client(role, makeHost({ role })).dial(server.address))
      for (const link of links.splice(1)) {
        link?.close('making room')
        await link?.ended
      }
      let again: Link | undefined
      while (again === undefined) again = await dialThird().catch(() => undefined) // the server has yet to notice
      t.ok(again.isUp)
    })

    t.test('one worker cannot use up the link limit', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen('server', makeHost(), { linksMax: 16 })
      const worker = pools.client('worker', makeHost({ role: 'worker' }))
      for (let each = 0; each < 2; each++) await worker.dial(server.address, { purpose: 'bulk' })
      t.match(await failure(worker.dial(server.address, { purpose: 'bulk' })), { code: 'ERR_SKEIN_BUSY' })
      await pools.client('manager', makeHost()).dial(server.address)
    })

    t.test('the oldest newcomer’s link is closed to admit the next, and members’ links are unaffected', async (t) => {
      const pools = new Pools(t, network)
      const serverHost = makeHost({ handlers: { 'join.join': async () => 'welcome' } })
      const server = await pools.listen('server', serverHost, { newcomersMax: 3, linksMax: 5 })
      const member = await pools.client('member', makeHost()).dial(server.address)
      const stranger = pools.client('stranger', makeHost({ role: 'newcomer' }))
      const idle: Link[] = []
      for (let each = 0; each < 8; each++) {
        idle.push(await stranger.dial(server.address))
        await idle.at(-4)?.ended
      }
      t.same(
        idle.map(({ isUp }) => isUp),
        [false, false, false, false, false, true, true, true],
      )
      const late = await pools.client('late', makeHost({ role: 'newcomer' })).dial(server.address)
      t.equal(await late.call('join.join', null), 'welcome')
      t.ok(member.isUp)
    })

    t.test('an observer that throws ends the pool with its error', async (t) => {
      const pools = new Pools(t, network)
      const server = await pools.listen('server', makeHost())
      server.observe(() => {
        throw new Error('observer')
      })
      await pools.client('client', makeHost()).dial(server.address)
      t.match(await server.ended, { message: 'observer' })
    })
  })
}

t.test('memory: the keep-alive detects a partition and reports it as silent, not as a crash', async (t) => {
  const board = new MemoryNetwork(systemClock)
  const options = { clock: systemClock, random, keepAliveMs: 5, silentAfterMs: 20, ...fastRedial }
  const server = await LinkPool.listen(makeHost({ node: larger }), { ...options, transport: board.host('b'), listen: 'b:0' })
  const client = LinkPool.client(makeHost({ node: smaller }), { ...options, transport: board.host('a') })
  const up = eventOf(client, 'up')
  client.keep(larger, server.address)
  await up
  const down = eventOf(client, 'down')
  board.cut('a', 'b')
  t.match(await down, { node: larger, evidence: 'silent' })
  const upAgain = eventOf(client, 'up')
  board.heal('a', 'b')
  await upAgain
  await Promise.all([client.stop(), server.stop()])
})

t.test('memory: a server whose clock jumps does not mistake a dead process for a responsive one', async (t) => {
  const board = new MemoryNetwork(systemClock)
  const clock = new ManualClock()
  const server = await LinkPool.listen(makeHost(), { clock, random, transport: board.host('b'), listen: 'b:0' })
  const from = (host: string) =>
    LinkPool.client(makeHost({ node: larger }), { clock: systemClock, random, transport: board.host(host) })
  const [before, after] = [from('a'), from('c')]
  const up = eventOf(server, 'up')
  await before.dial(server.address)
  await up
  board.cut('a', 'b') // the process dies unnoticed
  t.match(await failure(after.dial(server.address)), { code: 'ERR_SKEIN_BUSY' })
  clock.stall(10_000)
  await after.dial(server.address)
  await Promise.all([before.stop(), after.stop(), server.stop()])
})

t.test('memory: a node whose role changes during a handshake is relinked in its new role', async (t) => {
  const board = new MemoryNetwork(systemClock)
  const options = { clock: systemClock, random, ...fastRedial }
  const host = makeHost({ node: smaller, role: 'worker' })
  const client = LinkPool.client(host, { ...options, transport: board.host('a') })
  const promote = ({ role }: Identity): undefined => {
    if (role !== 'worker') return
    host.credentials.replace(authority.credentials('manager', smaller).state)
    client.renewLinks('new certificate')
  }
  const listening = { ...options, transport: board.host('b'), listen: 'b:0' }
  const server = await LinkPool.listen(makeHost({ node: larger, admit: promote }), listening)
  const asManager = eventOf(server, 'up', ({ identity }) => identity.role === 'manager')
  client.keep(larger, server.address)
  t.equal((await asManager).node, smaller)
  await Promise.all([client.stop(), server.stop()])
})

t.test('memory: a congested link drops raft frames and counts them', async (t) => {
  const board = new MemoryNetwork(systemClock)
  const options = { clock: systemClock, random }
  const serverHost = makeHost({ node: larger })
  const server = await LinkPool.listen(serverHost, { ...options, transport: board.host('b'), listen: 'b:0' })
  const client = LinkPool.client(makeHost({ node: smaller }), { ...options, transport: board.host('a') })
  await client.dial(server.address)
  board.cut('a', 'b')
  const sent = Array.from({ length: 12 }, () => client.sendRaft(larger, new Uint8Array(1024 * 1024)))
  t.strictSame(sent, [...Array<boolean>(8).fill(true), ...Array<boolean>(4).fill(false)])
  t.equal(client.counters.dropped, 4)
  board.heal('a', 'b')
  await until(() => serverHost.frames.length === 8)
  t.ok(client.sendRaft(larger, Uint8Array.of(1)))
  await Promise.all([client.stop(), server.stop()])
})

t.test('ws: kill -9 of a peer is `reset`, then `refused`; SIGSTOP is `silent`', async (t) => {
  const peer = spawn(process.execPath, [fileURLToPath(new URL('./peer-process.js', import.meta.url))], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, SKEIN_TEST_NODE: larger, SKEIN_TEST_KEY: authority.keyString('manager', larger) },
  })
  t.teardown(() => peer.kill('SIGKILL'))
  const address = String((await once(peer.stdout, 'data'))[0]).trim()
  const options = { clock: systemClock, random, keepAliveMs: 50, silentAfterMs: 500, ...fastRedial }
  const client = LinkPool.client(makeHost({ node: smaller }), options)
  t.teardown(() => client.stop())
  let up = eventOf(client, 'up')
  client.keep(larger, address)
  await up
  const silent = eventOf(client, 'down')
  peer.kill('SIGSTOP')
  t.match(await silent, { evidence: 'silent' })
  up = eventOf(client, 'up')
  peer.kill('SIGCONT')
  await up
  const dead = eventOf(client, 'down')
  const refused = eventOf(client, 'missed', ({ evidence }) => evidence === 'refused')
  peer.kill('SIGKILL')
  t.match(await dead, { evidence: 'reset' })
  await refused
})

t.test('ws: connections that never finish the handshake are ended by the timeout, and bounded in number', async (t) => {
  const pools = new Pools(t, {
    name: 'ws',
    transport: () => new WsTransport({ clock: systemClock }),
    listen: () => '127.0.0.1:0',
  })
  const clock = new ManualClock()
  const server = await pools.listen('server', makeHost(), { clock, handshakesMax: 3, handshakeTimeoutMs: 1000 })
  const idle = Array.from({ length: 3 }, () => rawSocket(server.address))
  const ends = idle.map((socket) => once(socket, 'close'))
  await Promise.all(idle.map((socket) => once(socket, 'message')))
  const fourth = rawSocket(server.address)
  await once(fourth, 'close')
  // `crowdedOut` counts the connections that were closed because too many handshakes were pending.
  t.equal(server.counters.crowdedOut, 1)
  clock.advance(1000)
  await Promise.all(ends)
  t.equal(server.counters.refused, 3)
  const link = await pools.client('client', makeHost()).dial(server.address)
  t.ok(link.isUp)
})

t.test('ws: garbage before or after the hello closes only that connection, and is counted', async (t) => {
  const pools = new Pools(t, {
    name: 'ws',
    transport: () => new WsTransport({ clock: systemClock }),
    listen: () => '127.0.0.1:0',
  })
  const serverHost = makeHost({ handlers: { 'control.ping': async () => 'pong' } })
  const server = await pools.listen('server', serverHost)
  const link = await pools.client('good', makeHost()).dial(server.address)
  const sentByStrangers = await fc.sample(fc.uint8Array({ maxLength: 300 }), { numRuns: 60 })
  for (const bytes of sentByStrangers) {
    const socket = rawSocket(server.address)
    await once(socket, 'open')
    socket.send(bytes)
    await once(socket, 'close')
  }
  t.equal(server.counters.refused, 60)
  const hello = Buffer.from([...Buffer.from('skein'), 1, 1])
  for (const bytes of await fc.sample(fc.uint8Array({ maxLength: 300 }), { numRuns: 60 })) {
    const socket = rawSocket(server.address)
    await once(socket, 'open')
    socket.send(framesOf(0, channels.control, hello)[0] as Uint8Array)
    socket.send(framesOf(1, channels.control, bytes)[0] as Uint8Array)
    await once(socket, 'close')
  }
  t.equal(server.counters.refused, 120)
  t.equal(await link.call('control.ping', null), 'pong')
})

t.test('ws: mutated frames after the handshake end the link or do nothing; the peer comes back', async (t) => {
  const pools = new Pools(t, {
    name: 'ws',
    transport: () => new WsTransport({ clock: systemClock }),
    listen: () => '127.0.0.1:0',
  })
  const serverHost = makeHost({ node: larger, handlers: { 'control.echo': async (params) => params } })
  const server = await pools.listen('server', serverHost)
  const spoil: { next: ((frame: Uint8Array) => Uint8Array) | undefined } = { next: undefined }
  const inner = new WsTransport({ clock: systemClock })
  const transport = {
    listen: inner.listen.bind(inner),
    dial: async (address: string, credentials: Credentials, signal: AbortSignal) => {
      const connection = await inner.dial(address, credentials, signal)
      const send = connection.send.bind(connection)
      connection.send = (frame) => {
        const change = spoil.next
        spoil.next = undefined
        send(change?.(frame) ?? frame)
      }
      return connection
    },
  }
  const client = pools.client('client', makeHost({ node: smaller }), { transport, ...fastRedial })
  client.keep(larger, server.address)
  t.equal(await client.call(larger, 'control.echo', 'up'), 'up')
  const changes = await fc.sample(fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 }), { numRuns: 100 })
  for (const change of changes) {
    spoil.next = (frame) => {
      const changed = Uint8Array.from(frame)
      for (const [at, byte] of change) changed[at % changed.length] = byte
      return changed
    }
    // The call may be answered, refused, lost or never understood; what counts is that the next one works.
    await failure(client.call(larger, 'control.echo', { some: ['value', 1] }, { deadlineMs: 30 }))
    spoil.next = undefined
    const echo = () => client.call(larger, 'control.echo', 'after')
    // The first call may still fail as the corrupted link closes.
    t.equal(await echo().catch(echo), 'after')
  }
  t.ok(server.counters.malformed > 20, `${server.counters.malformed} of 100 ended the link`)
})

t.test('ws: after stop nothing is left open', async (t) => {
  const before = openHandles()
  const server = await LinkPool.listen(makeHost({ node: larger }), { clock: systemClock, random, listen: '127.0.0.1:0' })
  const client = LinkPool.client(makeHost({ node: smaller }), { clock: systemClock, random, ...fastRedial })
  const up = Promise.all([eventOf(client, 'up'), eventOf(server, 'up')])
  client.keep(larger, server.address)
  await up
  client.keep('nobodynobody', '127.0.0.1:1')
  const dialling = failure(client.dial(server.address))
  const idle = connect(Number(server.address.split(':')[1]), '127.0.0.1')
  idle.on('error', () => undefined).resume()
  await once(idle, 'connect')
  await Promise.all([client.stop(), server.stop(), client.stop()])
  await dialling
  idle.destroy()
  await until(() => openHandles() <= before)
  t.equal(await client.ended, undefined)
})

/** A client that knows only the cluster's server name and the WebSocket protocol. */
function rawSocket(address: string): WebSocket {
  const options = { rejectUnauthorized: false, servername: authority.newcomer().serverName }
  return new WebSocket(`wss://${address}`, 'skein.v1', options)
}

t.test('a bulk link coexists with the main link, emits no events and closes independently', async (t) => {
  const [ws] = networks()
  const pools = new Pools(t, ws as ReturnType<typeof networks>[number])
  const handlers = { 'control.purpose': async (_: unknown, { link }: RpcContext) => (link as Link).purpose }
  const server = await pools.listen('server', makeHost({ node: larger, handlers }))
  const client = pools.client('client', makeHost({ node: smaller }))
  const up = eventOf(server, 'up')
  const main = await client.dial(server.address)
  await up
  const events: string[] = []
  server.observe(({ type }) => events.push(type))
  const bulk = await client.dial(server.address, { purpose: 'bulk' })
  t.not(bulk, main)
  t.equal(client.link(larger), main)
  t.equal(await bulk.call('control.purpose', null), 'bulk')
  t.equal(await main.call('control.purpose', null), 'all')
  bulk.close('sent')
  await bulk.ended
  t.equal(await main.call('control.purpose', null), 'all')
  t.strictSame(events, [])
})

t.test('a newcomer may call only join methods, and verifies the root certificate first', async (t) => {
  const [ws] = networks()
  const pools = new Pools(t, ws as ReturnType<typeof networks>[number])
  const server = await pools.listen('server', makeHost({ node: larger, handlers: { 'control.echo': async () => 1 } }))
  const newcomer = pools.client('client', makeHost({ role: 'newcomer' }))
  const link = await newcomer.dial(server.address)
  t.match(link.identity, { node: larger, role: 'manager', cluster })
  t.match(await failure(link.call('control.echo', null)), { code: 'ERR_SKEIN_FORBIDDEN', message: /join first/ })
  t.match(
    await failure(link.call('join.join', null)),
    { code: 'ERR_SKEIN_UNKNOWN_METHOD' },
    'a join method is permitted, although this server has no handler for it',
  )
  // A man in the middle, with the server name from the wire and a self-made certificate.
  const impostor = new Credentials({ own: stranger.credentials('manager', larger).state.own, trust: authority.trust }, Date.now)
  const trap = await pools.listen('trap', makeHost({ node: larger, credentials: impostor }))
  const result = await failure(newcomer.dial(trap.address))
  t.match(result, { code: 'ERR_SKEIN_BAD_CERTIFICATE', detail: { reason: 'unknown-root' } })
})

t.test('a dial timeout reports its duration in whole milliseconds', async (t) => {
  const transport = {
    dial: (_address: string, _credentials: unknown, signal: AbortSignal) =>
      new Promise<never>((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
  } as unknown as WsTransport
  const pool = LinkPool.client(makeHost(), { clock: systemClock, random, transport })
  t.match(await failure(pool.dial('far:1', { deadlineMs: 5.25 })), { message: 'far:1: no response within 5 ms' })
  await pool.stop()
})

t.test('a dial that stalls after TCP has connected names the MTU', async (t) => {
  const [clock, server] = [new ManualClock(), createServer().listen(0, '127.0.0.1')]
  await once(server, 'listening')
  const pool = LinkPool.client(makeHost(), { clock, random, transport: new WsTransport({ clock }) })
  const failed = failure(pool.dial(`127.0.0.1:${(server.address() as AddressInfo).port}`, { deadlineMs: 100 }))
  const [socket] = await once(server, 'connection')
  await once(socket, 'data')
  clock.advance(100)
  t.match(await failed, { code: 'ERR_SKEIN_UNREACHABLE', message: /TCP connected, but TLS stalled.*MTU/ })
  socket.destroy()
  await Promise.all([pool.stop(), once(server.close(), 'close')])
})

function openHandles(): number {
  return process.getActiveResourcesInfo().filter((kind) => /TCP|Timeout|Server|Socket/.test(kind)).length
}
