/**
 * Tests `Tunnel`, which multiplexes streams over one connection between two nodes' proxies. Each stream has a flow-control
 * window, whose growth comes out of a shared budget.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { Duplex } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { frameTypes, headerOf, payloadBytesMax } from '../../../../lib/runtime/ingress/proxy/tunnel/frames.js'
import { Tunnel, type TunnelUser } from '../../../../lib/runtime/ingress/proxy/tunnel/tunnel.js'
import { budgetBytes, initialWindowBytes, windowBytesMax } from '../../../../lib/runtime/ingress/proxy/tunnel/window.js'

const requestFor = (task: string) => ({ task, port: { protocol: 'tcp' }, isLastResort: false, carries: 'http' }) as const

/**
 * Both ends of a tunnel, over an in-memory connection that splits chunks at random. The task `echo` echoes, `deaf` never reads,
 * and all others refuse.
 */
function pair() {
  const random = seededRandom(1)
  const endOfWire = (other: () => Duplex): Duplex =>
    new Duplex({
      read: () => undefined,
      write(chunk: Buffer, _encoding, done) {
        const cut = Math.floor(random() * chunk.length)
        for (const piece of [chunk.subarray(0, cut), chunk.subarray(cut)]) other().push(piece)
        done()
      },
    })
  const left: Duplex = endOfWire(() => right)
  const right = endOfWire(() => left)
  const seen = { malformed: 0, served: [] as Duplex[] }
  const user: TunnelUser = {
    notice: () => undefined,
    malformed: () => seen.malformed++,
    serve({ task }, stream, accept) {
      seen.served.push(stream)
      if (task === 'echo' || task === 'deaf') accept()
      else stream.destroy(new Error('no such task'))
      if (task === 'echo') stream.pipe(stream)
    },
  }
  return { near: new Tunnel(left, 'dialler', user), far: new Tunnel(right, 'listener', user), left, right, seen }
}

async function open(tunnel: Tunnel, task: string): Promise<Duplex> {
  const stream = tunnel.open(requestFor(task))
  await once(stream, 'connect')
  return stream
}

async function echoes(tunnel: Tunnel, size: number): Promise<boolean> {
  const bytes = randomBytes(size)
  return bytes.equals(Buffer.concat(await (await open(tunnel, 'echo')).end(bytes).toArray()))
}

t.test('streams from both ends carry their own bytes', async (t) => {
  const { near, far } = pair()
  const sizes = [0, 1, payloadBytesMax, payloadBytesMax + 1, initialWindowBytes, 5 * initialWindowBytes + 3]
  t.notOk((await Promise.all(sizes.flatMap((size) => [echoes(near, size), echoes(far, size)]))).includes(false))
})

t.test('a stream that nobody reads holds one window and delays no other stream', async (t) => {
  const { near, seen } = pair()
  const unread = await open(near, 'deaf')
  unread.write(Buffer.alloc(10 * initialWindowBytes))
  t.ok(await echoes(near, 4 * initialWindowBytes))
  t.equal(seen.served[0]?.readableLength, initialWindowBytes)
})

t.test('a short answer arrives before its reset, although it waits behind bulk data', async (t) => {
  const { near, seen } = pair()
  const bulk = await Promise.all(Array.from({ length: 20 }, () => open(near, 'deaf')))
  const refusing = await open(near, 'deaf')
  const client = seen.served.at(-1) as Duplex
  let answer = ''
  client.on('data', (chunk) => (answer += chunk))
  await setImmediate()
  for (const stream of bulk) stream.write(Buffer.alloc(initialWindowBytes))
  for (const part of ['413', ' too', ' large']) refusing.write(part)
  refusing.destroy()
  await t.rejects(once(client, 'close'), { message: 'connection reset' })
  t.equal(answer, '413 too large')
})

t.test('a refused stream and a lost tunnel raise errors instead of ending normally', async (t) => {
  const { near, left } = pair()
  await t.rejects(open(near, 'other'), { message: 'no such task' })
  const stream = await open(near, 'echo')
  left.destroy()
  await t.rejects(stream.toArray(), { message: /was lost/ })
})

t.test('a malformed frame closes the tunnel and is counted', async (t) => {
  const framed = (type: number, payload: string): Buffer =>
    Buffer.concat([headerOf(type, 1, payload.length), Buffer.from(payload)])
  const opening = framed(frameTypes.open, JSON.stringify(requestFor('deaf')))
  const cases = {
    oversized: [headerOf(frameTypes.data, 1, 2 ** 31)],
    'not JSON': [framed(frameTypes.open, '{')],
    'no port': [framed(frameTypes.open, '{"task":"echo"}')],
    'opened twice': [opening, opening],
    'short credit': [opening, framed(frameTypes.credit, '')],
    'past the window': [
      opening,
      ...Array<Buffer>(initialWindowBytes / payloadBytesMax + 1).fill(framed(frameTypes.data, 'x'.repeat(payloadBytesMax))),
    ],
  }
  for (const [name, frames] of Object.entries(cases)) {
    const { right, seen } = pair()
    right.push(Buffer.concat(frames))
    await once(right, 'close')
    t.equal(seen.malformed, 1, name)
  }
})

t.test('only heartbeat ticks without a response count against the other end', async (t) => {
  const { near, right } = pair()
  await open(near, 'echo')
  const afterTicks = async (count: number): Promise<number> => {
    for (let tick = 0; tick < count; tick++) {
      near.tick()
      for (let tick = 0; tick < 3; tick++) await setImmediate()
    }
    return near.unansweredTicks
  }
  t.equal(await afterTicks(10), 0)
  right.pause()
  t.equal(await afterTicks(10), 9)
})

t.test('a thousand readers that stall after fast transfers stay within the budget', async (t) => {
  // With the clock frozen, every reader seems infinitely fast, so its window grows as far as it may.
  Object.defineProperty(performance, 'now', { value: () => 0, configurable: true })
  try {
    const { near, seen } = pair()
    const data = Buffer.alloc(4 * windowBytesMax)
    const unreadAfter = async (bytes: number): Promise<number> => {
      const sender = await open(near, 'deaf')
      const reader = seen.served.at(-1)!
      let leftBytes = bytes
      reader.on('data', ({ length }: Buffer) => {
        leftBytes -= length
        if (leftBytes <= 0) reader.pause()
      })
      sender.write(data)
      await once(reader, 'pause')
      await echoes(near, 1) // follows all frames that were under way
      return reader.readableLength
    }
    let excessBytes = 0
    for (let count = 0; count < 1_000; count++) {
      const unread = await unreadAfter(count < 30 ? 2 * windowBytesMax : 2 * initialWindowBytes)
      excessBytes += Math.max(0, unread - initialWindowBytes - 2 * payloadBytesMax)
    }
    t.ok(excessBytes > budgetBytes / 2 && excessBytes <= budgetBytes, `${excessBytes} bytes beyond the initial windows`)
    t.ok(await echoes(near, windowBytesMax))
    for (const reader of seen.served.splice(0)) reader.destroy()
    t.ok((await unreadAfter(2 * windowBytesMax)) > windowBytesMax / 2, 'closed streams return their share')
  } finally {
    Reflect.deleteProperty(performance, 'now')
  }
})
