/**
 * Tests `Timeline`, the deterministic simulation behind the Raft lab, a teaching page. A run is encoded in a link: `script` lists
 * `TIME_MS:ACTION:ARGUMENT` steps, `at` is the time to run to, and `off` disables Raft rules.
 *
 * Most actions take a server: `timeout` starts its election, `propose` sends it a write, `split` partitions it off, `slow` and
 * `fast` set its disk speed, and `wipe` erases its disk. `block:A:B` drops messages from A to B. `drop`, `delay` and `double`
 * take the ID of a message in flight. `hold` and `release` stop and restart the election timers.
 */
import t from 'tap'
import { pick, randomBelow, seededRandom } from '../../../../lib/base/random.js'
import { actionsMax, formatLink, parseLink, runMaxMs } from '../../../../lib/lab/raft-lab/link.js'
import { type RaftRule, ruleNames } from '../../../../lib/lab/raft-lab/rules.js'
import { SafetyChecker } from '../../../../lib/lab/raft-lab/safety.js'
import { Timeline } from '../../../../lib/lab/raft-lab/timeline.js'

const open = (fragment: string) => new Timeline(parseLink(fragment))
/** The lab's commentary on a run, one timed line per event. */
const storyOf = ({ cluster }: Timeline) => cluster.annotations.map(({ atMs, text }) => `${atMs} ${text}`).join('\n')
const elected = 'servers=3&script=0:timeout:1'

/** Plays 100 random actions. */
function disturb(seed: number, extra: 'wipe'[] = [], off: readonly RaftRule[] = []): Timeline {
  const random = seededRandom(seed)
  const run = open(`seed=${seed}&servers=${3 + (seed % 7)}&prevote=${seed % 2}&checkquorum=${(seed >> 1) % 2}&off=${off.join()}`)
  const faults = ['crash', 'restart', 'pause', 'resume', 'resume', 'slow', 'fast', 'split', 'timeout', ...extra] as const
  const requests = ['propose', 'propose', 'read', 'snapshot', 'transfer', 'promote', 'remove'] as const
  for (let round = 0; round < 25; round++) {
    const { servers, network, nowMs } = run.cluster
    run.seek(nowMs + randomBelow(random, 500))
    run.perform(pick(random, faults)!, pick(random, [...servers.keys()])!)
    run.perform(pick(random, requests)!, pick(random, [...servers.keys()])!)
    run.perform(pick(random, ['drop', 'delay', 'double'] as const)!, pick(random, [...network.flights.keys()]) ?? 1)
    run.perform(pick(random, ['heal', 'heal', 'add'] as const)!)
  }
  return run
}

t.test('random faults break no property, and the link replays them', async (t) => {
  for (let seed = 1; seed <= 14; seed++) {
    const run = disturb(seed)
    t.same([...run.cluster.safety.broken], [], `seed ${seed}`)
    t.notMatch(storyOf(run), /stops itself|undefined/)
    t.equal(storyOf(open(formatLink(run.link))), storyOf(run))
    t.doesNotThrow(() => disturb(seed, ['wipe']), 'erased disks do not stop the lab')
  }
})

t.test('with rules off, random faults do not stop the lab, and each violation has a cause', async (t) => {
  for (let seed = 1; seed <= 12; seed++) {
    const random = seededRandom(seed)
    const off = ruleNames.filter(() => random() < 0.5)
    const run = disturb(seed, [], off)
    t.notMatch(storyOf(run), 'undefined')
    t.same(
      run.cluster.violations.filter(({ cause }) => cause === undefined),
      [],
      `seed ${seed}`,
    )
  }
})

t.test('the client sees each request answered, refused or abandoned', async (t) => {
  for (const [script, responses] of [
    ['500:read:2,700:propose:2,1000:read:3', ['x is unset', 'done', 'x=1']],
    ['0:propose:2,0:read:2', ['refused', 'refused']],
    ['500:propose:1,500:read:1,510:crash:1', ['outcome unknown', 'no answer']],
    ['500:split:1,500:propose:1,500:read:1,2500:heal', ['outcome unknown', 'no answer']],
    ['500:split:1,500:propose:1,500:read:1', ['waiting', 'waiting']],
    ['500:block:1:3,500:propose:3,700:snapshot:1,800:heal', ['done']],
  ] as const) {
    const { requests } = open(`at=4000&${elected},${script}`).cluster.client
    t.same(
      requests.map(({ answer }) => answer),
      responses,
      script,
    )
  }
})

t.test('another server leads within 5 s of a crash, at every size', async (t) => {
  for (let seed = 1; seed <= 14; seed++)
    t.ok(open(`seed=${seed}&servers=${3 + (seed % 7)}&script=0:timeout:1,500:crash:1&at=5500`).cluster.leader, `seed ${seed}`)
})

t.test('each action has its effect', async (t) => {
  for (const [script, expected] of [
    ['500:transfer:3', /At the leader's request.*S3 leads term 2/s],
    ['500:slow:2,500:slow:3,500:propose:1', /880 S1 commits entry 2/],
    ['500:slow:1,500:split:1,500:propose:1,600:restart:1,600:heal,600:fast:1,610:timeout:1', /S1 appends entry 2 \(no-op/],
    ['500:pause:1,2500:resume:1', /2510 S1 sees the newer term/],
    ['500:block:2:1,500:block:3:1&checkquorum=1', /S1 steps down: no majority/],
    ['10:drop:2,10:delay:1', /400 S1 leads/],
    ['10:double:1', /S2 grants.*S2 grants/s],
    ['500:snapshot:1,500:add,1200:promote:4,1600:remove:1', /S4 installs.*S1 is switched off.*leads term/s],
    ['500:remove:2', /at least 3 voters/],
    ['500:crash:7', /no server S7/],
    ['500:hold,500:crash:1,2000:release', /only its disk.\n2000 Election timers run again.*leads/s],
  ] as const)
    t.match(storyOf(open(`at=4000&${elected},${script}`)), expected, script)
})

t.test('a step back undoes a step, and an action in the past discards the future', async (t) => {
  const run = open(`${elected},500:crash:1&at=50`)
  const before = storyOf(run)
  run.stepForward()
  t.not(storyOf(run), before)
  run.stepBack()
  t.equal(storyOf(run), before)
  run.perform('slow', 2)
  t.equal(formatLink(run.link), `#seed=1&${elected},50:slow:2&at=50`)
})

t.test('the safety checker notices a leader that lacks or removes an entry', async (t) => {
  const forgetful = open(`${elected},500:crash:1,600:wipe:2,600:wipe:3,600:timeout:2,600:timeout:2&at=1000`)
  t.ok(forgetful.cluster.safety.broken.has('Leader Completeness'))
  const leader = open(`${elected}&at=500`).cluster.leader!.view()
  const safety = new SafetyChecker()
  safety.observe(leader, { ...leader, log: [] })
  t.same([...safety.broken.keys()], ['Leader Append-Only'])
})

t.test('a run ends early once it has sent too many messages', async (t) => {
  const run = open(`${elected}&at=500`)
  run.cluster.network.sent = 99_990
  run.seek(runMaxMs)
  t.ok(run.isOver)
  t.ok(run.cluster.nowMs < 2000)
})

t.test('a bad link is refused with the name of its bad part', async (t) => {
  const scripts = ['crash', '0:constructor', '0:crash', '0:cut:1:x', '-1:heal', '0:heal,'.repeat(actionsMax + 1)]
  for (const link of [
    'seed=x',
    'servers=2',
    'servers=10',
    'off=all',
    'lesson=<b>',
    'challenge=A',
    'present=2',
    `link=${'x'.repeat(70_000)}`,
    `at=${runMaxMs + 1}`,
    ...scripts.map((each) => `script=${each}`),
  ])
    t.throws(() => parseLink(link), { name: 'RangeError', message: new RegExp(`^${link.split('=')[0]}`) })
})
