/**
 * A property test of endpoint gossip, with random histories of tasks, crashes, restarts, lost messages and partitions. In the
 * end, each manager must list exactly the running tasks, and each worker exactly those on its own networks. `NetworkGossipSim`
 * runs the real gossip of managers (m1, m2) and workers (w1 to w3) in virtual time.
 */
import * as fc from 'fast-check'
import t from 'tap'
import {
  isEndpointGossip,
  NetworkGossipSim,
  networkA,
  networkB,
  serviceA,
  serviceB,
} from '../../../unit/peer/discovery/network-gossip-sim.js'

const nodes = ['m1', 'm2', 'w1', 'w2', 'w3']

/**
 * `run`, `end` and `drain` start a task, complete it, or ask it to stop. `crash` and `leave` stop a node, which the failure
 * detector reports as failed or left. `fail` reports it as failed without stopping it, `cut` partitions it until `heal`, and
 * `pass` advances time. `node` is an index into `nodes`.
 */
type Step =
  | { readonly action: 'run'; readonly service: string; readonly node: number }
  | { readonly action: 'end' | 'drain'; readonly task: number }
  | { readonly action: 'crash' | 'restart' | 'leave' | 'fail' | 'cut'; readonly node: number }
  | { readonly action: 'heal' }
  | { readonly action: 'lossy'; readonly percent: number }
  | { readonly action: 'pass'; readonly ms: number }

const node = fc.integer({ min: 0, max: nodes.length - 1 })
const stepArbitrary: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ action: fc.constant('run' as const), service: fc.constantFrom(serviceA, serviceB), node }),
  },
  { weight: 5, arbitrary: fc.record({ action: fc.constantFrom('end', 'end', 'drain' as const), task: fc.nat({ max: 20 }) }) },
  { weight: 3, arbitrary: fc.record({ action: fc.constantFrom('crash', 'restart', 'leave', 'fail', 'cut' as const), node }) },
  { weight: 1, arbitrary: fc.record({ action: fc.constant('heal' as const) }) },
  { weight: 1, arbitrary: fc.record({ action: fc.constant('lossy' as const), percent: fc.constantFrom(0, 0, 50, 100) }) },
  // Shorter and longer than a worker lingers on a network it has left (5 s).
  { weight: 6, arbitrary: fc.record({ action: fc.constant('pass' as const), ms: fc.constantFrom(50, 200, 1_000, 7_000) }) },
)

/** Runs the steps and repairs all faults. Describes the first node whose endpoints are then wrong, if any. */
async function play(steps: readonly Step[], seed: number): Promise<string | undefined> {
  const sim = await NetworkGossipSim.open(nodes, seed)
  const isUp = (id: string): boolean => sim.nodes.includes(id)
  const running = () => nodes.flatMap((id) => sim.tasksOf(id))
  let slot = 0
  /** Like a restarted peer, the node reports its previous tasks as ended. */
  const restart = async (id: string): Promise<void> => {
    sim.start(id)
    for (const { task } of sim.tasksOf(id)) await sim.report(task.id, 'failed')
  }
  const applyStep = async (step: Step): Promise<void> => {
    const id = 'node' in step ? (nodes[step.node] as string) : ''
    const some = running()
    const chosen = 'task' in step && some.length > 0 ? some[step.task % some.length] : undefined
    switch (step.action) {
      case 'run':
        if (isUp(id)) await sim.runTask(step.service, ++slot, id)
        return
      case 'end':
        if (chosen !== undefined && isUp(chosen.node)) await sim.report(chosen.task.id, 'complete')
        return
      case 'drain':
        if (chosen !== undefined && isUp(chosen.node)) await sim.desire(chosen.task.id, 'shutdown')
        return
      case 'crash':
      case 'leave':
        if (!isUp(id)) return
        await sim.crash(id)
        return sim.member(id, step.action === 'leave' ? 'left' : 'failed')
      case 'restart':
        if (isUp(id)) await sim.crash(id)
        return await restart(id)
      case 'fail':
        return sim.member(id, 'failed')
      case 'cut':
        return sim.cutOff(id)
      case 'heal':
        return sim.heal()
      case 'lossy':
        sim.loses = (sent) => isEndpointGossip(sent) && sim.random() * 100 < step.percent
        return
      default:
        return sim.run(step.ms)
    }
  }
  for (const step of steps) await applyStep(step)
  sim.heal()
  sim.loses = () => false
  for (const id of nodes) {
    if (isUp(id)) sim.member(id, 'alive')
    else await restart(id)
  }
  sim.run(15_000)
  const tasksOn = (service: string): string =>
    running()
      .flatMap(({ task, node: on }) => (task.service === service ? [`${task.id} on ${on}`] : []))
      .sort()
      .join()
  for (const id of nodes) {
    for (const [service, network] of [
      [serviceA, networkA],
      [serviceB, networkB],
    ] as const) {
      const mayKnow = id.startsWith('m') || sim.tasksOf(id).some(({ task }) => task.service === service)
      const found = sim.process(id).endpoints.list({ service })
      const displayed = found
        .map(({ task, node: on }) => `${task} on ${on}`)
        .sort()
        .join()
      const expected = mayKnow ? tasksOn(service) : ''
      if (displayed !== expected) return `${id} shows of ${network.name}: ${displayed}; what runs and it may know is: ${expected}`
    }
  }
  return undefined
}

/**
 * Regression: a worker left a network, returned and wrote as many rows (gossiped endpoints) as before, so different rows had
 * equal counts.
 */
const cameBackWithAsMany: Step[] = [
  { action: 'run', service: serviceA, node: 2 },
  { action: 'pass', ms: 1_000 },
  { action: 'end', task: 0 },
  { action: 'pass', ms: 7_000 },
  { action: 'run', service: serviceA, node: 2 },
  { action: 'run', service: serviceA, node: 2 },
]

/** Regression: a task ended while all managers were down. They lost their rows, and only a reader still held the stale one. */
const endedWhileAllForgot: Step[] = [
  { action: 'crash', node: 0 },
  { action: 'run', service: serviceA, node: 2 },
  { action: 'run', service: serviceA, node: 3 },
  { action: 'pass', ms: 1_000 },
  { action: 'end', task: 0 },
  { action: 'crash', node: 1 },
]

/**
 * Regression: a row reached a reader after its owner had left and managers had dropped it. The owner returned without the task.
 */
const leftAndCameBack: Step[] = [
  { action: 'run', service: serviceB, node: 2 },
  { action: 'run', service: serviceB, node: 3 },
  { action: 'pass', ms: 200 },
  { action: 'leave', node: 3 },
  { action: 'run', service: serviceA, node: 0 },
  { action: 'run', service: serviceA, node: 0 },
  { action: 'pass', ms: 50 },
]

t.test(
  'after any tasks, drains, crashes, restarts, partitions and losses each node shows exactly what runs on its networks',
  async (t) => {
    const histories = fc.assert(
      fc.property(fc.array(stepArbitrary, { minLength: 3, maxLength: 40 }), fc.nat(), async (steps, seed) => {
        const fault = await play(steps, seed)
        if (fault !== undefined) throw new Error(fault)
      }),
      {
        numRuns: Number(process.env.SKEIN_RUNS ?? 60),
        examples: [
          [cameBackWithAsMany, 0],
          [endedWhileAllForgot, 0],
          [leftAndCameBack, 0],
        ],
      },
    )
    await t.resolves(histories, 'in all histories')
  },
)
