/**
 * Bugs that students make, for testing that the Raft grader (`skein lab check`) catches them. Each is a list of `[before, after]`
 * text replacements in the source of a correct Raft. contributing/internals/grader-rules.md maps the paper's rules
 * to them by name.
 */
import type { GradedProperty, GraderStage } from '../../../../lib/lab/grader/report.js'
import { atStartOf, type Edit } from './rafts.js'

export interface Mistake {
  /** The first stage of the grader that must fail. */
  readonly stage: GraderStage
  /** The rule that the grader must report as broken. */
  readonly rule: GradedProperty
  readonly edits: readonly Edit[]
}

const mistake = (stage: GraderStage, rule: GradedProperty, ...edits: Edit[]): Mistake => ({ stage, rule, edits })
/**
 * Fragments of the correct Raft's source, and helpers that edit it. `atStartOf(head, code)` inserts code at the start of a
 * method. In that Raft, `observeTerm` adopts a newer term, `follow` accepts a leader unless its term is old, and `stillLeads`
 * checks that a reply still applies.
 */
const upToDate = 'args.lastLogTerm > lastTerm || (args.lastLogTerm === lastTerm && args.lastLogIndex >= lastIndex)'
const acknowledged = 'this.acknowledge(peer, prevLogIndex + entries.length)'
const storesVote = 'args.candidateId\n      this.persist()'
const storesEntries = 'if (entries.length > 0) this.persist()'
const isNewer = 'args.lastIncludedIndex > this.commitIndex'
const truncate = 'if (prevLogIndex >= this.lastIncludedIndex) this.log.length = prevLogIndex - this.lastIncludedIndex\n'
const beforeAppending = (code: string): Edit => ['for (const [offset', `${code}for (const [offset`]
const resetIn = (head: string): Edit => atStartOf(head, 'this.resetElectionTimer()')

const onEntries = 'if (!this.follow(args.term)) return'
const onSnapshot = 'if (this.follow(args.term) &&'
const afterEntries = 'if (!this.stillLeads(term, results))'
const afterSnapshot = 'if (this.stillLeads(term, results))'
/** The commit index that a follower may take from an AppendEntries request. */
const learned = 'Math.min(leaderCommit, prevLogIndex + entries.length)'
const sameTerm = 'this.termAt(prevLogIndex) === prevLogTerm'
const ownSnapshot = 'this.compact(index, this.termAt(index), data)'
const installs = 'this.compact(args.lastIncludedIndex, args.lastIncludedTerm, args.data)'
/** Source code that evaluates `call` while `this[method]` is replaced by a no-op. */
const without = (method: string, call: string): string =>
  `((result) => (delete this.${method}, result))((this.${method} = () => {}, ${call}))`
const followsWithout = (snippet: string, method: string): Edit => [
  snippet,
  snippet.replace('this.follow(args.term)', without(method, 'this.follow(args.term)')),
]
const thenStores = (call: string, fields: string): Edit => [call, `${call}; this.host.store({ ...this.host.load(), ${fields} })`]

const toTheEnd = 'Math.min(leaderCommit, this.lastLogIndex())'
const unverified = (...edits: Edit[]): Mistake => mistake('replication', 'state-machine-safety', ...edits)

/** A follower commits entries that no request of its leader has verified. The leader is correct. */
export const unverifiedCommits: Readonly<Record<string, Mistake>> = {
  'committing up to the end of the log': unverified([learned, toTheEnd]),
  'committing up to the end at a heartbeat': unverified([learned, `entries.length ? ${learned} : ${toTheEnd}`]),
  'committing up to the end after entries': unverified([learned, `entries.length ? ${toTheEnd} : ${learned}`]),
  'committing up to the end from a timer': unverified([
    `this.commit(${learned})`,
    `setTimeout(() => this.commit(${toTheEnd}), 50)`,
  ]),
  'committing one entry too many': unverified([learned, `Math.min(${toTheEnd}, prevLogIndex + entries.length + 1)`]),
  'committing up to leaderCommit': unverified([learned, 'leaderCommit']),
  'committing entries that have yet to arrive': unverified(
    [learned, 'leaderCommit'],
    ['lastApplied < this.commitIndex', 'lastApplied < Math.min(this.commitIndex, this.lastLogIndex())'],
  ),
  'committing before the entries are appended': unverified(
    beforeAppending(`this.commit(Math.min(${learned}, this.lastLogIndex()))\n`),
  ),
  'committing at a refused request': unverified(['if (!matches)', `if (!matches) this.commit(${toTheEnd})\nif (!matches)`]),
}

export const mistakes: Readonly<Record<string, Mistake>> = {
  'a timer reset by any message': mistake('election', 'election-timeout', resetIn('observeTerm(term)')),
  'a timer reset by a refused vote': mistake('election', 'election-timeout', resetIn('requestVote(args, reply)')),
  'a timer reset by a deposed leader': mistake('election', 'election-timeout', resetIn('appendEntries(args, reply)')),
  'two votes in a term': mistake('election', 'one-vote', ['&& isFree', '']),
  'a vote cleared by a heartbeat': mistake('election', 'one-vote', ['return false\n', 'return false\nthis.votedFor = null\n']),
  'a vote cleared by a candidate that loses': mistake('election', 'one-vote', [
    'return false\n',
    "return false\nif (this.role === 'candidate') this.votedFor = null\n",
  ]),
  'a vote cleared by a leader that gets no replies': mistake(
    'election',
    'one-vote',
    atStartOf('stillLeads(term, results)', 'this.resetElectionTimer()'),
    atStartOf('becomeLeader()', 'this.resetElectionTimer()'),
    [
      "if (this.role !== 'leader') this.",
      "if (this.role === 'leader') Object.assign(this, { role: 'follower', votedFor: null })\nelse this.",
    ],
  ),
  'believing a stale vote': mistake('election', 'majority-vote', [' || this.currentTerm !== args.term', '']),
  'counting a vote twice': mistake('election', 'majority-vote', ['votes.add(peer)', 'votes.add(votes.size + 10)']),
  'a majority of the peers alone': mistake('election', 'majority-vote', [
    'count > (this.host.peers.length + 1) / 2',
    'count >= this.host.peers.length / 2',
  ]),
  'a heartbeat timer that is never cleared': mistake(
    'election',
    'majority-vote',
    atStartOf('becomeLeader()', 'this.isBeating = true'),
    ["if (this.role === 'leader') for", 'if (this.isBeating) for'],
  ),
  'a misspelt field in a reply': mistake('election', 'liveness', ['results.voteGranted', 'results.voteGarnted']),
  'timeouts that are not random': mistake('election', 'liveness', ['Math.random()', '0']),
  'a vote for an old term': mistake('election', 'one-vote', ['args.term === this.currentTerm && ', '']),
  'a vote that is not repeated': mistake('election', 'repeated-vote', [' || this.votedFor === args.candidateId', '']),
  'a vote kept into the next term': mistake('election', 'liveness', ['= term\n    this.votedFor = null', '= term']),
  "a vote answered with the sender's term": mistake('election', 'current-term', [
    'this.currentTerm, voteGranted',
    'args.term, voteGranted',
  ]),
  'entries accepted from an old term': mistake('election', 'current-term', ['if (term < this.currentTerm) return false', '']),
  "entries answered with the sender's term": mistake('election', 'current-term', [
    'this.currentTerm, success: false',
    'args.term, success: false',
  ]),
  'the term of entries ignored': mistake('election', 'current-term', followsWithout(onEntries, 'observeTerm')),
  'the term of a reply to a vote ignored': mistake('election', 'current-term', [
    'this.observeTerm(results.term)\n        if (this.role',
    'if (this.role',
  ]),
  'the term of a reply to entries ignored': mistake('election', 'current-term', [
    afterEntries,
    'if (!this.stillLeads(term, { term }))',
  ]),
  'stepping down without taking the term': mistake('election', 'current-term', [
    afterEntries,
    `if (results.term > this.currentTerm) return (this.role = 'follower')\n${afterEntries}`,
  ]),
  'taking the term without stepping down': mistake('election', 'majority-vote', [
    "this.role = 'follower'\n    this.persist()",
    'this.persist()',
  ]),
  'stepping down for an old term': mistake('election', 'liveness', atStartOf('follow(term)', "this.role = 'follower'")),
  'no timer reset by a vote': mistake('election', 'timer-reset', [
    'this.persist()\n      this.resetElectionTimer()',
    'this.persist()',
  ]),
  'no timer reset by a heartbeat': mistake('election', 'timer-reset', followsWithout(onEntries, 'resetElectionTimer')),
  'an election in the same term': mistake('election', 'current-term', ['this.currentTerm++', 'this.currentTerm ||= 1']),
  'no vote for itself': mistake('election', 'one-vote', ['this.votedFor = this.host.id', 'this.votedFor = null']),
  'asking only some servers': mistake('election', 'liveness', [
    "this.host.call(peer, 'requestVote'",
    "if (this.host.peers.indexOf(peer) < this.host.peers.length / 2) this.host.call(peer, 'requestVote'",
  ]),
  'counting a refusal': mistake('election', 'majority-vote', ['if (results.voteGranted) ', '']),
  'a candidate that refuses the winner': mistake(
    'election',
    'timer-reset',
    atStartOf('follow(term)', "if (this.role === 'candidate' && term === this.currentTerm) return false"),
  ),
  'no second election': mistake('election', 'election-timeout', [
    "if (this.role !== 'leader') this.",
    "if (this.role === 'follower') this.",
  ]),
  'no heartbeats while idle': mistake('election', 'liveness', ['setInterval(() => this.replicate()', 'setInterval(() => {}']),

  'no up-to-date check': mistake('replication', 'election-restriction', [upToDate, 'true']),
  'a misspelt field that is sent': mistake(
    'replication',
    'interface',
    ['lastLogTerm: this', 'lastLogterm: this'],
    [upToDate, upToDate.replaceAll('LogTerm', 'Logterm')],
  ),
  'a misspelt field that is read': mistake('replication', 'liveness', ['args.lastLogTerm >', 'args.lastLogterm >']),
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
  'the term of a refused candidate ignored': mistake(
    'replication',
    'current-term',
    ['this.observeTerm(args.term)', ''],
    ['const isFree', 'if (isUpToDate) this.observeTerm(args.term)\nconst isFree'],
  ),
  'the check by term and length': mistake('replication', 'liveness', [
    upToDate,
    'args.lastLogTerm >= lastTerm && args.lastLogIndex >= lastIndex',
  ]),
  'no timer reset by refused entries': mistake(
    'replication',
    'timer-reset',
    followsWithout(onEntries, 'resetElectionTimer'),
    beforeAppending('this.resetElectionTimer()\n'),
  ),
  'no check of prevLogTerm': mistake('replication', 'state-machine-safety', [sameTerm, 'prevLogIndex <= this.lastLogIndex()']),
  'keeping a conflicting entry': mistake('replication', 'state-machine-safety', [
    'this.termAt(index) === entry.term',
    'index <= this.lastLogIndex()',
  ]),
  'keeping the entries after a conflict': mistake('replication', 'acknowledged-entries', [
    'this.log.length = index - this.lastIncludedIndex - 1\n      this.log.push(entry)',
    'this.log[index - this.lastIncludedIndex - 1] = entry',
  ]),
  'appending an entry twice': mistake('replication', 'state-machine-safety', [
    'entry.term) continue',
    'entry.term) { this.log.push(entry); continue }',
  ]),
  ...unverifiedCommits,
  'committing whatever arrives': mistake('replication', 'commit-rule', [learned, 'prevLogIndex + entries.length']),
  'a commitIndex that falls': mistake('replication', 'commit-index', ['Math.max(this.commitIndex, index)', 'index']),
  'applying only the last committed entry': mistake('replication', 'state-machine-safety', [
    'this.lastApplied++',
    'this.lastApplied = this.commitIndex',
  ]),
  'a command applied at once': mistake('replication', 'commit-rule', [
    'command })\n',
    'command }); this.commit(this.lastLogIndex())\n',
  ]),
  'a command taken by a follower': mistake('replication', 'state-machine-safety', ["if (this.role !== 'leader') return\n", '']),
  'matchIndex kept from an earlier term': mistake('replication', 'commit-rule', [
    'this.matchIndex[peer] = 0',
    'this.matchIndex[peer] ??= 0',
  ]),
  'a commit that waits for the next entry': mistake('replication', 'liveness', ['[other] >= n', '[other] > n']),
  'nextIndex that never steps back': mistake('replication', 'liveness', ['&& prevLogIndex > 0', '&& false']),

  'a term that is not stored': mistake('persistence', 'current-term', ["'follower'\n    this.persist()", "'follower'"]),
  "a refused candidate's term that is not stored": mistake('persistence', 'current-term', [
    'this.observeTerm(args.term)',
    without('persist', 'this.observeTerm(args.term)'),
  ]),
  'a lastApplied that is stored': mistake(
    'persistence',
    'state-machine-safety',
    ['this.lastApplied = this.lastIncludedIndex', 'this.lastApplied ??= 0'],
    ['this.host.store({', 'this.host.store({ lastApplied: this.lastApplied,'],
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
  'no compaction': mistake('snapshots', 'compaction', [ownSnapshot, '']),
  'a snapshot accepted from an old term': mistake('snapshots', 'current-term', [
    onSnapshot,
    'if ((this.follow(args.term), true) &&',
  ]),
  "a snapshot answered with the sender's term": mistake('snapshots', 'current-term', [
    '    reply({ term: this.currentTerm })',
    'reply({ term: args.term })',
  ]),
  'the term of a snapshot ignored': mistake('snapshots', 'current-term', followsWithout(onSnapshot, 'observeTerm')),
  'the term of a reply to a snapshot ignored': mistake('snapshots', 'current-term', [
    afterSnapshot,
    'if (results.term === term && this.stillLeads(term, results))',
  ]),
  'no timer reset by a snapshot': mistake('snapshots', 'timer-reset', followsWithout(onSnapshot, 'resetElectionTimer')),
  'a timer reset by an old snapshot': mistake('snapshots', 'election-timeout', resetIn('installSnapshot(args, reply)')),
  'an installed snapshot that is not stored': mistake('snapshots', 'acknowledged-entries', [
    installs,
    without('persist', installs),
  ]),
  'a snapshot stored without the vote': mistake('snapshots', 'one-vote', thenStores(ownSnapshot, 'votedFor: null')),
  'a snapshot stored without the term': mistake('snapshots', 'current-term', thenStores(ownSnapshot, 'currentTerm: 0')),
  'a snapshot stored without the log': mistake('snapshots', 'acknowledged-entries', thenStores(ownSnapshot, 'log: []')),
  'a snapshot installed without the vote': mistake('snapshots', 'one-vote', thenStores(installs, 'votedFor: null')),
  'a snapshot installed without the log': mistake('snapshots', 'acknowledged-entries', thenStores(installs, 'log: []')),
  'a diverged log kept after a snapshot': mistake('snapshots', 'acknowledged-entries', [
    'this.termAt(index) === term ?',
    'true ?',
  ]),
  'an installed snapshot that is not restored': mistake('snapshots', 'state-machine-safety', [
    'this.host.restore(args.lastIncludedIndex, args.data)',
    '',
  ]),
  'entries dropped if they begin before the snapshot': mistake(
    'snapshots',
    'acknowledged-entries',
    beforeAppending('if (prevLogIndex >= this.lastIncludedIndex) '),
    [learned, `Math.min(${learned}, this.lastLogIndex())`],
  ),
  'the check by a log without its snapshot': mistake('snapshots', 'election-restriction', [
    'lastTerm = this.termAt(lastIndex)',
    'lastTerm = this.log.at(-1)?.term ?? 0',
  ]),
  'matchIndex beyond the snapshot': mistake('snapshots', 'commit-rule', [
    'this.acknowledge(peer, lastIncludedIndex)',
    'this.acknowledge(peer, this.lastLogIndex())',
  ]),
}
