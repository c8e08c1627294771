/**
 * Tests how the Socket.IO adapter sends messages over skein's pub/sub topics. A message is encoded, split into "parts" that fit a
 * topic's size limit, queued in an outbox, and reassembled by the receiver.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { encode } from '../../../../lib/base/wire/codec.js'
import { decodeMessage, encodeMessage } from '../../../../lib/frontends/adapters/socket-io/codec.js'
import { AdapterOutbox, unsentBytesMax } from '../../../../lib/frontends/adapters/socket-io/outbox.js'
import {
  isPart,
  type MessagePart,
  PartAssembler,
  partBytes,
  partialAgeMsMax,
  partialBytesMax,
  splitMessage,
} from '../../../../lib/frontends/adapters/socket-io/parts.js'
import { smallMessageBytesMax } from '../../../../lib/model/apps/topic.js'

const runs = { numRuns: 50, seed: 1 }
const roundTrip = (value: object) => decodeMessage(encodeMessage(value, 1e7, 'a message'))

t.test('a message arrives as JSON would, and binary values arrive as buffers', async (t) => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.uint8Array(), (json, bytes) => {
      const back = roundTrip({ json, deep: [{ bytes }] }) as { json: unknown; deep: [{ bytes: Buffer }] }
      return JSON.stringify(back.json) === JSON.stringify(json) && back.deep[0].bytes.equals(bytes)
    }),
    runs,
  )
  const view = new Uint16Array(new Uint8Array([1, 2, 3, 4]).buffer, 2)
  const input = [view, new ArrayBuffer(1), { toJSON: () => Buffer.from('x') }, new Date(0), '\ud800']
  t.strictSame(roundTrip(input), [Buffer.from([3, 4]), Buffer.from([0]), Buffer.from('x'), new Date(0).toJSON(), '\ud800'])
  t.throws(() => encodeMessage([Buffer.alloc(100)], 100, 'a message'), { code: 'ERR_SKEIN_TOO_LARGE', message: /at most 100;/ })
})

t.test('the decoder never throws on corrupt bytes, and isPart rejects other values', async (t) => {
  const full = encodeMessage({ a: Buffer.from('b') }, 1000, 'a message')
  await fc.assert(
    fc.property(fc.nat(full.length), fc.uint8Array(), (retained, rest) => {
      decodeMessage(Buffer.concat([full.subarray(0, retained), rest]))
    }),
    runs,
  )
  t.strictSame([null, 1, 'a', {}, { from: 'a', serial: 1, index: 0, count: 1, data: 'a' }].filter(isPart), [])
})

t.test('a full part fits a topic', async (t) => {
  // `splitMessage` takes the sender's id, the message's serial number and its bytes.
  const [part] = splitMessage('x'.repeat(21), Number.MAX_SAFE_INTEGER, Buffer.alloc(partBytes))
  t.ok(encode(part).length <= smallMessageBytesMax)
})

t.test('a lost part loses its own message, and no other', async (t) => {
  const sizes = fc.array(fc.constantFrom(0, 1, partBytes, partBytes + 1, 3 * partBytes), { minLength: 1, maxLength: 4 })
  await fc.assert(
    fc.property(sizes, fc.nat(8), (lengths, lost) => {
      const messages = lengths.map((length, serial) => Buffer.alloc(length, serial))
      const parts = messages.flatMap((message, serial) => splitMessage('a', serial, message))
      const joiner = new PartAssembler()
      const got = parts.flatMap((part, at) => {
        // Interleave the parts of another sender. `take` gets a part and the current time, and returns a message once it is
        // complete.
        joiner.take({ ...part, from: 'b' }, 0)
        return at === lost ? [] : (joiner.take(part, 0) ?? [])
      })
      const expected = messages.filter((_, serial) => serial !== parts[lost]?.serial)
      return got.length === expected.length && got.every((message, at) => message.equals(expected[at] as Buffer))
    }),
    runs,
  )
  t.equal(new PartAssembler().take({ from: 'a', serial: 1, index: 1, count: 2, data: Buffer.alloc(1) }, 0), undefined)
})

t.test('parts that never complete are bounded in size and in time', async (t) => {
  const [joiner, data] = [new PartAssembler(), Buffer.alloc(1)]
  for (let n = 0; n < 2_000; n++) joiner.take({ from: `dead-${n}`, serial: 1, index: 0, count: 2, data }, 0)
  t.equal(joiner.bufferedBytes, partialBytesMax)
  joiner.trim(partialAgeMsMax)
  t.equal(joiner.bufferedBytes, 0)
  for (let index = 0; index < 2_000; index++) joiner.take({ from: 'endless', serial: 1, index, count: 1e9, data }, 0)
  t.equal(joiner.bufferedBytes, 0)
})

t.test('the outbox keeps the order, holds a burst back, and refuses more than its limit', async (t) => {
  const leader = Promise.withResolvers<void>()
  const sent: MessagePart[] = []
  const broadcast = async (_topic: string, part: unknown): Promise<void> => {
    sent.push(part as MessagePart)
    await leader.promise
  }
  // The outbox takes the sender's id and a timeout in ms. No broadcast completes until `leader` resolves.
  const [outbox, mebibyte] = [new AdapterOutbox({ broadcast }, 'a', 60_000), Buffer.alloc(2 ** 20)]
  const sends = Array.from({ length: unsentBytesMax / 2 ** 20 - 1 }, () => outbox.send('all', mebibyte))
  await t.rejects(outbox.send('all', mebibyte), { code: 'ERR_SKEIN_BUSY' })
  t.ok(sent.length < 10)
  leader.resolve()
  await Promise.all([...sends])
  await outbox.send('all', mebibyte)
  const joiner = new PartAssembler()
  t.strictSame(
    sent.filter((part) => joiner.take(part, 0) !== undefined).map(({ serial }) => serial),
    Array.from({ length: sends.length + 1 }, (_, at) => at + 1),
  )
})

t.test('a burst may outlast the deadline while a leader accepts its messages, but fails without a leader', async (t) => {
  for (const hasLeader of [true, false]) {
    let [nowMs, calls] = [0, 0]
    const broadcast = async (): Promise<void> => {
      calls++
      await Promise.resolve()
      nowMs += 1_000
      if (!hasLeader) throw new Error('no leader')
    }
    const outbox = new AdapterOutbox({ broadcast }, 'a', 5_000, () => nowMs)
    const sends = Array.from({ length: 100 }, () => outbox.send('all', Buffer.alloc(32 * 1024)))
    nowMs += 6_000 // the app's loop of emits
    const outcomes = new Set((await Promise.allSettled(sends)).map(({ status }) => status))
    t.strictSame([[...outcomes], calls === sends.length], [[hasLeader ? 'fulfilled' : 'rejected'], hasLeader])
  }
})
