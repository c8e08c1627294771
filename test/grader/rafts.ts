/** Correct Rafts, and the mistakes that students make in them. All are edits of the Raft on the course's page of answers. */
import { runInNewContext } from 'node:vm'
import { replaceGlobals, setRunning } from '../../lib/grader/globals.js'
import { TopLevel } from '../../lib/grader/load.js'
import { type Property, type Stage, type StageResult, seedsDefault } from '../../lib/grader/report.js'
import { runStage } from '../../lib/grader/stage.js'
import type { Subject } from '../../lib/grader/subject.js'
import { page, read } from '../documents.js'

export type Edit = readonly [before: string, after: string]

export const plain = /^```js\n([\s\S]*?)^```$/m.exec(page('guides/course-answers'))?.[1] as string

export function edited(source: string, ...edits: readonly Edit[]): string {
  return edits.reduce((text, [before, after]) => {
    if (!text.includes(before)) throw new Error(`the Raft has no "${before}"`)
    return text.replace(before, () => after)
  }, source)
}

const atStartOf = (head: string, code: string): Edit => [`  ${head} {\n`, `  ${head} {\n${code}\n`]
const batchOf = (count: number): Edit => ['ENTRIES_MAX = 4', `ENTRIES_MAX = ${count}`]
const withNoOp: Edit = ['= 0\n    }\n', '= 0\n    }\nthis.log.push({ term: this.currentTerm, command: null }); this.persist()\n']

/** Every mistake applies to each of these. */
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

export const ticking = read('test/data/rafts/ticking.mjs')

export interface Mistake {
  readonly stage: Stage
  /** The rule that the story must point at. */
  readonly rule: Property
  readonly edits: readonly Edit[]
}

const mistake = (stage: Stage, rule: Property, ...edits: Edit[]): Mistake => ({ stage, rule, edits })
const upToDate = 'args.lastLogTerm > lastTerm || (args.lastLogTerm === lastTerm && args.lastLogIndex >= lastIndex)'
const acknowledged = 'this.acknowledge(peer, prevLogIndex + entries.length)'
const storesVote = 'args.candidateId\n      this.persist()'
const storesEntries = 'if (entries.length > 0) this.persist()'
const isNewer = 'args.lastIncludedIndex > this.commitIndex'
const truncate = 'if (prevLogIndex >= this.lastIncludedIndex) this.log.length = prevLogIndex - this.lastIncludedIndex\n'
const beforeAppending = (code: string): Edit => ['for (const [offset', `${code}for (const [offset`]
const resetIn = (head: string): Edit => atStartOf(head, 'this.resetElectionTimer()')

export const mistakes: Readonly<Record<string, Mistake>> = {
  'a timer reset by any message': mistake('election', 'election-timeout', resetIn('observeTerm(term)')),
  'a timer reset by a refused vote': mistake('election', 'election-timeout', resetIn('requestVote(args, reply)')),
  'a timer reset by a deposed leader': mistake('election', 'election-timeout', resetIn('appendEntries(args, reply)')),
  'two votes in a term': mistake('election', 'one-vote', ['&& isFree', '']),
  'a vote cleared by a heartbeat': mistake('election', 'one-vote', ['return false\n', 'return false\nthis.votedFor = null\n']),
  'believing a stale vote': mistake('election', 'majority-vote', [' || this.currentTerm !== args.term', '']),
  'counting a vote twice': mistake('election', 'majority-vote', ['votes.add(peer)', 'votes.add(votes.size + 10)']),
  'timeouts that are not random': mistake('election', 'liveness', ['Math.random()', '0']),

  'no up-to-date check': mistake('replication', 'election-restriction', [upToDate, 'true']),
  'the check by length alone': mistake('replication', 'election-restriction', [upToDate, 'args.lastLogIndex >= lastIndex']),
  'the check by term alone': mistake('replication', 'election-restriction', [upToDate, 'args.lastLogTerm >= lastTerm']),
  'the check by term or length': mistake('replication', 'election-restriction', ['args.lastLogTerm === lastTerm && ', '']),
  'committing an old term by counting': mistake('replication', 'commit-rule', [' && this.termAt(n) === this.currentTerm', '']),
  'truncating on every append': mistake('replication', 'acknowledged-entries', beforeAppending(truncate)),
  'truncating on every append with entries': mistake(
    'replication',
    'acknowledged-entries',
    beforeAppending(`if (entries.length) ${truncate}`),
  ),
  'believing a stale reply': mistake('replication', 'commit-rule', [' && this.currentTerm === term\n', '\n']),
  'matchIndex from nextIndex and the count': mistake('replication', 'commit-rule', [
    acknowledged,
    'this.acknowledge(peer, this.nextIndex[peer] - 1 + entries.length)',
  ]),
  'matchIndex from the end of the log': mistake('replication', 'commit-rule', [
    acknowledged,
    'this.acknowledge(peer, this.lastLogIndex())',
  ]),
  'matchIndex from an optimistic nextIndex': mistake(
    'replication',
    'commit-rule',
    ["this.host.call(peer, 'appendEntries'", "this.nextIndex[peer] += entries.length\nthis.host.call(peer, 'appendEntries'"],
    [acknowledged, 'this.acknowledge(peer, this.nextIndex[peer] - 1)'],
    ['this.nextIndex[peer] === prevLogIndex + 1 && ', ''],
    ['this.nextIndex[peer]--', 'this.nextIndex[peer] = prevLogIndex'],
    ['= this.matchIndex[peer] + 1', '= Math.max(this.nextIndex[peer], index + 1)'],
  ),

  'a vote that is not stored': mistake('persistence', 'one-vote', [storesVote, 'args.candidateId']),
  'a vote that is not loaded': mistake('persistence', 'one-vote', ['host.load())', 'host.load(), { votedFor: null })']),
  'a vote stored after the reply': mistake(
    'persistence',
    'one-vote',
    [storesVote, 'args.candidateId'],
    ['voteGranted })', 'voteGranted }); this.persist()'],
  ),
  "a candidate's own vote that is not stored": mistake('persistence', 'one-vote', [
    'this.host.store({ currentTerm, votedFor,',
    'this.host.store({ currentTerm, votedFor: votedFor === this.host.id ? null : votedFor,',
  ]),
  'answering before the log is stored': mistake(
    'persistence',
    'acknowledged-entries',
    [storesEntries, ''],
    ['success: true })', 'success: true }); this.persist()'],
  ),
  'a log stored from a timer': mistake('persistence', 'acknowledged-entries', [
    storesEntries,
    'setTimeout(() => this.persist(), 0)',
  ]),
  "a follower's log that is not stored": mistake('persistence', 'acknowledged-entries', [storesEntries, '']),
  "a leader's log that is not stored": mistake('persistence', 'acknowledged-entries', [
    'command })\n    this.persist()',
    'command })',
  ]),

  'an old snapshot installed': mistake('snapshots', 'state-machine-safety', [isNewer, 'true']),
  'a snapshot compared only with the last one': mistake('snapshots', 'state-machine-safety', [
    isNewer,
    'args.lastIncludedIndex > this.lastIncludedIndex',
  ]),
  'a snapshot installed unless it is older than the last one': mistake('snapshots', 'state-machine-safety', [
    isNewer,
    'args.lastIncludedIndex >= this.lastIncludedIndex',
  ]),
  'an old snapshot that discards only the log': mistake('snapshots', 'acknowledged-entries', [
    '    reply({ term: this.currentTerm })',
    `if (args.term === this.currentTerm && args.lastIncludedIndex >= this.lastIncludedIndex) {
      this.log = []; this.compact(args.lastIncludedIndex, args.lastIncludedTerm, args.data); this.commitIndex = this.lastIncludedIndex
    }
    reply({ term: this.currentTerm })`,
  ]),
  'a snapshot that discards the entries after it': mistake('snapshots', 'acknowledged-entries', [
    'this.compact(args.',
    'this.log = []; this.compact(args.',
  ]),
  'a snapshot that is not restored at the start': mistake('snapshots', 'state-machine-safety', [
    'this.snapshot !== null',
    'false',
  ]),
  'no compaction': mistake('snapshots', 'compaction', ['this.compact(index, this.termAt(index), data)', '']),
}

/** Runs a stage in this process, without the grader's limits. No timer can end an endless loop here, but the `vm` module can. */
export async function gradeHere(source: string, stage: Stage, count = seedsDefault, from = 1): Promise<StageResult> {
  const url = `data:text/javascript;base64,${Buffer.from(`${source}\n//# sourceURL=file:///raft.mjs`).toString('base64')}`
  const exported = (await import(url)) as { Raft?: Subject['Raft']; default: Subject['Raft'] }
  const subject = { Raft: exported.Raft ?? exported.default, source: 'file:///raft.mjs' }
  const run = (): StageResult => runStage(subject, { stage, seeds: { from, count }, isTraced: false })
  const restore = replaceGlobals(new TopLevel())
  try {
    return runInNewContext('run()', { run }, { timeout: 120_000 }) as StageResult
  } finally {
    setRunning(undefined)
    restore()
  }
}
