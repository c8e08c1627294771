// Tests work that may run in only one process at a time: locks, singletons, leader callbacks and cron jobs. In a cluster
// simulated in virtual time, `playFaults` kills, pauses and disconnects processes, changes the leader and shifts clocks.
//
// Each process competes for the work in `runWorkload`. A holder records an action every 100 ms with its fencing token (`fence`),
// which rises with each acquisition. `violations` reports an action under an old token after a newer holder began, and a
// scheduled time that started twice. Only the cron job `run-once` may repeat a lost run. SKEIN_SEEDS=500 runs more seeds.
import t from 'tap'
import { SimCluster } from '../../../unit/features/coordination/sim-cluster.js'
import { openHarness } from '../../../unit/protocol/store/harness.js'
import { type HolderEvent, idleSince, runWorkload, violations } from './history.js'
import { playFaults } from './sim-faults.js'

async function simulate(seed: number, clockRate?: number) {
  const cluster = await SimCluster.open(seed)
  const history: HolderEvent[] = []
  const { signal: stopped } = new AbortController()
  const recorder = {
    stopped,
    leaseMs: 2_000,
    nowMs: () => cluster.nowMs,
    record: (event: HolderEvent) => void history.push(event),
  }
  await playFaults(cluster, ({ app, clock }) => runWorkload(app, { ...recorder, clock }), clockRate)
  await cluster.run(10_000)
  // `idle` names the work that no process did in the last two seconds.
  return { history, harness: cluster.harness, idle: idleSince(history, cluster.nowMs - 2_000) }
}

t.setTimeout(600_000)

t.test('holders never overlap, no scheduled time runs twice, and all work resumes after the faults', async (t) => {
  let repeats = 0
  for (let seed = 1; seed <= Number(process.env.SKEIN_SEEDS ?? 12); seed++) {
    const { history, idle } = await simulate(seed)
    t.same({ violations: violations(history), idle }, { violations: [], idle: [] }, `seed ${seed}`)
    const times = history.filter(({ name, type }) => name === 'run-once' && type === 'begin').map(({ forMs }) => forMs)
    repeats += times.length - new Set(times).size
  }
  t.ok(repeats > 0, 'the faults caused lost runs')
})

t.test('the checker finds overlaps when the holders’ clocks run at half speed', async (t) => {
  t.match(violations((await simulate(3, 0.5)).history), [/acted under fence/])
})

t.test('a replica that restores a snapshot midway ends with the same rows', async (t) => {
  const { log, store } = (await simulate(2)).harness
  const { store: replica } = await openHarness()
  for (const [at, data] of log.entries()) {
    replica.apply(data, { index: at + 1 })
    if (at % 100 === 99) await replica.restore(replica.snapshot(), { index: at + 1 })
  }
  t.strictSame([...replica.view().leases.rows()], [...store.view().leases.rows()])
})

t.test('the checker allows a repeat that began before a success was listed, but no later one', async (t) => {
  const run = (fence: number): HolderEvent => ({ type: 'begin', name: 'run-once', node: 'a', fence, atMs: fence, forMs: 1 })
  // The run with token 1 is listed as successful, at a moment when the newest run has the token `newestFence`.
  const done = (newestFence: number): HolderEvent => ({
    type: 'done',
    name: 'run-once',
    node: 'a',
    fence: 1,
    atMs: 9,
    newestFence,
  })
  t.same(violations([run(1), run(2), done(2)]), [])
  t.same(violations([run(1), done(1), run(2), done(2)]), ['run-once: time 1 started twice'])
})
