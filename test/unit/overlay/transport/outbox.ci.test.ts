/**
 * Tests `LinkOutbox`, which prioritises and bounds the outgoing messages of a connection between peers. Heartbeats go first, then
 * Raft log entries (appends), then RPCs. When the outbox is full, a lossy message is dropped, a `bounded` one throws, and an
 * `always` one is still accepted. An overrun reports a peer that has stopped reading.
 */
import t from 'tap'
import { channels } from '../../../../lib/base/wire/channels.js'
import { readFrame } from '../../../../lib/base/wire/frame.js'
import type { Connection } from '../../../../lib/overlay/transport/index.js'
import { LinkOutbox } from '../../../../lib/overlay/transport/outbox.js'

const MiB = 1024 * 1024

/** A connection that buffers all data until the test drains it. */
function stalledOutbox() {
  const sent: string[] = []
  const connection = {
    remote: 'there:1',
    certificate: undefined,
    shown: undefined,
    binding: new Uint8Array(),
    bufferedBytes: 0,
    open: () => undefined,
    close: () => undefined,
    destroy: () => undefined,
    send(frame: Uint8Array) {
      connection.bufferedBytes += frame.length
      sent.push(readFrame(frame).channel.name)
    },
  }
  let [overruns, nowMs, lastMark] = [0, 0, 0]
  // For flow control, the outbox inserts numbered marks between frames. `outbox.read(mark)` reports that the peer has read that
  // far.
  const outbox = new LinkOutbox({
    connection: connection satisfies Connection,
    nowMs: () => nowMs,
    sendMark: (mark) => {
      lastMark = mark
    },
    overrun: () => overruns++,
  })
  /** Drains the connection. The other end reads the data after the given delay. */
  const drain = (afterMs = 1): void => {
    connection.bufferedBytes = 0
    nowMs += afterMs
    outbox.read(lastMark)
    outbox.pump()
  }
  return { connection, sent, outbox, drain, overruns: () => overruns }
}

t.test('a raft frame overtakes queued messages', async (t) => {
  const { outbox, sent, drain } = stalledOutbox()
  outbox.sendOrdered(channels.rpc, new Uint8Array(MiB), 'bounded')
  const before = sent.length
  t.ok(before < 6, `${before} of 65 frames were handed over`)
  t.ok(outbox.sendLossy(channels.raft, Uint8Array.of(1)))
  t.equal(sent.at(-1), 'raft')
  drain()
  t.equal(sent.at(-1), 'rpc')
})

t.test('a heartbeat overtakes the queue, is refused on a stuck connection, and exposes a peer that never reads', async (t) => {
  const { outbox, sent, connection, overruns } = stalledOutbox()
  outbox.sendOrdered(channels.rpc, new Uint8Array(MiB), 'bounded')
  outbox.sendAhead(channels.session, Uint8Array.of(1), 'bounded')
  t.equal(sent.at(-1), 'session')
  connection.bufferedBytes = 8 * MiB
  t.throws(() => outbox.sendAhead(channels.session, Uint8Array.of(1), 'bounded'), { code: 'ERR_SKEIN_BUSY' })
  outbox.sendAhead(channels.session, Uint8Array.of(2), 'always')
  t.equal(overruns(), 0)
  connection.bufferedBytes = 65 * MiB
  outbox.sendAhead(channels.session, Uint8Array.of(3), 'always')
  t.equal(overruns(), 1)
})

t.test('appends keep their order, go before what is queued, and never hold up a heartbeat', async (t) => {
  const { outbox, sent, connection, drain } = stalledOutbox()
  outbox.sendOrdered(channels.rpc, new Uint8Array(MiB), 'bounded')
  connection.bufferedBytes = 0
  for (let count = 0; count < 3; count++) t.ok(outbox.sendAppend(new Uint8Array(MiB)))
  t.ok(connection.bufferedBytes < MiB / 2, `${connection.bufferedBytes} bytes are all that a heartbeat waits for`)
  t.ok(outbox.sendLossy(channels.raft, Uint8Array.of(1)))
  t.equal(sent.at(-1), 'raft')
  const before = sent.length
  while (sent.at(-1) !== 'rpc') {
    drain()
  }
  const order = sent.slice(before).filter((name, at, all) => name !== all[at - 1])
  t.strictSame(order, ['appends', 'rpc'])
  let taken = 0
  connection.bufferedBytes = 0
  while (outbox.sendAppend(new Uint8Array(MiB))) taken++
  t.ok(taken >= 7 && taken <= 9, `${taken} MiB are kept for one that reads slowly`)
  t.equal(outbox.dropped, 1)
})

t.test('a congested connection drops lossy messages and counts them; an oversized one is dropped too', async (t) => {
  const { outbox, connection } = stalledOutbox()
  connection.bufferedBytes = 8 * MiB
  t.notOk(outbox.sendLossy(channels.raft, Uint8Array.of(1)))
  connection.bufferedBytes = 0
  t.notOk(outbox.sendLossy(channels.raft, new Uint8Array(channels.raft.maxBytes + 1)))
  t.equal(outbox.dropped, 2)
})

t.test('a full queue refuses bounded messages with ERR_SKEIN_BUSY, but accepts those that must always be sent', async (t) => {
  const { outbox } = stalledOutbox()
  for (let index = 0; index < 33; index++) outbox.sendOrdered(channels.rpc, new Uint8Array(MiB), 'bounded')
  t.throws(() => outbox.sendOrdered(channels.rpc, Uint8Array.of(1), 'bounded'), { code: 'ERR_SKEIN_BUSY' })
  outbox.sendOrdered(channels.rpc, Uint8Array.of(1), 'always')
  t.throws(() => outbox.sendOrdered(channels.rpc, new Uint8Array(17 * MiB), 'always'), { code: 'ERR_SKEIN_TOO_LARGE' })
})

t.test('a peer that floods control messages and never reads gets only a few replies', async (t) => {
  const { outbox, sent, drain } = stalledOutbox()
  const request = (): boolean => outbox.sendResponse(channels.control, Uint8Array.of(2))
  outbox.sendLossy(channels.raft, new Uint8Array(100))
  for (let count = 0; count < 10_000; count++) request()
  t.equal(sent.length, 33)
  drain()
  t.ok(request(), 'and again when it has read')
})

t.test('a peer that sends requests and never reads is detected', async (t) => {
  const { outbox, overruns } = stalledOutbox()
  for (let index = 0; index < 70 && overruns() === 0; index++) outbox.sendOrdered(channels.rpc, new Uint8Array(MiB), 'always')
  t.equal(overruns(), 1)
})

t.test('awaitCapacity resolves only when the queue has drained or the link is closed', async (t) => {
  const { outbox, connection, drain } = stalledOutbox()
  await outbox.awaitCapacity()
  outbox.sendOrdered(channels.rpc, new Uint8Array(2 * MiB), 'bounded')
  let resolvedCount = 0
  const drained = outbox.awaitCapacity().then(() => resolvedCount++)
  await new Promise((resolve) => setImmediate(resolve))
  t.equal(resolvedCount, 0, 'the queue is full')
  while (connection.bufferedBytes > 0) {
    drain()
  }
  await drained
  outbox.sendOrdered(channels.rpc, new Uint8Array(2 * MiB), 'bounded')
  const closed = outbox.awaitCapacity().then(() => resolvedCount++)
  await new Promise((resolve) => setImmediate(resolve))
  t.equal(resolvedCount, 1, 'full again')
  outbox.close()
  await closed
  t.equal(resolvedCount, 2)
})
