/**
 * Defines and validates the options of the Raft core, the algorithm without I/O. The runner is the code that connects the core to
 * a disk, a clock and a network. "Thesis" refers to Ongaro's 2014 dissertation on Raft.
 */

import { SkeinError } from '../../base/errors.js'
import { type Random, seededRandom } from '../../base/random.js'
import type { RequiredDefined } from '../../base/required-defined.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import type { RaftId, Storage } from './state.js'

/** Options of one peer's core, in ticks, counts and bytes. The runner defines how long a tick lasts. */
export interface RaftOptions {
  /** This peer: an integer from 1 to 2^48 - 1, never used before by anyone (thesis §4.4). */
  readonly id: RaftId
  /** Ticks without a leader before asking for votes, above heartbeatTick; each wait is drawn from [n, 2n). */
  readonly electionTick: number
  /** Ticks between a leader's heartbeats, from 1. */
  readonly heartbeatTick: number
  /** The durable log, from which the core reads. The runner writes it. */
  readonly storage: Storage
  /**
   * Highest index that the state machine has already applied. Later entries are handed out. Default: the last compacted index.
   */
  readonly applied?: number | undefined
  /** Bytes of entries in one append message; a single larger entry still travels alone. Default 256 KiB. */
  readonly maxSizePerMsg?: number | undefined
  /** Bytes of committed entries handed out and not yet applied. Default 1 MiB. */
  readonly maxCommittedSizePerReady?: number | undefined
  /** Limit on the bytes of unapplied proposals. Further proposals are dropped ('too-much-uncommitted'). Default 8 MiB. */
  readonly maxUncommittedEntriesSize?: number | undefined
  /** Limit on append messages in flight to one follower. At the limit no more entries are sent. Default 256. */
  readonly maxInflightMsgs?: number | undefined
  /**
   * Limit on entry bytes in flight to one follower, at least maxSizePerMsg. On a slow network, heartbeats queue behind these
   * bytes. Default: the larger of 1 MiB and maxSizePerMsg.
   */
  readonly maxInflightBytes?: number | undefined
  /** Writes go to APPEND_THREAD and APPLY_THREAD as messages and are answered when durable; `advance` is not used. Default false. */
  readonly asyncStorageWrites?: boolean | undefined
  /**
   * A leader steps down after electionTick without contact to a quorum. Followers with an active leader ignore vote requests.
   * Default false.
   */
  readonly checkQuorum?: boolean | undefined
  /** Ask whether an election could be won before raising the term (thesis §9.6). Default false. */
  readonly preVote?: boolean | undefined
  /**
   * Makes each heartbeat response a promise not to vote or campaign for electionTick ticks. The value is the minimum duration of
   * those ticks, in the unit of the runner's clock. The promise also binds at startup, because the peer may have made one before
   * restarting. The peer ignores `forgetLeader` and may hold a lease as leader. Requires checkQuorum. Default 0: no promise.
   */
  readonly votePromise?: number | undefined
  /**
   * Numbers the heartbeats, so that a runner can measure round trips from the responses. Implied by `votePromise`. Default false.
   */
  readonly numberedHeartbeats?: boolean | undefined
  /** How reads are confirmed: 'safe' by a round of heartbeats, 'lease' by trust in clocks (needs checkQuorum). Default 'safe'. */
  readonly readOnlyOption?: 'safe' | 'lease' | undefined
  /** Followers drop proposals instead of passing them to the leader. Default false. */
  readonly disableProposalForwarding?: boolean | undefined
  /** The layer above guarantees that configuration changes come one at a time. Default false. */
  readonly disableConfChangeValidation?: boolean | undefined
  /** A leader that is removed or made a learner becomes a follower at once. Default false. */
  readonly stepDownOnRemoval?: boolean | undefined
  /**
   * Runs elections exactly as etcd/raft does, for its test scripts only. Default false. This disables three fixes:
   *
   * 1. etcd sends vote requests before term, vote and log are durable. With asynchronous storage, a crashed candidate can repeat
   * the request in the same term with a shorter log and win on the earlier grants.
   *
   * 2. etcd's vote rejections carry no commit index. Voters that never learn that a joint configuration has ended still need the
   * outgoing voters. Those voters have longer logs but may no longer campaign, so no leader is elected.
   *
   * 3. etcd counts a late pre-vote for the present term as one for the next. That can depose a healthy leader.
   */
  readonly electionsAsInEtcd?: boolean | undefined
  /** A sole voter commits an entry once a learner that keeps up has stored it too. Default false. @internal */
  readonly waitsForStandby?: boolean | undefined
  /** The followers of a silent leader campaign in the order of their ids, not after a random wait. Default false. @internal */
  readonly ranksTimeouts?: boolean | undefined
  /** Uniform in [0, 1): spreads election timeouts. Default: a generator seeded with the id. */
  readonly random?: Random | undefined
}

/** Options with defaults filled in and bounds checked. Later code does not validate them again. */
export type ResolvedRaftOptions = RequiredDefined<Omit<RaftOptions, 'applied'>> & { readonly applied: number | undefined }

const MIB = 1024 * 1024

/**
 * Checks the options, and fills in their defaults.
 * @advanced Pass the options to `RawNode`, which checks them and applies the defaults.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION naming the option
 */
export function resolveRaftOptions(options: RaftOptions): ResolvedRaftOptions {
  const maxSizePerMsg = options.maxSizePerMsg ?? MIB / 4
  const resolved: ResolvedRaftOptions = {
    id: options.id,
    electionTick: options.electionTick,
    heartbeatTick: options.heartbeatTick,
    storage: options.storage,
    applied: options.applied,
    maxSizePerMsg,
    maxCommittedSizePerReady: options.maxCommittedSizePerReady ?? MIB,
    maxUncommittedEntriesSize: options.maxUncommittedEntriesSize ?? 8 * MIB,
    maxInflightMsgs: options.maxInflightMsgs ?? 256,
    maxInflightBytes: options.maxInflightBytes ?? Math.max(MIB, maxSizePerMsg),
    asyncStorageWrites: options.asyncStorageWrites ?? false,
    checkQuorum: options.checkQuorum ?? false,
    preVote: options.preVote ?? false,
    votePromise: options.votePromise ?? 0,
    numberedHeartbeats: options.numberedHeartbeats ?? false,
    readOnlyOption: options.readOnlyOption ?? 'safe',
    disableProposalForwarding: options.disableProposalForwarding ?? false,
    disableConfChangeValidation: options.disableConfChangeValidation ?? false,
    stepDownOnRemoval: options.stepDownOnRemoval ?? false,
    electionsAsInEtcd: options.electionsAsInEtcd ?? false,
    waitsForStandby: options.waitsForStandby ?? false,
    ranksTimeouts: options.ranksTimeouts ?? false,
    random: options.random ?? seededRandom(options.id),
  }
  warnOfUnknownOptions('RawNode', options, Object.keys(resolved) as (keyof RaftOptions)[], {
    harm: { applied: 'the entries that were already applied are applied again' },
  })
  checkInteger(resolved, 'id', 1, 2 ** 48 - 1)
  checkInteger(resolved, 'heartbeatTick', 1, Number.MAX_SAFE_INTEGER)
  checkInteger(resolved, 'electionTick', resolved.heartbeatTick + 1, Number.MAX_SAFE_INTEGER)
  if (resolved.applied !== undefined) checkInteger(resolved, 'applied', 0, Number.MAX_SAFE_INTEGER)
  checkInteger(resolved, 'maxInflightMsgs', 1, Number.MAX_SAFE_INTEGER)
  atLeast(resolved, 'maxSizePerMsg', 0)
  atLeast(resolved, 'maxCommittedSizePerReady', 1)
  atLeast(resolved, 'maxUncommittedEntriesSize', 1)
  atLeast(resolved, 'maxInflightBytes', resolved.maxSizePerMsg)
  checkInteger(resolved, 'votePromise', 0, Number.MAX_SAFE_INTEGER)
  for (const name of flags) {
    if (typeof resolved[name] !== 'boolean') throw invalid(name, resolved[name], 'true or false')
  }
  const { readOnlyOption, checkQuorum, votePromise, storage, random } = resolved
  if (readOnlyOption !== 'safe' && readOnlyOption !== 'lease')
    throw invalid('readOnlyOption', readOnlyOption, "'safe' or 'lease'")
  if (readOnlyOption === 'lease' && !checkQuorum) {
    throw invalid('readOnlyOption', readOnlyOption, "'safe', or checkQuorum: true (a lease lasts only while a quorum is heard)")
  }
  if (votePromise > 0 && !checkQuorum) {
    throw invalid('votePromise', votePromise, '0, or checkQuorum: true (votes are refused only with it)')
  }
  if (typeof storage?.initialState !== 'function') throw invalid('storage', storage, 'a Storage')
  if (typeof random !== 'function') throw invalid('random', random, 'a function giving numbers in [0, 1)')
  return Object.freeze(resolved)
}

const flags = [
  'asyncStorageWrites',
  'checkQuorum',
  'preVote',
  'numberedHeartbeats',
  'disableProposalForwarding',
  'disableConfChangeValidation',
  'stepDownOnRemoval',
  'electionsAsInEtcd',
  'waitsForStandby',
  'ranksTimeouts',
] as const

function checkInteger(options: ResolvedRaftOptions, name: keyof RaftOptions, from: number, to: number): void {
  const got = options[name]
  if (Number.isSafeInteger(got) && (got as number) >= from && (got as number) <= to) return
  throw invalid(
    name,
    got,
    to === Number.MAX_SAFE_INTEGER ? `a whole number from ${from}` : `a whole number from ${from} to ${to}`,
  )
}

function atLeast(options: ResolvedRaftOptions, name: keyof RaftOptions, from: number): void {
  const got = options[name]
  if (typeof got === 'number' && got >= from) return
  throw invalid(name, got, `a number of bytes from ${from}`)
}

function invalid(option: keyof RaftOptions, got: unknown, expected: string): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: expected ${expected}, got ${String(got)}`, { option, got })
}
