/**
 * Tests how messages between peers are split into frames and reassembled. Channels, such as RPC and Raft, share one connection.
 *
 * The header's bytes are: 0 the protocol version, 1 the channel, 2 the flags (1 means that more frames follow), 3 reserved, and 4
 * to 7 the payload length. The first argument of `framesOf` is the version.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { isSkeinError } from '../../../../lib/base/errors.js'
import { channels } from '../../../../lib/base/wire/channels.js'
import {
  FrameAssembler,
  frameMaxBytes,
  framePayloadMaxBytes,
  framePieceMinBytes,
  framesOf,
  headerBytes,
  readFrame,
} from '../../../../lib/base/wire/frame.js'

t.test('each channel number equals its index in the table', async (t) => {
  t.strictSame(
    Object.values(channels).map(({ number }) => number),
    [0, 1, 2, 3, 4, 5, 6, 7],
  )
})

t.test('a message of any size is reassembled from frames that respect the size limit', async (t) => {
  for (const size of [0, 1, framePayloadMaxBytes - 1, framePayloadMaxBytes, framePayloadMaxBytes + 1, 1_000_000]) {
    const message = new Uint8Array(size).map((_, index) => index % 251)
    const frames = framesOf(1, channels.rpc, message)
    t.ok(frames.every((frame) => frame.length <= frameMaxBytes))
    const assembler = new FrameAssembler()
    const full = frames.map((frame) => assembler.add(readFrame(frame)))
    t.ok(full.slice(0, -1).every((part) => part === undefined))
    t.ok(Buffer.compare(full.at(-1) as Uint8Array, message) === 0, `${size} bytes`)
  }
})

t.test('messages of two channels may interleave frame by frame', async (t) => {
  const long = new Uint8Array(framePayloadMaxBytes * 2 + 5).fill(7)
  const [first, second, third] = framesOf(1, channels.rpc, long) as [Uint8Array, Uint8Array, Uint8Array]
  const [raft] = framesOf(1, channels.raft, Uint8Array.of(1, 2)) as [Uint8Array]
  const assembler = new FrameAssembler()
  const full = [first, raft, second, third].map((frame) => assembler.add(readFrame(frame))?.length)
  t.strictSame(full, [undefined, 2, undefined, long.length])
})

t.test('a message that grows over its channel bound is refused before it is whole', async (t) => {
  const assembler = new FrameAssembler()
  const part = framesOf(1, channels.rpc, new Uint8Array(framePayloadMaxBytes + 1))[0] as Uint8Array
  t.throws(
    () => {
      for (let frame = 0; frame <= channels.rpc.maxBytes / framePayloadMaxBytes; frame++) assembler.add(readFrame(part))
    },
    { code: 'ERR_SKEIN_BAD_MESSAGE' },
  )
})

t.test('tiny fragments are refused, including empty ones', async (t) => {
  const [piece, last] = framesOf(1, channels.rpc, new Uint8Array(framePieceMinBytes + 1), framePieceMinBytes)
  const assembler = new FrameAssembler()
  t.equal(assembler.add(readFrame(piece as Uint8Array)), undefined)
  t.equal(assembler.add(readFrame(last as Uint8Array))?.length, framePieceMinBytes + 1)
  for (const size of [0, 1, framePieceMinBytes - 1]) {
    const [full] = framesOf(1, channels.rpc, new Uint8Array(size))
    t.throws(() => assembler.add(readFrame(withByte(full as Uint8Array, 2, 1))), { code: 'ERR_SKEIN_BAD_MESSAGE' })
  }
})

const good = framesOf(1, channels.raft, Uint8Array.of(9, 9))[0] as Uint8Array
const wrong: readonly (readonly [title: string, bytes: Uint8Array, path: string])[] = [
  ['too short for a header', good.subarray(0, headerBytes - 1), 'frame.length'],
  ['cut', good.subarray(0, headerBytes + 1), 'frame.length'],
  ['with a tail', Buffer.concat([good, Uint8Array.of(0)]), 'frame.length'],
  ['of an unknown channel', withByte(good, 1, 99), 'frame.channel'],
  ['with unknown flags', withByte(good, 2, 2), 'frame.flags'],
  ['with a byte in the reserved place', withByte(good, 3, 1), 'frame.flags'],
]
for (const [title, bytes, path] of wrong) {
  t.test(`a frame ${title} is refused`, async (t) => {
    t.throws(() => readFrame(bytes), { code: 'ERR_SKEIN_BAD_MESSAGE', detail: { path } })
  })
}

t.test('random bytes are frames or ERR_SKEIN_BAD_MESSAGE', async (t) => {
  let frames = 0
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
      try {
        new FrameAssembler().add(readFrame(bytes))
        frames++
      } catch (error) {
        if (!isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) throw error
      }
    }),
    { numRuns: 2000 },
  )
  t.ok(frames < 2000)
})

function withByte(bytes: Uint8Array, at: number, value: number): Uint8Array {
  const copy = Uint8Array.from(bytes)
  copy[at] = value
  return copy
}
