/**
 * Tests the Raft grader (`skein lab check`) on a few seeds, which cover much because the first seeds are scripted scenarios.
 * mutants.test.ts runs all seeds, for every style and mistake.
 *
 * `plain`, `styles` and the like are the sources of correct Rafts, and `mistakes` are text edits that break them.
 * `gradeHere(source, stage, seedCount, firstSeed)` runs one stage. A failure's "story" is the trace shown to the student.
 */
import t from 'tap'
import { gradedProperties, seedsDefault, stages } from '../../../../lib/lab/grader/report.js'
import { scenarioOf } from '../../../../lib/lab/grader/scenarios/by-seed.js'
import { shrinkSchedule } from '../../../../lib/lab/grader/shrink.js'
import { starterSource } from '../../../../lib/lab/grader/starter.js'
import { page, read } from '../../../support/documents.js'
import { adviceFor, adviceIn } from './advice.js'
import { mistakes, unverifiedCommits } from './mistakes.js'
import { type Edit, edited, gradeHere, liberties, plain, preVoting, safeCommits, styles, ticking } from './rafts.js'

t.setTimeout(180_000)

t.test('correct Rafts of every style pass', async (t) => {
  for (const [style, source] of Object.entries({ ...styles, ...liberties, ticking, preVoting }))
    for (const stage of stages) {
      t.equal((await gradeHere(source, stage, 12)).failure, null, `${style}: ${stage}`)
      t.equal((await gradeHere(source, stage, 3, 350)).failure, null, `${style}: ${stage}, random faults`)
    }
})

t.test('each mistake fails its stage, with the broken rule, a short story and only the matching advice', async (t) => {
  for (const [name, { stage, rule, edits }] of Object.entries(mistakes)) {
    const { failure } = await gradeHere(edited(plain, ...edits), stage)
    // `failure.mistake` is an earlier step that broke a rule and so led to the failure. It is null if there is none.
    t.equal((failure?.mistake ?? failure)?.property, rule, name)
    t.match(adviceIn((failure?.mistake ?? failure)?.message), adviceFor(name), `${name}: the advice fits`)
    t.ok(failure !== null && failure.story.length > 0 && failure.story.length <= 40, `${name}: the story is short`)
    t.equal(failure?.story.filter((step) => step.mistake !== undefined).length, failure?.mistake === null ? 0 : 1)
  }
})

t.test('no style of leader hides a follower that commits unverified entries, and safe followers pass', async (t) => {
  const seeds = Array.from({ length: 60 }, (_, at) => at + 1).filter((seed) =>
    /learns of commits/.test(scenarioOf('replication', seed).scenario.name),
  )
  const passes = async (source: string): Promise<boolean> => {
    for (const seed of seeds) if (!(await gradeHere(source, 'replication', 1, seed)).passed) return false
    return true
  }
  for (const [style, source] of Object.entries({ ...styles, preVoting }))
    t.notOk(await passes(edited(source, ...unverifiedCommits['committing up to the end of the log']!.edits)), style)
  t.notOk(await passes(edited(ticking, ['args.leaderCommit, matchIndex', 'args.leaderCommit, this.last'])), 'ticking')
  for (const [style, source] of Object.entries(safeCommits)) t.ok(await passes(source), style)
})

t.test('one seed replays the same story, with what the code has printed', async (t) => {
  const printing: Edit = ['this.currentTerm++', "this.currentTerm++; console.log('at %d', Date.now(), Math.random())"]
  const source = edited(plain, printing, ['&& isFree', ''])
  const result = await gradeHere(source, 'election')
  t.match(result.failure?.story[0], { text: 'S1 times out; sends requestVote to S2, S3', printed: [/^at \d+ 0\.\d+$/] })
  t.strictSame(await gradeHere(source, 'election', 1, result.failure?.seed ?? 0), result)
})

t.test('the skeleton given to students runs, and fails because no server starts an election', async (t) => {
  t.match((await gradeHere(starterSource, 'election', 1)).failure, {
    property: 'liveness',
    message: /no server has sent requestVote/,
  })
})

t.test('a voter may repeat its vote without comparing logs again', async (t) => {
  const repeating = edited(plain, ['&& isUpToDate', '&& (isUpToDate || this.votedFor === args.candidateId)'])
  t.equal((await gradeHere(repeating, 'replication', 40, 200)).failure, null)
})

t.test('a pre-vote hides no mistake in the real vote', async (t) => {
  for (const name of ['two votes in a term', 'no up-to-date check', 'a vote that is not stored']) {
    const { stage, rule, edits } = mistakes[name]!
    const { failure } = await gradeHere(edited(preVoting, ...edits), stage)
    t.equal((failure?.mistake ?? failure)?.property, rule, name)
  }
})

t.test('timers that are imported from node:timers are simulated too', async (t) => {
  const importing = `import { clearTimeout, setInterval, setTimeout } from 'node:timers'\n${plain}`
  t.equal((await gradeHere(importing, 'election', 2)).failure, null)
})

t.test('a follower that applies entries from a timer is caught with an old snapshot', async (t) => {
  const learned = 'Math.min(leaderCommit, prevLogIndex + entries.length)'
  const later: Edit = [`this.commit(${learned})`, `setTimeout(() => this.commit(${learned}), 30)`]
  const source = edited(plain, later, ...mistakes['an old snapshot installed']!.edits)
  t.match((await gradeHere(source, 'snapshots', 1)).failure, { message: /has already applied/ })
})

t.test('a timer that applies, a pipeline and a pre-vote hide no mistake with snapshots', async (t) => {
  const applyingLater = edited(plain, ['this.commit(n)', 'setTimeout(() => this.commit(n), 10)'])
  const pipelining = edited(
    preVoting,
    ["this.host.call(peer, 'appendEntries'", "this.nextIndex[peer] += entries.length; this.host.call(peer, 'appendEntries'"],
    ['this.nextIndex[peer] === prevLogIndex + 1 && ', ''],
    ['this.nextIndex[peer]--', 'this.nextIndex[peer] = this.matchIndex[peer] + 1'],
  )
  for (const [source, name, seed] of [
    [applyingLater, 'a snapshot that discards the entries after it', 3],
    [pipelining, 'an installed snapshot that is not stored', 108],
    [preVoting, 'a diverged log kept after a snapshot', 13],
  ] as const) {
    t.equal((await gradeHere(source, 'snapshots', 1, seed)).failure, null)
    t.ok((await gradeHere(edited(source, ...mistakes[name]!.edits), 'snapshots', 1, seed)).failure, name)
  }
})

t.test('a stage does not require the features of later stages', async (t) => {
  const forgetful = edited(plain, ['this.host.store(', 'void ('], ['installSnapshot(args', 'unused(args'])
  t.equal((await gradeHere(forgetful, 'replication', 14)).failure, null)
})

t.test('code that misbehaves fails with the reason', async (t) => {
  // Columns: code to run at the start of `clientRequest`, and the expected kind and message of the failure.
  const cases = [
    ['null.length', 'error', /^S1 throws in clientRequest: TypeError: .*raft\.mjs:\d+/],
    ["throw 'no'", 'error', /clientRequest: "no"$/],
    ['this.clientRequest(command)', 'error', /RangeError/],
    ['try { process.exit(0) } catch {}', 'exit', /process\.exit/],
    ["for (;;) console.log('x')", 'flood', /1000 lines/],
    ["for (;;) process.stdout.write('x'.repeat(1e5))", 'flood', /16 MB/],
    ["for (;;) this.host.call(2, 'gossip', {})", 'flood', /2000 messages/],
    ['for (;;) setTimeout(() => {}, 1)', 'flood', /timers/],
    ["this.host.store('x'.repeat(2e6))", 'flood', /1 MB/],
    ['Promise.resolve()', 'interface', /promise/],
    ["this.host.call('2', 'requestVote', {})", 'interface', /host\.peers/],
    ["this.host.call(2, 'appendEntries', { term: 1, prevLogIndex: -1 })", 'interface', /prevLogIndex: -1/],
    ["this.host.call(2, 'gossip', {})", 'interface', /has no method gossip/],
  ] as const
  for (const [code, property, message] of cases) {
    const source = edited(plain, ['clientRequest(command) {', `clientRequest(command) { ${code};`])
    t.match((await gradeHere(source, 'replication', 1)).failure, { property, message }, code)
  }
})

t.test('shrinking keeps only the actions that the failure needs, and stops at its budget', async (t) => {
  const schedule = Array.from({ length: 100 }, (_, at) => at)
  const fails = (left: readonly number[]) => ([3, 50, 51, 97].every((each) => left.includes(each)) ? left : undefined)
  t.strictSame(
    shrinkSchedule(schedule, fails, () => true),
    [3, 50, 51, 97],
  )
  t.strictSame(
    shrinkSchedule(schedule, fails, () => false),
    schedule,
  )
})

t.test('the manual names every property', async (t) => {
  t.strictSame(
    Object.keys(gradedProperties).filter((name) => !page('guides/your-own-raft').includes(`\`${name}\``)),
    [],
  )
})

t.test('each rule in the table of rules names mistakes that are tested', async (t) => {
  const rows = [...read('contributing/internals/grader-rules.md').matchAll(/^\| (?!Rule|---).* \| (.*) \|$/gm)]
  t.ok(rows.length > 40)
  t.strictSame(
    rows.flatMap((row) => row[1]!.split('; ')).filter((name) => !(name in mistakes)),
    [],
  )
})

t.test('the default seeds replay every earlier scenario with snapshots, and leave room for random faults', async (t) => {
  const names = (stage: (typeof stages)[number]) =>
    Array.from({ length: seedsDefault }, (_, at) => scenarioOf(stage, at + 1).scenario.name)
  const earlier = stages
    .slice(0, 3)
    .flatMap(names)
    .filter((name) => !/random faults|, with restarts/.test(name))
  const last = names('snapshots')
  t.strictSame(
    earlier.filter((name) => !last.includes(`${name}, with snapshots and restarts`)),
    [],
  )
  t.ok(last.filter((name) => name === 'random faults').length > 100)
})
