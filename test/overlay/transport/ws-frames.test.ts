import fc from 'fast-check'
import t from 'tap'
import * as ws from 'ws'
import { PlainFrames, plainFrame } from '../../../lib/overlay/transport/ws-frames.js'
import { frameMaxBytes } from '../../../lib/wire/index.js'

type Side = 'dialler' | 'acceptor'
const { Sender } = ws as unknown as { Sender: { frame(data: Buffer, options: object): Buffer[] } }
const seeded = { seed: 1, numRuns: 300 }
const sides = fc.constantFrom<Side>('dialler', 'acceptor')
const sizes = fc.oneof(fc.nat(300), fc.constantFrom(0, 125, 126, 65_535, 65_536, frameMaxBytes))

/** The frame as `ws` writes it. */
function general(message: Buffer, sender: Side, other: object = {}): Buffer {
  const plain = { fin: true, opcode: 2, mask: sender === 'dialler', generateMask: (mask: Buffer) => mask.fill(0) }
  return Buffer.concat(Sender.frame(message, { ...plain, readOnly: true, ...other }))
}

t.test('a plain frame has the bytes that ws writes', async (t) => {
  for (const sender of ['dialler', 'acceptor'] as const) {
    for (const message of [0, 1, 125, 126, 127, 65_535].map((size) => Buffer.alloc(size, 'ab')))
      t.ok(plainFrame(message, sender).equals(general(message, sender)))
  }
})

t.test('messages arrive whole however the stream is cut, and the first other frame is handed back untouched', async (t) => {
  const others = fc.constantFrom<(sender: Side) => Buffer>(
    (sender) => general(Buffer.alloc(2), sender, { opcode: 8 }),
    (sender) => general(Buffer.alloc(9), sender, { opcode: 1 }),
    (sender) => general(Buffer.alloc(9), sender, { fin: false }),
    (sender) => general(Buffer.alloc(9), sender, { rsv1: true }),
    (sender) => general(Buffer.alloc(9), sender, { mask: sender !== 'dialler' }),
    (sender) => general(Buffer.alloc(9), sender, { mask: true, generateMask: (mask: Buffer) => mask.fill(7) }),
    (sender) => general(Buffer.alloc(frameMaxBytes + 1), sender),
  )
  const cuts = fc.array(fc.oneof(fc.integer({ min: 1, max: 15 }), fc.integer({ min: 1, max: 70_000 })), { maxLength: 30 })
  const property = fc.property(sides, fc.array(sizes), others, cuts, (sender, sizes, other, cuts) => {
    const messages = sizes.map((size, at) => Buffer.alloc(size, `${at}xy`))
    const end = Buffer.concat([other(sender), general(Buffer.alloc(1), sender)])
    const stream = Buffer.concat([...messages.map((message) => general(message, sender)), end])
    const taken: Buffer[] = []
    const frames = new PlainFrames(sender, (message) => taken.push(message))
    let [at, rest]: [number, Buffer | undefined] = [0, undefined]
    for (const cut of [...cuts, stream.length]) {
      if (rest !== undefined) break
      rest = frames.add(stream.subarray(at, at + cut))
      at += cut
    }
    const isWhole = taken.length === messages.length && taken.every((message, at) => message.equals(messages[at]!))
    return isWhole && rest !== undefined && Buffer.concat([rest, stream.subarray(at)]).equals(end)
  })
  t.doesNotThrow(() => fc.assert(property, seeded))
})
