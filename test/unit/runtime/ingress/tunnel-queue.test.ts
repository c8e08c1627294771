/** Tests how the streams of a tunnel share a link, in virtual time. The link's buffers are endless, as a kernel's nearly are. */
import t from 'tap'
import { EventQueue } from '../../../../lib/lab/sim/event-queue.js'
import { SendQueue } from '../../../../lib/runtime/ingress/proxy/tunnel/send-queue.js'
import { TunnelPath } from '../../../../lib/runtime/ingress/proxy/tunnel/window.js'

const pieceBytes = 65_536

function simulate(roundTripMs: number, megabits: number) {
  const events = new EventQueue<() => void>()
  const link = { roundTripMs, megabits, busyUntilMs: 0, isFull: false }
  /** Returns when the bytes have left the link's buffers. */
  const transmit = (bytes: number): number => {
    link.busyUntilMs = Math.max(link.busyUntilMs, events.now) + bytes / (link.megabits * 125)
    return link.busyUntilMs
  }
  const queue: SendQueue = new SendQueue({
    path: new TunnelPath(),
    sendPing: () => at(transmit(9) + link.roundTripMs, () => queue.receivePong()),
    isSocketFull: () => link.isFull,
    nowMs: () => events.now,
  })
  const at = (atMs: number, action: () => void): void => events.after(atMs - events.now, action)
  queue.measure()

  function run(durationMs: number): void {
    const end = (): void => undefined
    events.after(durationMs, end)
    for (let action = events.next(); action !== end; action = events.next()) action?.()
  }

  /** A stream with endless data. */
  function download(bytes = pieceBytes) {
    const stream = { burstFrom: 0, burstBytes: 0, arrivedBytes: 0 }
    const send = () => at(transmit(bytes), () => (stream.arrivedBytes += bytes))
    const write = (): void => queue.add(stream, { bytes, send, sent: () => at(events.now, write) })
    write()
    return stream
  }

  /** How long a new stream's response of a head and a body waits, beyond the distance. */
  function delayOfPage(): number {
    const [stream, beganMs] = [{ burstFrom: 0, burstBytes: 0 }, events.now]
    let arrivedMs = Infinity
    const body = { bytes: 2_000, send: () => (arrivedMs = transmit(2_000)), sent() {} }
    queue.add(stream, { bytes: 200, send: () => transmit(200), sent: () => queue.add(stream, body) })
    run(1_000)
    return arrivedMs - beganMs
  }

  /** The share of the link that each stream gets. */
  function sharesOf(streams: readonly { arrivedBytes: number }[], durationMs: number): number[] {
    for (const stream of streams) stream.arrivedBytes = 0
    run(durationMs)
    return streams.map(({ arrivedBytes }) => arrivedBytes / (durationMs * link.megabits * 125))
  }
  return { link, queue, run, download, delayOfPage, sharesOf }
}

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b)

t.test('downloads fill the link in equal shares, and a page waits only briefly', async (t) => {
  for (const [roundTripMs, megabits, count] of [
    [1, 100, 1],
    [1, 100, 150],
    [1, 10, 10],
    [20, 2, 2],
    [40, 100, 150],
    [150, 1_000, 10],
  ] as const) {
    const name = `${count} at ${megabits} Mbit/s and ${roundTripMs} ms`
    const { download, run, sharesOf, delayOfPage } = simulate(roundTripMs, megabits)
    run(1_000)
    const streams = Array.from({ length: count }, () => download())
    run(5_000)
    const shares = sharesOf(streams, 12_000)
    t.ok(sum(shares) > 0.97, `${name}: the link is full`)
    t.ok(Math.min(...shares) > 0.8 / count, `${name}: the shares are equal`)
    const mostMs = 2 * roundTripMs + 60 + (4 * pieceBytes) / (megabits * 125)
    const delayMs = Math.max(delayOfPage(), delayOfPage(), delayOfPage())
    t.ok(delayMs < mostMs, `${name}: a page waits ${delayMs} ms`)
  }
})

t.test('the limit follows a link that changes', async (t) => {
  const { link, download, run, sharesOf, delayOfPage } = simulate(1, 1_000)
  const streams = [download(), download()]
  run(1_000)
  link.megabits = 100
  run(2_000)
  t.ok(delayOfPage() < 100, 'a slower link')
  link.roundTripMs = 200
  run(15_000)
  t.ok(sum(sharesOf(streams, 5_000)) > 0.95, 'a longer way')
})

t.test('many small writers do not starve a download', async (t) => {
  const { download, run, sharesOf } = simulate(1, 100)
  const large = download()
  for (let count = 0; count < 300; count++) download(4_000)
  run(2_000)
  t.ok(sum(sharesOf([large], 2_000)) > 0.4)
})

t.test('nothing is sent while the socket is full, or for a stream that has closed', async (t) => {
  const { link, queue, download, sharesOf } = simulate(1, 100)
  link.isFull = true
  const streams = [download(), download()] as const
  t.same(sharesOf(streams, 1_000), [0, 0])
  queue.remove(streams[0])
  link.isFull = false
  queue.serve()
  t.same(sharesOf(streams, 1_000).map(Math.round), [0, 1])
})
