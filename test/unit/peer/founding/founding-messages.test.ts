/**
 * Tests the encoding and validation of the messages with which the initial managers bootstrap (found) a cluster. They use Paxos
 * to agree on the initial cluster state (the beginning), and each persists its acceptor state (its memory).
 */
import * as fc from 'fast-check'
import t from 'tap'
import { isSkeinError } from '../../../../lib/base/errors.js'
import { decode, encode } from '../../../../lib/base/wire/codec.js'
import {
  decodeAcceptorState,
  decodeInitialState,
  encodeAcceptorState,
  encodeInitialState,
  type InitialClusterState,
  readDecided,
  readMeetRequest,
  readMeetResponse,
} from '../../../../lib/peer/founding/founding-messages.js'

const member = {
  id: 'aaaaaaaaaaaa',
  name: 'm1',
  address: '10.0.0.1:7946',
  availability: 'active',
  labels: { zone: 'a' },
  raftId: 2 ** 48 - 1,
  certificate: Uint8Array.of(1, 2),
} as const
const initialState: InitialClusterState = {
  cluster: 'bbbbbbbbbbbb',
  dataKey: new Uint8Array(32).fill(7),
  access: {
    roots: [
      { certificate: Uint8Array.of(3), cross: Uint8Array.of(4), key: Uint8Array.of(5), state: 'trusted' },
      { certificate: Uint8Array.of(6), cross: undefined, key: undefined, state: 'retired' },
    ],
    tokens: { manager: Uint8Array.of(8), worker: Uint8Array.of(9) },
    revoked: [],
    keyring: undefined,
  },
  members: [member, { ...member, id: 'cccccccccccc', name: 'm2', isEphemeral: true }],
}
const ballot = { round: 3, id: 'aaaaaaaaaaaa' }
const value = encodeInitialState(initialState)

t.test('the initial state and the acceptor state survive encoding', async (t) => {
  t.strictSame(decodeInitialState(value), initialState)
  const memory = { promised: ballot, accepted: { ballot, value: new Uint8Array(value) }, decided: true }
  const packed = encodeAcceptorState('root', memory)
  t.strictSame(decodeAcceptorState('root', packed), memory)
  t.strictSame(readDecided(packed), initialState)
  t.equal(readDecided(encodeAcceptorState('root', { ...memory, decided: false })), undefined)
})

t.test('a Paxos promise that was saved under another join token is ignored', async (t) => {
  t.equal(
    decodeAcceptorState('other', encodeAcceptorState('root', { promised: ballot, accepted: undefined, decided: false })),
    undefined,
  )
})

const request = {
  secret: 's',
  expect: 3,
  from: { ...member, publicKey: Uint8Array.of(1) },
  known: ['a:1'],
  question: { type: 'accept', ballot, value },
}
const response = { from: undefined, known: [], answer: { type: 'promised', ballot, accepted: { ballot, value } } }

t.test('corrupted founding messages either parse or fail as bad messages', async (t) => {
  const readers: readonly (readonly [Uint8Array, (bytes: Uint8Array) => unknown])[] = [
    [encode(request), (bytes) => readMeetRequest(decode(bytes, 1e6))],
    [encode(response), (bytes) => readMeetResponse(decode(bytes, 1e6))],
    [value, decodeInitialState],
  ]
  let rejected = 0
  for (const [full, read] of readers) {
    t.doesNotThrow(() => read(full))
    await fc.assert(
      fc.property(fc.nat(full.length - 1), fc.nat(255), fc.nat(full.length), (at, byte, length) => {
        const corrupted = Uint8Array.from(full)
        corrupted[at] = byte
        try {
          read(corrupted.subarray(0, Math.max(length, at + 1)))
          return true
        } catch (error) {
          rejected++
          return isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')
        }
      }),
      { numRuns: 1_000 },
    )
  }
  t.ok(rejected > 1_000, `${rejected} of 3,000 were refused`)
})

t.test('an oversized value, address list or name is refused', async (t) => {
  const tooLong = [
    { ...request, question: { ...request.question, value: new Uint8Array(256 * 1024 + 1) } },
    { ...request, known: Array.from({ length: 65 }, (_, at) => `a:${at}`) },
    { ...request, from: { ...request.from, name: 'x'.repeat(64) } },
    { ...request, secret: 'x'.repeat(65) },
  ]
  for (const each of tooLong) t.throws(() => readMeetRequest(each), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})
