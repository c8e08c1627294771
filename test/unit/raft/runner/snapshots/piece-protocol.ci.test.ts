/**
 * Tests the resumable protocol that transfers a Raft snapshot file in pieces. The sender starts each round with an offer. The
 * receiver responds with `want` and the next offset, `again` to have a piece resent, `done` or `refused`. A lost message or a
 * refusal is a setback, and starts a new round.
 */
import * as fc from 'fast-check'
import t from 'tap'
import {
  decodeRequest,
  decodeResponse,
  encodeOffer,
  encodeResponse,
} from '../../../../../lib/raft/runner/snapshots/piece-codec.js'
import { PieceReceiver, type PieceResponse, PieceSender } from '../../../../../lib/raft/runner/snapshots/piece-protocol.js'
import { encodePiece } from './encode-piece.js'

/** Identifies the snapshot file that is transferred. */
const digest = { index: 9, term: 3, sizeBytes: 1000, crc: 0xdeadbeef }

/** A receiver with a file that a crash shortens to what was durable. */
class FakeReceiver {
  readonly receiver = new PieceReceiver()
  readonly file: number[] = []
  isStored = false

  take(request: Uint8Array): PieceResponse {
    const query = decodeRequest(request)
    if (query.type === 'offer') {
      if (this.isStored) return { type: 'done' }
      return this.#settle(this.receiver.begin(query.digest, this.file.length))
    }
    const { offset, bytes, isIntact } = query
    const decision = this.receiver.piece({ digest: query.digest, offset, sizeBytes: bytes.length, isIntact })
    if (decision !== 'write') return decision
    this.file.push(...bytes)
    return this.#settle(this.receiver.wrote(bytes.length))
  }

  restart(retainedBytes: number): void {
    this.receiver.end()
    if (!this.isStored) this.file.length = Math.min(this.file.length, retainedBytes)
  }

  /** `whole` means that the receiver has all bytes of the file. */
  #settle(next: 'whole' | PieceResponse): PieceResponse {
    if (next !== 'whole') return next
    this.isStored = true
    this.receiver.end()
    return { type: 'done' }
  }
}

type LinkFault = 'none' | 'request lost' | 'answer lost' | 'corrupt' | 'reordered' | 'restart'

const linkFaults = fc.array(
  fc.oneof(
    { weight: 6, arbitrary: fc.constant<LinkFault>('none') },
    { weight: 1, arbitrary: fc.constantFrom<LinkFault>('request lost', 'answer lost', 'corrupt', 'reordered', 'restart') },
  ),
  { maxLength: 200 },
)

t.test('after any link faults the file arrives intact, once the link works', async (t) => {
  let again = 0
  await fc.assert(
    fc.property(linkFaults, fc.integer({ min: 1, max: 300 }), fc.integer({ min: 1, max: 4 }), (plan, pieceBytes, window) => {
      const content = Uint8Array.from({ length: digest.sizeBytes }, (_, i) => (i * 7) % 251)
      // `window` is the number of pieces that may be in flight. `sender.broken(round)` reports a lost message.
      const sender = new PieceSender({ sizeBytes: digest.sizeBytes, pieceBytes, window })
      const receiver = new FakeReceiver()
      const inFlight: { readonly round: number; readonly request: Uint8Array }[] = []
      const left = [...plan]
      for (let steps = 0; !sender.isDone; steps++) {
        if (steps > 20_000) throw new Error('it goes on for ever')
        const step = sender.next()
        if (step !== undefined) {
          const request =
            step.type === 'offer'
              ? encodeOffer(digest, new Uint8Array(3))
              : encodePiece(digest, step.offset, content.subarray(step.offset, step.offset + step.sizeBytes))
          inFlight.push({ round: step.round, request })
          continue
        }
        const mishap = left.shift() ?? 'none'
        if (mishap === 'reordered') inFlight.reverse()
        const { round, request } = inFlight.shift() ?? { round: 0, request: new Uint8Array() }
        if (mishap === 'request lost') {
          sender.broken(round)
          continue
        }
        if (mishap === 'restart') receiver.restart(Math.floor(receiver.file.length / 2))
        const sent = Buffer.from(request)
        // Byte 1 of a request is 0 for an offer and 1 for a piece.
        const isPiece = request[1] === 1
        if (mishap === 'corrupt' && isPiece) sent[sent.length - 1] = (sent[sent.length - 1] as number) ^ 1
        const response = decodeResponse(encodeResponse(receiver.take(sent)))
        if (response.type === 'again') again++
        if (mishap === 'answer lost') sender.broken(round)
        else sender.onResponse(round, response)
      }
      return receiver.isStored && Buffer.from(receiver.file).equals(Buffer.from(content)) && sender.doneBytes === digest.sizeBytes
    }),
    { numRuns: 2000 },
  )
  t.ok(again > 100, 'pieces were asked for again')
})

t.test('a sender resumes at the receiver’s offset, and skips what the receiver has', (t) => {
  const sender = new PieceSender({ sizeBytes: 1000, pieceBytes: 100, window: 2 })
  t.strictSame(sender.next(), { type: 'offer', round: 1 })
  t.equal(sender.next(), undefined, 'nothing before the answer')
  sender.onResponse(1, { type: 'want', offset: 700 })
  t.strictSame(sender.next(), { type: 'piece', round: 1, offset: 700, sizeBytes: 100 })
  t.strictSame(sender.next(), { type: 'piece', round: 1, offset: 800, sizeBytes: 100 })
  t.equal(sender.next(), undefined, 'the window is full')
  sender.broken(1)
  t.strictSame(sender.next(), { type: 'offer', round: 2 })
  sender.onResponse(1, { type: 'want', offset: 900 })
  sender.onResponse(2, { type: 'want', offset: 800 })
  t.strictSame(
    sender.next(),
    { type: 'piece', round: 2, offset: 800, sizeBytes: 100 },
    'responses from an earlier round are ignored',
  )
  t.end()
})

t.test('only a new highest offset resets the setbacks, so a disk that fills at the same byte is no progress', (t) => {
  const sender = new PieceSender({ sizeBytes: 1000, pieceBytes: 500, window: 1 })
  for (let attempt = 1; attempt <= 5; attempt++) {
    const { round } = sender.next() ?? { round: 0 }
    sender.onResponse(round, { type: 'want', offset: 0 })
    sender.next()
    sender.onResponse(round, { type: 'want', offset: 500 })
    sender.next()
    sender.onResponse(round, { type: 'refused', code: 'ERR_SKEIN_STORAGE', message: 'no space left' })
    t.equal(sender.setbacks, attempt)
  }
  const { round } = sender.next() ?? { round: 0 }
  sender.onResponse(round, { type: 'want', offset: 600 })
  t.equal(sender.setbacks, 0)
  t.end()
})

t.test('an answer with an offset outside the file counts as lost', (t) => {
  const sender = new PieceSender({ sizeBytes: 1000, pieceBytes: 500, window: 1 })
  sender.next()
  sender.onResponse(1, { type: 'want', offset: 1001 })
  t.equal(sender.setbacks, 1)
  t.strictSame(sender.next(), { type: 'offer', round: 2 })
  t.end()
})

t.test('a piece of another snapshot, out of turn, too long or damaged is not written', (t) => {
  const receiver = new PieceReceiver()
  const piece = { digest, offset: 0, sizeBytes: 100, isIntact: true }
  t.match(receiver.piece(piece), { type: 'refused' }, 'nothing was offered')
  t.strictSame(receiver.begin(digest, 100), { type: 'want', offset: 100 })
  const again = { type: 'again', offset: 100 }
  t.strictSame(receiver.piece(piece), again)
  t.strictSame(receiver.piece({ ...piece, offset: 200 }), again)
  t.strictSame(receiver.piece({ ...piece, offset: 100, isIntact: false }), again)
  t.strictSame(receiver.piece({ ...piece, offset: 100, sizeBytes: 901 }), again)
  t.strictSame(receiver.piece({ ...piece, offset: 100, sizeBytes: 0 }), again)
  t.match(receiver.piece({ ...piece, digest: { ...digest, crc: 1 }, offset: 100 }), { type: 'refused' })
  t.equal(receiver.piece({ ...piece, offset: 100 }), 'write')
  t.strictSame(receiver.wrote(100), { type: 'want', offset: 200 })
  t.strictSame(receiver.receiving, { digest, haveBytes: 200 })
  t.equal(receiver.begin(digest, 1000), 'whole', 'a file that has it all')
  t.end()
})

t.test('requests and answers are read as they were written, and any flipped bit of a piece is noticed', (t) => {
  const bytes = Buffer.from('some of it')
  const piece = encodePiece(digest, 77, bytes)
  t.match(decodeRequest(piece), { type: 'piece', digest, offset: 77, isIntact: true })
  t.match(decodeRequest(encodeOffer(digest, bytes)), { type: 'offer', digest, isIntact: true })
  for (let bit = 0; bit < piece.length * 8; bit++) {
    const corrupted = Buffer.from(piece)
    corrupted[bit >> 3] = (corrupted[bit >> 3] as number) ^ (1 << (bit & 7))
    try {
      if (decodeRequest(corrupted).isIntact) t.fail(`bit ${bit} went unnoticed`)
    } catch (error) {
      if (!['ERR_SKEIN_BAD_MESSAGE', 'ERR_SKEIN_WIRE_VERSION'].includes((error as { code: string }).code)) throw error
    }
  }
  const responses: PieceResponse[] = [
    { type: 'want', offset: 5 },
    { type: 'again', offset: 2 ** 40 },
    { type: 'done' },
    { type: 'refused', code: 'ERR_SKEIN_STORAGE', message: 'no space\nleft' },
  ]
  for (const response of responses) t.strictSame(decodeResponse(encodeResponse(response)), response)
  t.end()
})

t.test('random bytes either decode as a request or response, or are refused with an error code', async (t) => {
  let rejected = 0
  const read = (action: () => unknown): void => {
    try {
      action()
    } catch (error) {
      if (!['ERR_SKEIN_BAD_MESSAGE', 'ERR_SKEIN_WIRE_VERSION'].includes((error as { code: string }).code)) throw error
      rejected++
    }
  }
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 80 }), fc.boolean(), (bytes, isPlausible) => {
      // Byte 0 is the format version. With the right one, decoding gets past the version check.
      if (isPlausible) bytes[0] = 1
      read(() => decodeRequest(bytes))
      read(() => decodeResponse(bytes))
    }),
    { numRuns: 5000 },
  )
  t.ok(rejected > 1000)
})
