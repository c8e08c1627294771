/**
 * The rules of Raft that students can switch off in the Raft lab, to see what breaks. The production Raft core has no flags for
 * this, so each switch patches a simulated server's instance.
 */
import { ErrSnapshotTemporarilyUnavailable, type Message, type RawNode } from '../../raft/core/index.js'

type Core = RawNode['raft']

interface Switch {
  readonly title: string
  /** What a server does while the rule is off. */
  readonly without: string
  override(core: Core): void
}

export const raftRules = {
  'up-to-date': {
    title: 'Up-to-date check',
    without: 'A server votes without comparing logs (§5.4.1).',
    override({ log }) {
      log.isUpToDate = () => true
    },
  },
  'current-term': {
    title: 'Commit own term only',
    without: "A leader commits an older term's entry as soon as a majority has it (§5.4.2).",
    override({ log }) {
      const commit = log.maybeCommit.bind(log)
      log.maybeCommit = (index, term) => commit(index, log.term(index) ?? term)
    },
  },
  'one-vote': {
    title: 'One vote a term',
    without: 'A server votes for every candidate that asks (§5.2).',
    override: (core) =>
      beforeStep(core, (m) => {
        // The core repeats its vote for the candidate that already has it.
        if (m.type === 'MsgVote' && m.term === core.term && core.log.isUpToDate(m.index, m.logTerm)) core.vote = m.from
        return m
      }),
  },
  'quorum-read': {
    title: 'Reads ask a majority',
    without: 'A leader answers a read without confirming that it still leads (§8).',
    // Set after construction, because the constructor rejects lease-based reads if nothing ends the lease.
    override: (core) => setOptions(core, { readOnlyOption: 'lease' }),
  },
  'one-change': {
    title: 'One change at a time',
    without: 'A leader starts a change of members while another is pending (thesis §4.1).',
    override: (core) => setOptions(core, { disableConfChangeValidation: true }),
  },
  majority: {
    title: 'Commit by majority',
    without: 'A leader commits what is on its own disk (§5.3).',
    override(core) {
      const commit = core.log.maybeCommit.bind(core.log)
      core.log.maybeCommit = (index, term) => commit(Math.max(index, core.tracker.ackedIndex(core.id)), term)
    },
  },
  'random-timeouts': {
    title: 'Random timeouts',
    without: 'Every election timeout is 400 ms (§5.2).',
    override(core) {
      setOptions(core, { random: () => 0 })
      core.randomizedElectionTimeout = core.options.electionTick
    },
  },
  'term-check': {
    title: 'Term check',
    without: 'Followers obey the leader of an older term, and a leader overlooks the terms of their replies (§5.1).',
    override: (core) =>
      beforeStep(core, (m) => {
        const isFromOldLeader = (m.type === 'MsgApp' || m.type === 'MsgHeartbeat') && m.term < core.term
        const isNewerReply = (m.type === 'MsgAppResp' || m.type === 'MsgHeartbeatResp') && m.term > core.term
        return (core.state === 'StateLeader' ? isNewerReply : isFromOldLeader) ? { ...m, term: core.term } : m
      }),
  },
  'send-snapshots': {
    title: 'Send snapshots',
    without: 'A leader never sends its snapshot (§7).',
    override({ log }) {
      log.snapshot = () => {
        throw ErrSnapshotTemporarilyUnavailable
      }
    },
  },
} satisfies Record<string, Switch>

export type RaftRule = keyof typeof raftRules

export const ruleNames = Object.keys(raftRules) as readonly RaftRule[]
/** The page always offers these switches. Each other rule is switched by its lesson or by a link. */
export const mainRules: readonly RaftRule[] = ['up-to-date', 'current-term', 'one-vote', 'quorum-read', 'one-change']

/** The list of rules that are off, after one switch was set. Such lists are always in the order of `ruleNames`. */
export function toggleRule(off: readonly RaftRule[], rule: RaftRule, to: 'on' | 'off'): RaftRule[] {
  return ruleNames.filter((each) => (each === rule ? to === 'off' : off.includes(each)))
}

function beforeStep(core: Core, change: (m: Message) => Message): void {
  const step = core.step.bind(core)
  core.step = (m) => step(change(m))
}

function setOptions(core: Core, options: Partial<Core['options']>): void {
  Object.assign(core, { options: { ...core.options, ...options } })
}
