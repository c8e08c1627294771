import { types } from 'node:util'
import createDebug from 'debug'
import { isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { kindOf, warnProcess } from '../../../base/user-code.js'
import { isRaftError, type Message, RaftError, type RaftId, type RawNode, type Snapshot } from '../../core/index.js'
import { corruptFileError } from '../../wal/index.js'
import { otherBootstrapError } from '../disk/bootstrap.js'
import { decodeFrame, frameHead } from './raft-codec.js'

const debug = createDebug('skein:raft')
/** No term or index can plausibly be this far ahead of ours. Adopting such a value would damage the peer. */
const leapMax = 2 ** 32

export interface InboxOptions {
  readonly id: RaftId
  readonly clusterId: string
  /** The log's directory, for corruption errors. */
  readonly dir: string
  /** See `RaftRunnerOptions`. A cluster's managers, which lack it, have a random `clusterId` instead. */
  readonly marksNewMembers?: boolean
  readonly bootstrap?: unknown
}

/**
 * Decodes the frames that arrive from other Raft members, and passes ("steps") their messages to the core. Drops and counts
 * messages that are malformed, impossible or from another cluster.
 */
export class Inbox {
  readonly #id: RaftId
  readonly #node: RawNode
  readonly #head: Uint8Array
  readonly #dir: string
  readonly #mayMeetRival: boolean
  readonly #hasBootstrap: boolean
  #hadWrongArguments = false
  #hadRival = false
  framesReceived = 0
  /** Includes `framesOfOtherCluster` and `framesOfOtherVersion`. */
  framesDropped = 0
  framesOfOtherCluster = 0
  framesOfOtherVersion = 0
  messagesDropped = 0

  constructor({ id, clusterId, dir, marksNewMembers = false, bootstrap }: InboxOptions, node: RawNode) {
    this.#id = id
    this.#node = node
    this.#head = frameHead(clusterId)
    this.#dir = dir
    this.#mayMeetRival = marksNewMembers
    this.#hasBootstrap = bootstrap !== undefined
  }

  /** Entries are views of their frame, and the app's transport may reuse its buffer. Wrong arguments are dropped later. */
  copy(from: RaftId, frame: Uint8Array): Uint8Array {
    if (typeof from === 'number' && types.isUint8Array(frame)) return Buffer.from(frame)
    if (!this.#hadWrongArguments)
      this.#warnOfDrop(
        `raft.receive expected the sender's id as a number and a Uint8Array, got ${kindOf(from)} and ${kindOf(frame)}`,
      )
    this.#hadWrongArguments = true
    return frame
  }

  /** The messages of a frame; undefined if it is malformed, of another cluster or of another version. */
  open(from: RaftId, frame: Uint8Array): readonly Message[] | undefined {
    this.framesReceived++
    try {
      return decodeFrame(this.#head, frame)
    } catch (error) {
      this.framesDropped++
      if (isSkeinError(error, 'ERR_SKEIN_OTHER_CLUSTER') && ++this.framesOfOtherCluster === 1)
        this.#warnOfDrop(`member ${from} sent ${error.message}; give all members the same clusterId`)
      if (isSkeinError(error, 'ERR_SKEIN_WIRE_VERSION')) this.framesOfOtherVersion++
      debug('%d: dropped a frame from %d: %s', this.#id, from, messageOf(error))
      return undefined
    }
  }

  /** The message that announces a snapshot. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_WIRE_VERSION */
  openSnapshot(from: RaftId, frame: Uint8Array): Message & { readonly snapshot: Snapshot } {
    const [message, ...others] = decodeFrame(this.#head, frame)
    if (
      message === undefined ||
      !hasSnapshot(message) ||
      others.length > 0 ||
      !this.#isFor(message, from) ||
      !this.#isPossible(message)
    ) {
      throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', 'frame: expected one MsgSnap from its sender to this peer', { path: 'frame' })
    }
    return message
  }

  /**
   * Steps the messages that are correctly addressed and plausible. Snapshots arrive through `openSnapshot` instead.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT: the log has lost what this peer acknowledged, or the leader's lacks what is committed
   * here. ERR_SKEIN_INVALID_OPTION: the two began with different `bootstrap` lists
   */
  take(from: RaftId, messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.type !== 'MsgSnap' && this.#isFor(message, from) && this.#isPossible(message)) this.step(message)
      else this.messagesDropped++
    }
  }

  /**
   * Steps one message from a peer or from local storage.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT: as `take`
   */
  step(message: Message): void {
    try {
      this.#node.step(message)
    } catch (error) {
      if (isRaftError(error, 'ERR_OTHER_HISTORY')) throw this.#divergedLogError(error)
      if (!(error instanceof RaftError) && !isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) throw error
      this.messagesDropped++
      debug('%d: dropped %s from %d: %s', this.#id, message.type, message.from, messageOf(error))
    }
  }

  #warnOfDrop(reason: string): void {
    warnProcess(`Raft member ${this.#id} drops frames: ${reason}`)
  }

  /** Either of the two may be the one that the app relies on, so neither stops. */
  #warnOfRival(rival: RaftId, term: number): void {
    if (this.#hadRival) return
    this.#hadRival = true
    warnProcess(
      `Raft member ${this.#id}: member ${rival} also leads, in term ${term}, so they are two groups with different data. ` +
        'Only the first members get bootstrap, all with the same list',
    )
  }

  /** False for a message that no peer of a healthy group could send, however delayed. */
  #isPossible({ type, from, term, index, commit, reject, entries }: Message): boolean {
    const { term: ours, lead } = this.#node.basicStatus()
    const isOfNewLeader = from !== lead && term >= ours && (type === 'MsgApp' || type === 'MsgHeartbeat' || type === 'MsgSnap')
    // In our term, a member that has not been elected yet may still hear of the leader that has just left the group to it.
    const isSurelyRival = term > ours || lead === this.#id
    if (isOfNewLeader && this.#mayMeetRival && this.#node.isLastVoter()) {
      if (isSurelyRival && this.#hasBootstrap) throw otherBootstrapError(this.#id)
      if (isSurelyRival) this.#warnOfRival(from, term)
      return false
    }
    if (isOfNewLeader && lead === this.#id && term === ours) this.#warnOfRival(from, term)
    if (term > ours + leapMax || (type === 'MsgProp' && entries.length === 0)) return false
    const last = this.#node.lastIndex()
    // A follower cannot acknowledge entries beyond the end of our log.
    if (type === 'MsgAppResp' && term === ours && !reject) return index <= last
    if (type !== 'MsgHeartbeat' || term < ours || commit <= last) return true
    if (commit > last + leapMax) return false
    const reason = `the leader says that this peer acknowledged entry ${commit}, and its log ends at ${last}`
    throw corruptFileError(this.#dir, undefined, reason)
  }

  #divergedLogError(cause: RaftError & { readonly terms?: readonly number[] }): SkeinError {
    // No leader has term 1. Its entries are those that `bootstrap` wrote, one for each id.
    if (cause.terms?.includes(1)) return otherBootstrapError(this.#id, { cause })
    const message =
      `${this.#dir}: ${cause.message}. A member was put back to an older copy, or lost its disk, and then elected a leader that lacks what was acknowledged before. ` +
      'This peer may be the last one that has it: keep a copy of this directory. To go on with what the leader has, remove the data directory and let ' +
      'this peer join again as a new member. To go on with what this peer has, stop all others for ever and run `skein raft recover` here'
    return new SkeinError('ERR_SKEIN_CORRUPT', message, { file: this.#dir }, { cause })
  }

  /** Checks recipient and sender. Only MsgTransferLeader may name another peer in `from`: the transfer target. */
  #isFor({ type, to, from: named }: Message, from: RaftId): boolean {
    return to === this.#id && (type === 'MsgTransferLeader' || (named === from && named !== this.#id))
  }
}

export function hasSnapshot(message: Message): message is Message & { readonly snapshot: Snapshot } {
  return message.snapshot !== null
}
