/**
 * Tests RPC over a link (an authenticated connection between two peers), on WebSockets and in memory. `call` gets one response,
 * `stream` receives a sequence of items, and `streamUp` uploads chunks. `makeHost` supplies one end's identity and handlers, and
 * `failure` resolves with the error that a promise rejects with.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { SkeinBug } from '../../../../lib/base/assert.js'
import { isSkeinError, messageOf, SkeinError } from '../../../../lib/base/errors.js'
import { windowBytes } from '../../../../lib/overlay/transport/flow.js'
import type { Link, LinkPool, RpcContext, RpcHandler } from '../../../../lib/overlay/transport/index.js'
import { decodeRpc, encodeRpc, headOfCall, type RpcMessage } from '../../../../lib/overlay/transport/rpc-messages.js'
import {
  eventOf,
  failure,
  makeHost,
  type Network,
  networks,
  Pools,
  type TestHostOptions,
  until,
} from '../../../unit/overlay/transport/support.js'

interface Ends {
  readonly server: LinkPool
  readonly client: LinkPool
  /** From the client to the server. */
  readonly link: Link
  readonly serverNode: string
  readonly clientNode: string
  readonly pools: Pools
}

async function connect(
  t: { teardown(action: () => Promise<void>): void },
  network: Network,
  handlers: Readonly<Record<string, RpcHandler>>,
  dialler: TestHostOptions = {},
): Promise<Ends> {
  const pools = new Pools(t, network)
  const serverHost = makeHost({ handlers })
  const clientHost = makeHost(dialler)
  const server = await pools.listen('server', serverHost)
  const client = pools.client('client', clientHost)
  const up = clientHost.node === '' ? Promise.resolve() : eventOf(server, 'up')
  const link = await client.dial(server.address)
  await up
  return { server, client, link, serverNode: serverHost.node, clientNode: clientHost.node, pools }
}

const untilAborted = (signal: AbortSignal): Promise<never> =>
  new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true }))

for (const network of networks()) {
  t.test(network.name, async (t) => {
    t.test('either end of a link can call the other with parameters and get a response', async (t) => {
      const echo: RpcHandler = async (params, { identity }) => ({ params, from: identity.role })
      const { server, client, serverNode, clientNode } = await connect(
        t,
        network,
        { 'control.echo': echo },
        { handlers: { 'control.echo': echo } },
      )
      const value = { text: 'é', list: [1, null], bytes: Uint8Array.of(1, 2), big: 2 ** 48 }
      t.strictSame(await client.call(serverNode, 'control.echo', value), { params: value, from: 'manager' })
      t.strictSame(await server.call(clientNode, 'control.echo', value), { params: value, from: 'manager' })
    })

    t.test('concurrent calls each get their own response', async (t) => {
      const { link } = await connect(t, network, { 'control.double': async (params) => (params as number) * 2 })
      const responses = await Promise.all(Array.from({ length: 500 }, (_, index) => link.call('control.double', index)))
      t.strictSame(
        responses,
        Array.from({ length: 500 }, (_, index) => index * 2),
      )
    })

    t.test('a response that spans many frames arrives intact', async (t) => {
      const { link } = await connect(t, network, { 'control.large': async (size) => new Uint8Array(size as number).fill(5) })
      const response = (await link.call('control.large', 5_000_000)) as Uint8Array
      t.ok(response.length === 5_000_000 && response.every((byte) => byte === 5))
    })

    t.test('an oversized response or request fails with ERR_SKEIN_TOO_LARGE, and the link stays up', async (t) => {
      const { link } = await connect(t, network, { 'control.large': async (size) => new Uint8Array(size as number) })
      t.match(await failure(link.call('control.large', 17 * 1024 * 1024)), { code: 'ERR_SKEIN_TOO_LARGE' })
      t.match(await failure(link.call('control.large', new Uint8Array(17 * 1024 * 1024))), { code: 'ERR_SKEIN_TOO_LARGE' })
      t.equal(((await link.call('control.large', 3)) as Uint8Array).length, 3)
    })

    t.test('pending calls are limited by size: a further large call is refused, and a small call is not', async (t) => {
      let underWay = 0
      const { link } = await connect(t, network, {
        'control.hold': async (_params, { signal }) => {
          underWay++
          return await untilAborted(signal)
        },
        'control.echo': async (params) => params,
      })
      const stop = new AbortController()
      const large = new Uint8Array(15 * 1024 * 1024)
      const held: Promise<unknown>[] = []
      for (let calls = 1; calls <= 4; calls++) {
        held.push(failure(link.call('control.hold', large, { signal: stop.signal })))
        await until(() => underWay === calls)
      }
      t.match(await failure(link.call('control.hold', large)), { code: 'ERR_SKEIN_BUSY', detail: { limit: 'bytes of calls' } })
      t.equal(await link.call('control.echo', 1), 1)
      stop.abort()
      await Promise.all(held)
      t.equal(
        ((await link.call('control.echo', large)) as Uint8Array).length,
        large.length,
        'finished calls no longer count against the limit',
      )
    })

    t.test('skein errors keep their code, message and detail, and other errors become ERR_SKEIN_REMOTE', async (t) => {
      const { link } = await connect(t, network, {
        'control.no': async () => {
          throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'ask another', { leader: 'n2', address: 'b:1' })
        },
        'control.odd': () => {
          throw new TypeError('thrown at once')
        },
      })
      const error = await failure(link.call('control.no', null))
      t.ok(error instanceof SkeinError)
      t.match(error, { code: 'ERR_SKEIN_NOT_LEADER', message: 'ask another', detail: { leader: 'n2', address: 'b:1' } })
      t.match(await failure(link.call('control.odd', null)), {
        code: 'ERR_SKEIN_REMOTE',
        message: 'thrown at once',
        detail: { method: 'control.odd' },
      })
    })

    t.test('an unknown method, a forbidden one and the wrong kind of call are told apart', async (t) => {
      const { link } = await connect(
        t,
        network,
        {
          'agent.one': async () => 1,
          'session.one': async () => 1,
          'session.many': async function* () {
            yield 1
          },
        },
        { role: 'worker' },
      )
      t.match(await failure(link.call('session.nothing', null)), {
        code: 'ERR_SKEIN_UNKNOWN_METHOD',
        detail: { method: 'session.nothing' },
      })
      t.match(await failure(link.call('agent.one', null)), {
        code: 'ERR_SKEIN_FORBIDDEN',
        detail: { role: 'worker', verb: 'agent.one' },
      })
      t.match(await failure(link.call('session.many', null)), { code: 'ERR_SKEIN_PRECONDITION' })
      t.match(await failure(collect(link.stream('session.one', null))), { code: 'ERR_SKEIN_PRECONDITION' })
      t.equal(await link.call('session.one', null), 1)
    })

    t.test('a method added after the link came up can be called', async (t) => {
      const pools = new Pools(t, network)
      const host = makeHost()
      const server = await pools.listen('server', host)
      const link = await pools.client('client', makeHost()).dial(server.address)
      host.handlers.set('control.late', async () => 'yes')
      t.equal(await link.call('control.late', null), 'yes')
    })

    t.test('an aborted call rejects at once and fires the signal of its handler', async (t) => {
      const begun = Promise.withResolvers<RpcContext>()
      const { link } = await connect(t, network, {
        'control.wait': (_params, context) => {
          begun.resolve(context)
          return untilAborted(context.signal)
        },
      })
      const abort = new AbortController()
      const call = failure(link.call('control.wait', null, { signal: abort.signal }))
      const { signal } = await begun.promise
      const fired = new Promise((resolve) => signal.addEventListener('abort', resolve))
      abort.abort(new Error('enough'))
      t.match(await call, { code: 'ERR_SKEIN_ABORTED', cause: { message: 'enough' } })
      await fired
      t.match(await failure(link.call('control.wait', null, { signal: abort.signal })), { code: 'ERR_SKEIN_ABORTED' })
    })

    t.test('a call that times out fails with ERR_SKEIN_TIMEOUT, and its handler’s signal aborts', async (t) => {
      const fired = Promise.withResolvers<number | undefined>()
      const { link } = await connect(t, network, {
        'control.wait': (_params, { signal, deadlineMs }) => {
          signal.addEventListener('abort', () => fired.resolve(deadlineMs))
          return untilAborted(signal)
        },
      })
      t.match(await failure(link.call('control.wait', null, { deadlineMs: 20 })), {
        code: 'ERR_SKEIN_TIMEOUT',
        detail: { what: 'control.wait', timeoutMs: 20 },
      })
      t.equal(await fired.promise, 20)
    })

    t.test('when the link goes down, calls reject with ERR_SKEIN_LINK_LOST and their handlers’ signals abort', async (t) => {
      const begun = Promise.withResolvers<AbortSignal>()
      const { link, client } = await connect(t, network, {
        'control.wait': (_params, { signal }) => {
          begun.resolve(signal)
          return untilAborted(signal)
        },
      })
      const call = failure(link.call('control.wait', null))
      const signal = await begun.promise
      const fired = new Promise((resolve) => signal.addEventListener('abort', resolve))
      await client.stop()
      t.match(await call, { code: 'ERR_SKEIN_LINK_LOST' })
      await fired
      t.match(signal.reason, { code: 'ERR_SKEIN_LINK_LOST' })
      t.match(await failure(link.call('control.wait', null)), { code: 'ERR_SKEIN_LINK_LOST' })
    })

    t.test('a stream arrives in order, to its end', async (t) => {
      const { link } = await connect(t, network, {
        'control.count': async function* (to) {
          for (let number = 0; number < (to as number); number++) yield number
        },
      })
      t.strictSame(
        await collect(link.stream('control.count', 1000)),
        Array.from({ length: 1000 }, (_, index) => index),
      )
      t.strictSame(await collect(link.stream('control.count', 0)), [])
    })

    t.test('a stream that fails delivers its earlier items before the error', async (t) => {
      const { link } = await connect(t, network, {
        'control.fail': async function* () {
          yield 1
          yield 2
          throw new SkeinError('ERR_SKEIN_SESSION_INVALID', 'gone', { node: 'n' })
        },
      })
      const seen: unknown[] = []
      const error = await failure(
        (async () => {
          for await (const item of link.stream('control.fail', null)) seen.push(item)
        })(),
      )
      t.strictSame(seen, [1, 2])
      t.match(error, { code: 'ERR_SKEIN_SESSION_INVALID' })
    })

    t.test('a reader that stops iterating ends the stream’s handler', async (t) => {
      const left = Promise.withResolvers<AbortSignal>()
      const { link } = await connect(t, network, {
        'control.count': async function* (_params, { signal }) {
          try {
            for (let number = 0; ; number++) {
              yield number
              await new Promise((resolve) => setImmediate(resolve))
            }
          } finally {
            left.resolve(signal)
          }
        },
      })
      for await (const item of link.stream('control.count', null)) if (item === 3) break
      t.ok((await left.promise).aborted)
    })

    t.test('aborting a stream aborts the signal of its waiting handler', async (t) => {
      const left = Promise.withResolvers<void>()
      const { link } = await connect(t, network, {
        'control.quiet': async function* (_params, { signal }) {
          yield 'first'
          await untilAborted(signal).catch(() => left.resolve())
        },
      })
      const abort = new AbortController()
      const error = await failure(
        (async () => {
          for await (const _item of link.stream('control.quiet', null, { signal: abort.signal })) abort.abort()
        })(),
      )
      t.match(error, { code: 'ERR_SKEIN_ABORTED' })
      await left.promise
    })

    t.test('a slow reader applies backpressure to its stream without blocking other calls', async (t) => {
      const item = new Uint8Array(10_000)
      let sent = 0
      const { link } = await connect(t, network, {
        'control.flood': async function* (count) {
          for (; sent < (count as number); sent++) yield item
        },
        'control.ping': async () => 'pong',
      })
      const stream = link.stream('control.flood', 300)[Symbol.asyncIterator]()
      await stream.next()
      for (let round = 0; round < 20; round++) t.equal(await link.call('control.ping', null), 'pong')
      const held = sent
      t.ok(held <= windowBytes / item.length + 2, `${held} items of 10,000 bytes under way`)
      let received = 1
      for (let next = await stream.next(); !next.done; next = await stream.next()) received++
      t.equal(received, 300)
    })

    t.test('a stream’s next item is pulled only when it can be sent, so the item is current', async (t) => {
      const bytes = new Uint8Array(10_000)
      let state = 'before'
      const { link } = await connect(t, network, {
        'control.state': async function* () {
          for (let count = 0; count < 50; count++) yield { state, bytes }
        },
        'control.ping': async () => 'pong',
      })
      const stream = link.stream('control.state', null)[Symbol.asyncIterator]() as AsyncIterator<{ readonly state: string }>
      const states = [(await stream.next()).value.state]
      for (let round = 0; round < 20; round++) await link.call('control.ping', null)
      state = 'after'
      for (let next = await stream.next(); !next.done; next = await stream.next()) states.push(next.value.state)
      t.equal(states.indexOf('after'), Math.ceil(windowBytes / bytes.length), 'no item was pulled beyond the flow-control window')
    })

    t.test('a large transfer does not keep raft frames waiting', async (t) => {
      const pools = new Pools(t, network)
      const host = makeHost({
        handlers: {
          'raft.flood': async function* () {
            for (let index = 0; index < 400; index++) yield new Uint8Array(64 * 1024)
          },
        },
      })
      const clientHost = makeHost()
      const server = await pools.listen('server', host)
      const client = pools.client('client', clientHost)
      const up = eventOf(server, 'up')
      const link = await client.dial(server.address)
      await up
      let received = 0
      let receivedAtFrame = -1
      clientHost.onFrame = () => {
        receivedAtFrame = received
      }
      for await (const _chunk of link.stream('raft.flood', null)) {
        if (received === 0) t.ok(server.sendRaft(clientHost.node, Uint8Array.of(1)))
        received++
      }
      t.equal(received, 400)
      t.ok(receivedAtFrame >= 0 && receivedAtFrame < 100, `the frame came after ${receivedAtFrame} of 400 chunks`)
    })

    t.test('a heartbeat and its response overtake large calls', async (t) => {
      const { link } = await connect(t, network, {
        'control.copy': async (params) => params,
        'session.beat': async (params) => params,
      })
      let responded = 0
      const large = new Uint8Array(1024 * 1024)
      const copies = Array.from({ length: 30 }, async () => {
        await link.call('control.copy', large)
        responded++
      })
      t.equal(await link.call('session.beat', 'alive', { channel: 'session' }), 'alive')
      t.ok(responded < 10, `it was answered after ${responded} of ${copies.length} large calls`)
      await Promise.all(copies)
    })

    t.test('an oversized session message is queued normally, in both directions', async (t) => {
      const { link } = await connect(t, network, {
        'session.size': async (params) => (params as Uint8Array).length,
        'session.grow': async (size) => new Uint8Array(size as number),
        'session.fail': async (size) => {
          throw new Error('x'.repeat(size as number))
        },
      })
      const channel = 'session'
      t.equal(await link.call('session.size', new Uint8Array(100_000), { channel }), 100_000)
      t.equal(((await link.call('session.grow', 100_000, { channel })) as Uint8Array).length, 100_000)
      t.match(await failure(link.call('session.fail', 100_000, { channel })), { code: 'ERR_SKEIN_REMOTE' })
    })

    t.test('uploaded data arrives in chunks of at most 64 KiB, and the caller gets the response', async (t) => {
      const { link, client, serverNode } = await connect(t, network, {
        'raft.snapshot': async (params, { chunks }) => {
          let sizeBytes = 0
          let largest = 0
          let sum = 0
          for await (const chunk of chunks) {
            sizeBytes += chunk.length
            largest = Math.max(largest, chunk.length)
            for (const byte of chunk) sum += byte
          }
          return { params, sizeBytes, largest, sum }
        },
      })
      const source = async function* () {
        for (let index = 0; index < 10; index++) yield new Uint8Array(200_000).fill(index)
      }
      const expected = { params: { index: 7 }, sizeBytes: 2_000_000, largest: 65_536, sum: 45 * 200_000 }
      t.strictSame(await client.streamUp(serverNode, 'raft.snapshot', { index: 7 }, source()), expected)
      t.strictSame(await link.streamUp('raft.snapshot', { index: 7 }, source()), expected)
    })

    t.test('a receiver that takes chunks slowly holds the sender back', async (t) => {
      const gate = Promise.withResolvers<void>()
      let made = 0
      const { link } = await connect(t, network, {
        'raft.snapshot': async (_params, { chunks }) => {
          let count = 0
          for await (const _chunk of chunks) if (count++ === 0) await gate.promise
          return count
        },
        'control.ping': async () => 'pong',
      })
      const sending = link.streamUp(
        'raft.snapshot',
        null,
        (async function* () {
          for (; made < 200; made++) yield new Uint8Array(10_000)
        })(),
      )
      for (let round = 0; round < 20; round++) await link.call('control.ping', null)
      t.ok(made <= windowBytes / 10_000 + 2, `${made} chunks made`)
      gate.resolve()
      t.equal(await sending, 200)
    })

    t.test('a handler may answer before it has taken every chunk, and the sender stops', async (t) => {
      const left = Promise.withResolvers<void>()
      const { link } = await connect(t, network, { 'raft.snapshot': async () => 'enough' })
      const source = async function* () {
        try {
          for (;;) yield new Uint8Array(50_000)
        } finally {
          left.resolve()
        }
      }
      t.equal(await link.streamUp('raft.snapshot', null, source()), 'enough')
      await left.promise
    })

    t.test('a source of chunks that fails cancels the call with its own error', async (t) => {
      const reported = Promise.withResolvers<unknown>()
      const { link } = await connect(t, network, {
        'raft.snapshot': async (_params, { chunks }) => {
          try {
            for await (const _chunk of chunks);
          } catch (error) {
            reported.resolve(error)
          }
        },
      })
      const error = await failure(
        link.streamUp(
          'raft.snapshot',
          null,
          (async function* () {
            yield Uint8Array.of(1)
            throw new Error('disk')
          })(),
        ),
      )
      t.equal(messageOf(error), 'disk')
      t.match(await reported.promise, { code: 'ERR_SKEIN_ABORTED' })
    })

    t.test('calls in flight are bounded', async (t) => {
      const handlers: Readonly<Record<string, RpcHandler>> = { 'control.wait': (_params, { signal }) => untilAborted(signal) }
      // This is a worker's limit. Managers relay calls for others, and get sixteen times as many.
      const { link, client } = await connect(t, network, handlers, { role: 'worker' })
      const waiting = Array.from({ length: 1024 }, () => failure(link.call('control.wait', null)))
      t.match(await failure(link.call('control.wait', null)), { code: 'ERR_SKEIN_BUSY' })
      await client.stop()
      t.match(await waiting[0], { code: 'ERR_SKEIN_LINK_LOST' })
    })

    t.test('heartbeats, renewals and claims pass while other calls are at their limit', async (t) => {
      const vital = ['session.beat', 'control.leases.renew', 'control.claims.drop', 'control.status']
      const handlers: Record<string, RpcHandler> = { 'control.wait': (_params, { signal }) => untilAborted(signal) }
      for (const method of vital) handlers[method] = async () => method
      const { link, client } = await connect(t, network, handlers, { role: 'worker' })
      const waiting = Array.from({ length: 1024 }, () => failure(link.call('control.wait', null)))
      t.same(await Promise.all(vital.map((method) => link.call(method, null))), vital)
      await client.stop()
      await Promise.all(waiting)
    })

    t.test('open watches and streams leave room for calls, and only a stream past its limit is refused', async (t) => {
      const hold: RpcHandler = async function* (_params, { signal }) {
        yield 'open'
        await untilAborted(signal)
      }
      const handlers: Record<string, RpcHandler> = {
        'control.watch': hold,
        'control.logs': hold,
        'control.wait': async () => 'ok',
      }
      const { link, client } = await connect(t, network, handlers, { role: 'worker' })
      const open = (method: string) => link.stream(method, null)[Symbol.asyncIterator]().next()
      for (const method of ['control.watch', 'control.logs']) await Promise.all(Array.from({ length: 1024 }, () => open(method)))
      t.match(await failure(open('control.logs')), { code: 'ERR_SKEIN_BUSY', detail: { limit: 'streams' } })
      t.match(await open('control.watch'), { value: 'open' })
      t.equal(await link.call('control.wait', null), 'ok')
      await client.stop()
    })

    t.test('cancelled calls count against the limit until their handlers end', async (t) => {
      let underWay = 0
      const over = Promise.withResolvers<void>()
      const hold = async (): Promise<void> => {
        underWay++
        await over.promise
      }
      const { link } = await connect(t, network, { 'session.report': hold }, { role: 'worker' })
      const rejected: unknown[] = []
      const busy = (): number => rejected.filter((error) => isSkeinError(error, 'ERR_SKEIN_BUSY')).length
      for (let wave = 0; wave < 2; wave++) {
        const stop = new AbortController()
        const calls = Array.from({ length: 600 }, () =>
          link.call('session.report', null, { signal: stop.signal }).catch((error: unknown) => rejected.push(error)),
        )
        await until(() => underWay + busy() === 600 * (wave + 1))
        stop.abort()
        await Promise.all(calls)
      }
      t.equal(underWay, 1024)
      over.resolve()
    })

    t.test('hundreds of streams that send a large item at once all deliver it without breaking the link', async (t) => {
      const change = Promise.withResolvers<void>()
      const item = new Uint8Array(130_000)
      let waiting = 0
      const watch: RpcHandler = async function* () {
        waiting++
        await change.promise
        yield item
      }
      const { link } = await connect(t, network, { 'relay.assignments': watch })
      const read = async (): Promise<number> => {
        let bytes = 0
        for await (const each of link.stream('relay.assignments', null)) bytes += (each as Uint8Array).length
        return bytes
      }
      const all = Array.from({ length: 600 }, read)
      await until(() => waiting === 600)
      change.resolve()
      t.same(new Set(await Promise.all(all)), new Set([item.length]))
    })

    t.test('a SkeinBug in a handler fails the call and stops the handler’s pool', async (t) => {
      const { server, link } = await connect(t, network, {
        'control.bug': async () => {
          throw new SkeinBug('never so')
        },
      })
      t.match(await failure(link.call('control.bug', null)), { code: /ERR_SKEIN_(REMOTE|LINK_LOST)/ })
      t.match(await server.ended, { message: 'never so' })
    })
  })
}

t.test('every message type survives encoding and decoding', async (t) => {
  const messages: readonly RpcMessage[] = [
    { type: 'call', id: 2, mode: 'up', method: 'raft.snapshot', params: { a: [1] }, deadlineMs: 5 },
    { type: 'result', id: 3, value: null },
    { type: 'error', id: 2 ** 40, code: 'ERR_SKEIN_BUSY', message: 'x', detail: {} },
    { type: 'cancel', id: 0 },
    { type: 'item', id: 1, value: Uint8Array.of(1) },
    { type: 'credit', id: 1, grantedBytes: 70_000 },
    { type: 'end', id: 1 },
  ]
  for (const message of messages) t.strictSame(decodeRpc(encodeRpc(message)), message)
})

t.test('mutated messages are read or refused with ERR_SKEIN_BAD_MESSAGE', async (t) => {
  const bytes = encodeRpc({
    type: 'call',
    id: 2,
    mode: 'call',
    method: 'control.listServices',
    params: { a: 1 },
    deadlineMs: 30_000,
  })
  let rejected = 0
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(bytes.length - 1), fc.nat(255)), { minLength: 1, maxLength: 4 }), (changes) => {
      const changed = Uint8Array.from(bytes)
      for (const [at, byte] of changes) changed[at] = byte
      try {
        decodeRpc(changed)
      } catch (error) {
        if (!isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) throw error
        rejected++
      }
    }),
    { numRuns: 2000 },
  )
  t.ok(rejected > 100, `${rejected} refused`)
})

async function collect(stream: AsyncIterable<unknown>): Promise<unknown[]> {
  const items: unknown[] = []
  for await (const item of stream) items.push(item)
  return items
}

t.test('small values from workers and untrusted streams are limited by their decoded size', async (t) => {
  const [network] = networks()
  const many = Array.from({ length: 200_000 }, () => 1)
  const { link } = await connect(
    t,
    network as Network,
    {
      'control.wait': (_params, { signal }) => untilAborted(signal),
      'control.lines': async function* () {
        yield { text: 'short' }
        yield { text: 'long', beside: many.slice(0, 100) }
      },
    },
    { role: 'worker' },
  )
  // Each request is small on the wire but large once decoded. Five fit the limit for pending calls, and the sixth is refused.
  const calls = Array.from({ length: 6 }, () => failure(link.call('control.wait', many, { deadlineMs: 1_000 })))
  const codes = [...Array<string>(5).fill('ERR_SKEIN_TIMEOUT'), 'ERR_SKEIN_BUSY']
  t.match(
    await Promise.all(calls),
    codes.map((code) => ({ code })),
  )
  const lines: unknown[] = []
  const read = async (): Promise<void> => {
    for await (const line of link.stream('control.lines', null, { itemValuesMax: 32 })) lines.push(line)
  }
  t.match(await failure(read()), { code: 'ERR_SKEIN_LINK_LOST' })
  t.same(lines, [{ text: 'short' }])
})

t.test('a request with too many values is refused without being decoded, and the link stays up', async (t) => {
  const [network] = networks()
  let requests = 0
  const echo: RpcHandler = async (params) => {
    requests++
    return params
  }
  for (const role of ['operator', 'worker'] as const) {
    const { link } = await connect(t, network as Network, { 'control.echo': echo }, { role })
    for (const count of [300_000, 1_200_000]) {
      t.match(await failure(link.call('control.echo', new Array(count).fill(1))), {
        code: 'ERR_SKEIN_TOO_LARGE',
        detail: { limit: 210_000 },
      })
    }
    t.equal(requests, 0)
    t.equal(await link.call('control.echo', 3), 3)
    requests = 0
  }
})

t.test('headOfCall reads the id and method of a long call, whatever their encoded sizes', (t) => {
  const params = 'x'.repeat(200)
  for (const id of [1, 127, 128, 255, 256, 65_535, 65_536, 2 ** 32 - 1]) {
    for (const method of ['a', 'control.echo', 'm'.repeat(31), 'm'.repeat(32), 'm'.repeat(100)])
      t.same(headOfCall(encodeRpc({ type: 'call', id, mode: 'call', method, params, deadlineMs: 5 })), { id, method })
  }
  t.equal(headOfCall(encodeRpc({ type: 'result', id: 1, value: [params, 1, 2] })), undefined)
  t.end()
})
