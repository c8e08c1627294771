/**
 * Encodes, decodes and classifies the Raft log entries that change membership. In a change, `v` adds a voter, `l` adds a learner,
 * `r` removes a member and `u` updates one. A joint configuration is the transitional state in which decisions need a majority of
 * both the old and the new voters.
 */
import { SkeinError } from '../../base/errors.js'
import type { ConfChange, ConfChangeSingle, Entry, EntryType, RaftId } from './state.js'

/**
 * Encodes a configuration change as ASCII entry data, such as `v3 r1`. The prefix `implicit` or `explicit` marks a transition
 * that is not automatic. An empty automatic change, which leaves a joint configuration, encodes as empty data.
 */
export function encodeConfChange(change: ConfChange): { readonly type: EntryType; readonly data: Uint8Array } {
  const parts = change.changes.map(({ type, nodeId }) => {
    if (!singleForm.test(`${type}${nodeId}`) || !Number.isSafeInteger(nodeId)) {
      throw badChange(`change ${type}${nodeId}: expected one of v, l, r, u and a raft id from 1`)
    }
    return `${type}${nodeId}`
  })
  if (change.v1 === true) {
    if (parts.length !== 1) throw badChange(`a v1 change changes one peer, got ${parts.length}: leave out v1`)
  } else if (change.transition === 'implicit' || change.transition === 'explicit') {
    parts.unshift(change.transition)
  }
  return { type: change.v1 === true ? 'EntryConfChange' : 'EntryConfChangeV2', data: new TextEncoder().encode(parts.join(' ')) }
}

/**
 * Reads the change of members in an entry.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE if the data is not a configuration change
 */
export function decodeConfChange(
  entry: Pick<Entry, 'type' | 'data' | 'index'>,
): ConfChange & Required<Pick<ConfChange, 'transition'>> {
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(entry.data)
  const parts = text === '' ? [] : text.split(' ')
  const transition = parts[0] === 'implicit' || parts[0] === 'explicit' ? parts[0] : 'auto'
  const changes = (transition === 'auto' ? parts : parts.slice(1)).map((word) => parseSingle(word, entry.index))
  if (entry.type === 'EntryConfChangeV2') return { transition, changes }
  if (entry.type === 'EntryConfChange' && transition === 'auto' && changes.length === 1) return { v1: true, transition, changes }
  throw badData(entry.index, `${entry.type} with ${changes.length} changes`)
}

const singleForm = /^([vlru])([1-9]\d{0,15})$/

function parseSingle(word: string, index: number): ConfChangeSingle {
  const [, type, digits] = singleForm.exec(word) ?? []
  const nodeId: RaftId = Number(digits)
  if (type === undefined || !Number.isSafeInteger(nodeId)) throw badData(index, `'${word.slice(0, 40)}'`)
  return { type: type as ConfChangeSingle['type'], nodeId }
}

function badChange(message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_CONF_CHANGE', message, { what: 'encode', reason: 'invalid' })
}

function badData(index: number, got: string): SkeinError {
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', `entry ${index}: expected a configuration change such as 'v3 r1', got ${got}`, {
    path: `entries/${index}/data`,
  })
}

/** True for entries that change the configuration when they are applied. */
export function isConfChange(entry: Pick<Entry, 'type'>): boolean {
  return entry.type !== 'EntryNormal'
}

/** How a change is carried out: leave the joint configuration, change one voter at once, or enter a joint configuration. */
export type ConfChangePlan = 'leave-joint' | 'simple' | 'enter-joint' | 'enter-joint-auto-leave'

/**
 * `v1` is etcd's older format for a single change. An `explicit` transition stays joint until an empty change is proposed. The
 * leader leaves an `implicit` one by itself, and `auto` is joint only for several changes.
 */
export function planConfChange({ v1 = false, transition = 'auto', changes }: ConfChange): ConfChangePlan {
  if (v1) return 'simple'
  if (transition === 'explicit') return 'enter-joint'
  if (transition === 'implicit' || changes.length > 1) return 'enter-joint-auto-leave'
  return changes.length === 0 ? 'leave-joint' : 'simple'
}
