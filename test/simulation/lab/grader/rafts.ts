/**
 * The source code of correct Raft implementations in many styles, all of which the grader (`skein lab check`) must pass. Most are
 * text edits of `plain`, the model answer in the manual's course.
 */
import { runInNewContext } from 'node:vm'
import { replaceGlobals, setRunning } from '../../../../lib/lab/grader/globals.js'
import { TopLevelGlobals } from '../../../../lib/lab/grader/load.js'
import { type GraderStage, type StageResult, seedsDefault } from '../../../../lib/lab/grader/report.js'
import { runStage } from '../../../../lib/lab/grader/stage.js'
import type { StudentRaft } from '../../../../lib/lab/grader/student-raft.js'
import { read } from '../../../support/documents.js'

export type Edit = readonly [before: string, after: string]

export const plain = read('examples/raft-homework/raft.mjs')

export function edited(source: string, ...edits: readonly Edit[]): string {
  return edits.reduce((text, [before, after]) => {
    if (!text.includes(before)) throw new Error(`the Raft has no "${before}"`)
    return text.replace(before, () => after)
  }, source)
}

/** An edit that inserts `code` at the start of the method with the signature `head`. */
export const atStartOf = (head: string, code: string): Edit => [`  ${head} {\n`, `  ${head} {\n${code}\n`]
const batchOf = (count: number): Edit => ['ENTRIES_MAX = 4', `ENTRIES_MAX = ${count}`]
/** A new leader appends an empty entry of its own term. */
const withNoOp: Edit = ['= 0\n    }\n', '= 0\n    }\nthis.log.push({ term: this.currentTerm, command: null }); this.persist()\n']

/** Variants to which every edit in mistakes.ts can be applied. */
export const styles = {
  plain,
  'whole logs, and slow timers': edited(plain, batchOf(1e6), ['_MS = 50', '_MS = 200'], ['_MS = 150', '_MS = 1500']),
  'a no-op, and batches of 100': edited(plain, withNoOp, batchOf(100)),
  'one entry a message, sent only with heartbeats': edited(
    plain,
    batchOf(1),
    ['this.persist()\n    this.replicate()', 'this.persist()\n'],
    ['= 0\n    }\n    this.replicate()', '= 0\n    }'],
    ['--\n        this.replicateTo(peer)', '--'],
  ),
  'a no-op, one entry a message, a request for every reply, and a timer reset by a newer term': edited(
    plain,
    withNoOp,
    batchOf(1),
    ['this.commit(n)\n    }', 'this.commit(n)\n    }\nif (this.nextIndex[peer] <= this.lastLogIndex()) this.replicateTo(peer)'],
    ['<= this.currentTerm) return\n', '<= this.currentTerm) return\nthis.resetElectionTimer()\n'],
  ),
} as const

/** Asks before each election whether it could win (thesis §9.6). The pre-vote has its own comparison of the logs. */
export const preVoting = edited(
  plain,
  ["'leader') this.startElection()", "'leader') this.poll()"],
  [
    '  startElection() {',
    `preVote({ term, index, logTerm }, reply) {
      const own = this.termAt(this.lastLogIndex())
      reply({ term: this.currentTerm, ok: term >= this.currentTerm && (logTerm - own || index - this.lastLogIndex()) >= 0 })
    }
    poll() {
      const [term, index, yes] = [this.currentTerm, this.lastLogIndex(), new Set([this.host.id])]
      for (const peer of this.host.peers)
        this.host.call(peer, 'preVote', { term, index, logTerm: this.termAt(index) }, (results) => {
          this.observeTerm(results.term)
          if (results.ok && term === this.currentTerm && this.isMajority(yes.add(peer).size)) this.startElection()
        })
    }
    startElection() {`,
  ],
)

const dropsStaleReplies: readonly Edit[] = [
  atStartOf('stillLeads(term, results)', "if (this.role !== 'leader' || term !== this.currentTerm) return false"),
  [
    "'requestVote', args, (results) => {",
    "'requestVote', args, (results) => { if (this.role !== 'candidate' || args.term !== this.currentTerm) return",
  ],
]
/** Leader stickiness: a server refuses to vote while it leads, or within an election timeout of the leader's last message. */
const stickyLeader: readonly Edit[] = [
  ['return false\n', 'return false\nthis.heardAt = Date.now()\n'],
  atStartOf(
    'requestVote(args, reply)',
    "if (this.role === 'leader' || Date.now() - this.heardAt < ELECTION_TIMEOUT_MS) return reply({ term: this.currentTerm })",
  ),
]
const hostWith = (call: string): Edit => ['this.host = host', `this.host = { ...host, call: ${call} }`]

/** A follower takes `leaderCommit` without limiting it. That is safe only if the leader limits it, as `cappedAt` does. */
const trusting: Edit = ['Math.min(leaderCommit, prevLogIndex + entries.length)', 'leaderCommit']
const cappedAt = (index: string): Edit => ['leaderCommit: this.commitIndex', `leaderCommit: Math.min(this.commitIndex, ${index})`]

/** Other safe ways to commit only verified entries. */
export const safeCommits = {
  'a follower that trusts a leaderCommit up to matchIndex': edited(plain, trusting, cappedAt('this.matchIndex[peer]')),
  'a follower that trusts a leaderCommit within the batch': edited(
    plain,
    batchOf(100),
    trusting,
    cappedAt('prevLogIndex + entries.length'),
  ),
  'the end of a request in a field of its own': edited(
    plain,
    [trusting[0], 'Math.min(leaderCommit, args.end)'],
    ['leaderCommit: this', 'end: prevLogIndex + entries.length, leaderCommit: this'],
  ),
  "committing up to a last entry of the leader's term": edited(plain, [
    trusting[0],
    `this.termAt(this.lastLogIndex()) === args.term ? Math.min(leaderCommit, this.lastLogIndex()) : ${trusting[0]}`,
  ]),
}

/** Deviations that the paper or the thesis allows, or that other servers cannot distinguish from network faults. */
export const liberties = {
  ...safeCommits,
  'stale replies dropped unread': edited(plain, ...dropsStaleReplies),
  'loyalty to a living leader': edited(plain, ...stickyLeader),
  'a pre-vote, loyalty and a no-op': edited(preVoting, ...stickyLeader, withNoOp),
  'a pre-vote as a field': edited(
    preVoting,
    ["'preVote', {", "'requestVote', { preVote: true,"],
    atStartOf('requestVote(args, reply)', 'if (args.preVote) return this.preVote(args, reply)'),
  ),
  'requests sent from a timer': edited(plain, hostWith('(...args) => setTimeout(() => host.call(...args), 3)')),
  'pre-votes sent from a timer': edited(preVoting, hostWith('(...args) => setImmediate(() => host.call(...args))')),
  'only the reply to the latest request': edited(
    plain,
    hostWith(
      '(peer, method, args, onReply) => host.call(peer, method, (this[peer] = args), (r) => this[peer] === args && onReply(r))',
    ),
  ),
  'a repeated vote that resets no timer': edited(plain, ['if (voteGranted) {', 'if (voteGranted && this.votedFor === null) {']),
  'step 5 by its letter': edited(
    plain,
    ['this.commit(Math.min(', 'if (leaderCommit > this.commitIndex) this.commit(Math.min('],
    ['Math.max(this.commitIndex, index)', 'index'],
    ['Index > this.commitIndex', 'Index > this.lastApplied'],
  ),
  'a leaderCommit up to matchIndex': edited(plain, [
    'leaderCommit: this.commitIndex',
    'leaderCommit: Math.min(this.commitIndex, this.matchIndex[peer])',
  ]),
  'the shortest timers': edited(plain, ['_MS = 50', '_MS = 15'], ['_MS = 150', '_MS = 50']),
}

export const ticking = read('test/data/rafts/ticking.mjs')

/** Runs a stage in this process, without the grader's limits. No timer can end an endless loop here, but the `vm` module can. */
export async function gradeHere(source: string, stage: GraderStage, count = seedsDefault, from = 1): Promise<StageResult> {
  const url = `data:text/javascript;base64,${Buffer.from(`${source}\n//# sourceURL=file:///raft.mjs`).toString('base64')}`
  const exported = (await import(url)) as { Raft?: StudentRaft['Raft']; default: StudentRaft['Raft'] }
  const subject = { Raft: exported.Raft ?? exported.default, source: 'file:///raft.mjs' }
  const run = (): StageResult => runStage(subject, { stage, seeds: { from, count }, isTraced: false })
  const restore = replaceGlobals(new TopLevelGlobals())
  try {
    return runInNewContext('run()', { run }, { timeout: 120_000 }) as StageResult
  } finally {
    setRunning(undefined)
    restore()
  }
}
