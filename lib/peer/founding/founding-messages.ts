/**
 * Defines, validates and encodes the data of processes that bootstrap (found) a cluster together: the `join.meet` messages that
 * carry their Paxos rounds, the initial cluster state that they agree on, and the Paxos state that each saves to disk.
 */
import * as v from 'valibot'
import { SkeinError } from '../../base/errors.js'
import { decode, encode } from '../../base/wire/codec.js'
import type { Access } from '../../model/nodes/access.js'
import { checkLabels, checkNodeName } from '../../model/nodes/check-node.js'
import type { Availability } from '../../model/nodes/node.js'
import { mapOf } from '../../model/validate.js'
import type { AcceptorState, PaxosRequest, PaxosResponse } from './paxos.js'

/** A participant in the founding, with the fields of its future node record. */
export interface FounderInfo {
  readonly id: string
  readonly name: string
  readonly address: string
  readonly availability: Availability
  readonly labels: Readonly<Record<string, string>>
  /** True for a peer without a directory, otherwise omitted. */
  readonly isEphemeral?: boolean
  /** SPKI. */
  readonly publicKey: Uint8Array
}

/** One of the first managers. */
export interface FirstMember extends Omit<FounderInfo, 'publicKey'> {
  readonly raftId: number
  /** DER. */
  readonly certificate: Uint8Array
}

/** The initial state of a cluster. Any founder that has it can write the first records. */
export interface InitialClusterState {
  readonly cluster: string
  /** Encrypts the managers' Raft log and tables. */
  readonly dataKey: Uint8Array
  /** The cluster's root CAs and join tokens. */
  readonly access: Access
  readonly members: readonly FirstMember[]
}

export interface MeetRequest {
  /** The founding token's secret. It is sent only to peers certified by the token's root. */
  readonly secret: string
  /** The number of founders that the sender waits for. */
  readonly expect: number
  readonly from: FounderInfo
  /** Addresses of the participants that the sender knows. */
  readonly known: readonly string[]
  readonly question: PaxosRequest<Uint8Array>
}

export interface MeetResponse {
  readonly from: FounderInfo | undefined
  readonly known: readonly string[]
  readonly answer: PaxosResponse<Uint8Array>
}

/** Size limit in bytes of the encoded initial state. The largest possible founding needs a tenth of it. */
const valueMax = 256 * 1024
const bytes = (max: number) =>
  v.pipe(
    v.instance(Uint8Array),
    v.check((value) => value.length <= max, `at most ${max} bytes`),
  )
/** Applies the store's own validation early: if the first records were rejected, there would be no cluster. */
function passes(check: (value: unknown) => unknown, value: unknown): boolean {
  try {
    check(value)
    return true
  } catch {
    return false
  }
}
const id = v.pipe(v.string(), v.regex(/^[0-9a-z]{12}$/, 'expected 12 characters of [0-9a-z]'))
const address = v.pipe(v.string(), v.nonEmpty(), v.maxLength(255))
const founderFields = {
  id,
  name: v.pipe(
    v.string(),
    v.check((value) => passes(checkNodeName, value), 'expected a node’s name'),
  ),
  address,
  availability: v.picklist(['active', 'pause', 'drain']),
  labels: v.pipe(
    mapOf(v.string(), v.string()),
    v.check((value) => passes(checkLabels, value), 'expected labels'),
  ),
  isEphemeral: v.exactOptional(v.boolean()),
}
const founderSchema = v.object({ ...founderFields, publicKey: bytes(128) })
const ballot = v.object({ round: v.pipe(v.number(), v.safeInteger()), id: v.pipe(v.string(), v.maxLength(12)) })
const value = bytes(valueMax)
const accepted = v.object({ ballot, value })
const known = v.pipe(v.array(address), v.maxLength(64))
const requestSchema = v.object({
  secret: v.pipe(v.string(), v.maxLength(64)),
  expect: v.pipe(v.number(), v.safeInteger()),
  from: founderSchema,
  known,
  question: v.variant('type', [
    v.object({ type: v.literal('hello') }),
    v.object({ type: v.literal('prepare'), ballot }),
    v.object({ type: v.literal('accept'), ballot, value }),
  ]),
})
const responseSchema = v.object({
  from: v.nullish(founderSchema),
  known,
  answer: v.variant('type', [
    v.object({ type: v.literal('present') }),
    v.object({ type: v.literal('promised'), ballot, accepted: v.nullish(accepted) }),
    v.object({ type: v.literal('accepted'), ballot }),
    v.object({ type: v.literal('refused'), promised: ballot }),
    v.object({ type: v.literal('decided'), value }),
    v.object({ type: v.literal('founded') }),
  ]),
})
const state = v.picklist(['trusted', 'retired'])
const certificate = bytes(4096)
const root = v.object({ certificate, cross: v.nullish(certificate), key: v.nullish(bytes(4096)), state })
const initialStateSchema = v.object({
  cluster: id,
  dataKey: bytes(32),
  access: v.object({
    roots: v.array(root),
    tokens: v.object({ manager: bytes(256), worker: bytes(256) }),
    revoked: v.array(v.string()),
  }),
  members: v.pipe(
    v.array(v.object({ ...founderFields, raftId: v.pipe(v.number(), v.safeInteger()), certificate })),
    v.minLength(1),
  ),
})
/** `root` identifies the token. A Paxos promise made under another token is not binding. */
const acceptorStateSchema = v.object({ root: v.string(), promised: ballot, accepted: v.nullish(accepted), decided: v.boolean() })

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readMeetRequest(input: unknown): MeetRequest {
  return read('join.meet', requestSchema, input)
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readMeetResponse(input: unknown): MeetResponse {
  const { from, known, answer } = read('the answer to join.meet', responseSchema, input)
  const full = answer.type === 'promised' ? { ...answer, accepted: answer.accepted ?? undefined } : answer
  return { from: from ?? undefined, known, answer: full }
}

export function encodeInitialState(beginning: InitialClusterState): Uint8Array {
  return encode(beginning)
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function decodeInitialState(packed: Uint8Array): InitialClusterState {
  const { access, ...rest } = read('a beginning', initialStateSchema, decode(packed, valueMax))
  const roots = access.roots.map((each) => ({ ...each, cross: each.cross ?? undefined, key: each.key ?? undefined }))
  // The first leader makes the keyring, once there is a record.
  return { ...rest, access: { ...access, roots, keyring: undefined } }
}

export function encodeAcceptorState(root: string, memory: AcceptorState<Uint8Array>): Uint8Array {
  return encode({ root, ...memory })
}

/** Undefined if the state was saved under another token. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function decodeAcceptorState(root: string, packed: Uint8Array): AcceptorState<Uint8Array> | undefined {
  const { root: its, accepted, ...rest } = read('the memory of a founding', acceptorStateSchema, decode(packed, 2 * valueMax))
  return its === root ? { ...rest, accepted: accepted ?? undefined } : undefined
}

/** The chosen initial state; undefined if no decision is known. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readDecided(packed: Uint8Array): InitialClusterState | undefined {
  const { decided, accepted } = read('the memory of a founding', acceptorStateSchema, decode(packed, 2 * valueMax))
  return decided && accepted ? decodeInitialState(accepted.value) : undefined
}

function read<S extends v.GenericSchema>(what: string, schema: S, input: unknown): v.InferOutput<S> {
  const result = v.safeParse(schema, input)
  if (result.success) return result.output
  const path = v.getDotPath(result.issues[0]) ?? what
  throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', `${what}: ${path}: ${result.issues[0].message}`, { path })
}
