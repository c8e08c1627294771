/**
 * Parses the RPCs that a student's Raft sends in the grader, by the field names of the Raft paper. Other fields and methods are
 * delivered but not checked.
 */

import { formatStudentValue } from './show.js'
import { similarField } from './spelling.js'

export interface StudentEntry {
  readonly term: number
  readonly command: unknown
}

export interface StudentRpc {
  readonly kind: 'requestVote' | 'appendEntries' | 'installSnapshot' | 'other'
  readonly term: number
  /** `lastLogIndex`, `prevLogIndex` or `lastIncludedIndex`. */
  readonly index: number
  /** The term of the entry at `index`. */
  readonly logTerm: number
  /** The last index that the request covers. */
  readonly lastIndex: number
  /** 0 unless the request is appendEntries. */
  readonly leaderCommit: number
}

export type RpcFields = Readonly<Record<string, unknown>>

/** No log comes near this length. The bound keeps the checker's loops short. */
const indexMax = 100_000
const other: StudentRpc = { kind: 'other', term: 0, index: 0, logTerm: 0, lastIndex: 0, leaderCommit: 0 }
const positionFields = {
  requestVote: ['lastLogIndex', 'lastLogTerm'],
  appendEntries: ['prevLogIndex', 'prevLogTerm'],
  installSnapshot: ['lastIncludedIndex', 'lastIncludedTerm'],
} as const

export function isFields(value: unknown): value is RpcFields {
  return typeof value === 'object' && value !== null
}

export function isIndex(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) <= indexMax
}

/** With `depth` of `terms`, a request needs no other field, so that the first stage can pass before there is a log. */
export function readRequest(
  method: string,
  args: RpcFields,
  depth: 'terms' | 'logs',
  reject: (message: string) => never,
): { readonly rpc: StudentRpc; readonly entries: readonly StudentEntry[] } {
  const isKnown = method === 'requestVote' || method === 'appendEntries' || method === 'installSnapshot'
  // A pre-vote promises nothing (thesis §9.6), and neither does a chunk of a snapshot before the last.
  if (!isKnown || args.preVote === true || args.done === false) return { rpc: other, entries: [] }
  const integerField = (name: string): number => {
    const value = args[name]
    if (isIndex(value)) return value
    const misspelt = similarField(args, name)
    if (misspelt !== undefined) reject(`sends ${method} without ${name}. Check the spelling of ${misspelt}`)
    return reject(`sends ${method} with ${name}: ${formatStudentValue(value)}. Expected a whole number from 0`)
  }
  const term = integerField('term')
  if (depth === 'terms') {
    const lastIndex = Array.isArray(args.entries) ? args.entries.length : 0
    return { rpc: { ...other, kind: method, term, lastIndex }, entries: [] }
  }
  const [indexField, termField] = positionFields[method]
  const index = integerField(indexField)
  const logTerm = index === 0 ? 0 : integerField(termField)
  if (method !== 'appendEntries') return { rpc: { ...other, kind: method, term, index, logTerm, lastIndex: index }, entries: [] }
  const entries: unknown = args.entries ?? []
  if (!Array.isArray(entries) || !entries.every((entry) => isFields(entry) && isIndex(entry.term)))
    reject(`sends appendEntries with entries: ${formatStudentValue(entries)}. Expected an array of { term, command }`)
  return {
    rpc: { kind: method, term, index, logTerm, lastIndex: index + entries.length, leaderCommit: integerField('leaderCommit') },
    entries: entries as StudentEntry[],
  }
}

export function isFromLeader({ kind }: StudentRpc): boolean {
  return kind === 'appendEntries' || kind === 'installSnapshot'
}

/** Whether the reply grants the vote, or acknowledges the entries or the snapshot. */
export function isAccepting({ kind, term }: StudentRpc, reply: RpcFields): boolean {
  if (kind === 'installSnapshot') return reply.term === term && reply.success !== false
  return kind !== 'other' && Boolean(kind === 'requestVote' ? reply.voteGranted : reply.success)
}

export function commandOf(number: number): string {
  return `x=${number}`
}

/** The number of a client's command. Anything else in an entry is a no-op, and has the number 0. */
export function numberOf(command: unknown): number {
  return typeof command === 'string' && command.startsWith('x=') ? Number(command.slice(2)) || 0 : 0
}

/** The state machine's data after the entry at `index`. */
export function snapshotOf(index: number): string {
  return `state@${index}`
}
