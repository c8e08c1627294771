// Seeded faults against locks, duties and schedules. SKEIN_SEEDS=500 runs more seeds.
import t from 'tap'
import { pick } from '../../lib/base/random.js'
import { openHarness } from '../store/harness.js'
import { type Act, idleSince, runWorkload, violations } from './history.js'
import { SimCluster } from './sim-cluster.js'

async function simulate(seed: number, rate?: number) {
  const cluster = await SimCluster.open(seed)
  const { random, processes, harness } = cluster
  const history: Act[] = []
  const ids = ['a', 'b', 'c', 'd']
  const unborn = ['e', 'f', 'g', 'h']
  const start = (id: string): void => {
    const { app, clock } = cluster.start(id, rate ?? 0.97 + random() * 0.06)
    const { signal: stopped } = new AbortController()
    void runWorkload(app, { clock, stopped, leaseMs: 2_000, nowMs: () => cluster.nowMs, record: (act) => history.push(act) })
  }
  const add = (): void => {
    const id = unborn.shift() as string
    ids.push(id)
    start(id)
  }
  /** The node leaves for good, and its name can be given to a later process. */
  const remove = (id: string): void => {
    ids.splice(ids.indexOf(id), 1)
    processes.get(id)?.kill()
    processes.delete(id)
    unborn.push(id)
  }
  let term = 0
  const elect = (): (() => void) => {
    const [old, next] = [cluster.leader, pick(random, ids)]
    cluster.elect()
    term++
    for (const [id, each] of processes) if (each.stuckWith === undefined) each.leadsIn(id === next ? term : undefined)
    return () => void old.keeper.stop()
  }
  /** Each fault returns its repair. */
  const faults = (id: string, victim = processes.get(id)!): (() => () => unknown)[] => [
    () => {
      victim.kill()
      return () => start(id)
    },
    () => {
      const stopped = victim.coordinator.stop().then(() => victim.kill())
      return () => cluster.settle(stopped).then(() => start(id))
    },
    () => {
      victim.kill()
      return () => {
        remove(id)
        add()
      }
    },
    () => {
      const stopped = victim.coordinator.stop()
      return async () => {
        await cluster.settle(stopped)
        remove(id)
        if (ids.length < 2) add()
      }
    },
    () => {
      if (ids.length < 6) add()
      return () => undefined
    },
    () => {
      victim.pause()
      return () => victim.resume()
    },
    () => {
      victim.network = 'cut'
      return () => Object.assign(victim, { network: 'up' })
    },
    () => {
      victim.network = 'rejected'
      victim.breakLink()
      return () => Object.assign(victim, { network: 'up' })
    },
    () => {
      victim.stuckWith = cluster.leader
      const stopOld = elect()
      return () => {
        stopOld()
        victim.stuckWith = undefined
        victim.leadsIn(undefined)
      }
    },
    () => {
      const clock = random() < 0.5 ? cluster : victim
      clock.wallShiftMs = pick(random, [-20_000, -3_000, 3_000, 86_400_000])!
      return () => Object.assign(clock, { wallShiftMs: 0 })
    },
  ]
  for (const id of ids) start(id)
  elect()()
  cluster.lossRate = 0.03
  for (let round = 0; round < 12; round++) {
    await cluster.run(random() * 2_000)
    const victims = new Set([pick(random, ids)!, pick(random, ids)!])
    const repairs = [...victims].map((id) => pick(random, faults(id))!())
    await cluster.run(random() * 5_000)
    for (const repair of repairs) await repair()
  }
  cluster.lossRate = 0
  elect()()
  await cluster.run(10_000)
  return { history, harness, idle: idleSince(history, cluster.nowMs - 2_000) }
}

t.setTimeout(600_000)

t.test('holders never overlap, no time starts twice, and all work resumes after the faults', async (t) => {
  let repeats = 0
  for (let seed = 1; seed <= Number(process.env.SKEIN_SEEDS ?? 12); seed++) {
    const { history, idle } = await simulate(seed)
    t.same({ violations: violations(history), idle }, { violations: [], idle: [] }, `seed ${seed}`)
    const times = history.filter(({ name, type }) => name === 'run-once' && type === 'begin').map(({ forMs }) => forMs)
    repeats += times.length - new Set(times).size
  }
  t.ok(repeats > 0, 'the faults caused lost runs')
})

t.test('the judge finds overlaps when the holders’ clocks run at half speed', async (t) => {
  t.match(violations((await simulate(1, 0.5)).history), [/acted under fence/])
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

t.test('the judge allows a repeat that began before a success was listed, and no later one', async (t) => {
  const run = (fence: number): Act => ({ type: 'begin', name: 'run-once', node: 'a', fence, atMs: fence, forMs: 1 })
  const done = (newestFence: number): Act => ({ type: 'done', name: 'run-once', node: 'a', fence: 1, atMs: 9, newestFence })
  t.same(violations([run(1), run(2), done(2)]), [])
  t.same(violations([run(1), done(1), run(2), done(2)]), ['run-once: time 1 started twice'])
})
