/**
 * Property tests of rolling updates (rollouts): random policies, deploys, drains and failures run on three simulated managers
 * with real Raft. The `#check` methods assert the invariants after every plan. `SKEIN_RUNS` sets the number of scenarios.
 *
 * `nextReport` simulates the workers from a task's command: `v1` to `v3` are healthy, `hangs` never gets healthy, `crashes` fails
 * after 3 s, `missing` cannot start, `unready` never gets ready, and `wavers` is ready for 1 s only. A second word limits that to
 * one slot (replica) or node. The budget is `availability.minRunning`, and the surge is the number of tasks beyond one for each
 * slot.
 */

import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import { presentService } from '../../../../../lib/control/manager/api/present/present.js'
import {
  type CanaryTraffic,
  drainOps,
  isCurrent,
  type Planner,
  planEnforcement,
  planReaping,
  planServices,
  promotionOps,
  redeployOps,
  requestedAbort,
} from '../../../../../lib/control/orchestrator/index.js'
import { fullLayoutOf } from '../../../../../lib/control/orchestrator/layout.js'
import { planService } from '../../../../../lib/control/orchestrator/replicated.js'
import { isMeantToRun, isServing, nodeIsGone } from '../../../../../lib/control/orchestrator/task-predicates.js'
import type { Service } from '../../../../../lib/model/spec/service.js'
import { type CanaryPolicy, canaryCountOf, openCanaryOf, periodOf } from '../../../../../lib/model/tasks/canary.js'
import { defaultMonitorMs, isUnderWay } from '../../../../../lib/model/tasks/rollout.js'
import type { Task } from '../../../../../lib/model/tasks/task.js'
import type { Op } from '../../../../../lib/protocol/store/command.js'
import { brokenInvariants } from '../../../../../lib/protocol/store/invariants.js'
import { nextReport, RolloutSimulation, restoreOps, stopOps } from '../../../../unit/control/orchestrator/rollout/simulation.js'
import { runPlanner } from '../../../../unit/control/orchestrator/run-planner.js'
import { planPlacement } from '../../../../unit/scheduler/plan-placement.js'
import { type Loss, Managers } from './managers.js'

/**
 * In an event, `which` selects a node or task, and `afterMs` passes afterwards. `stop` shuts a node down gracefully, `restore`
 * restores a backup, and `zero` scales to zero.
 */
const scenarioFields = {
  replicas: fc.integer({ min: 2, max: 7 }),
  spare: fc.integer({ min: 1, max: 7 }),
  isGlobal: fc.constantFrom(false, false, false, true),
  cpus: fc.constantFrom(0.1, 0.1, 4),
  update: fc.record(
    {
      order: fc.constantFrom('start-first', 'stop-first'),
      parallelism: fc.integer({ min: 1, max: 3 }),
      delayMs: fc.constant(2_000),
      onFailure: fc.constantFrom('rollback', 'pause', 'continue'),
      maxFailureRatio: fc.constant(0.3),
    },
    { requiredKeys: ['order'], noNullPrototype: true },
  ),
  events: fc.array(
    fc.record({
      afterMs: fc.constantFrom(0, 150, 1_000, 5_250, 12_000, 70_000),
      action: fc.constantFrom(
        'deploy',
        'deploy',
        'deploy',
        'scale',
        'crash',
        'drain',
        'activate',
        'down',
        'up',
        'pause',
        'resume',
        'stop',
        'stop all',
        'restore',
        'all up',
        'zero',
        'label',
      ),
      command: fc.constantFrom('v1', 'v2', 'v3', 'hangs', 'crashes', 'crashes 2', 'missing', 'missing n2'),
      which: fc.nat(2),
    }),
    { minLength: 3, maxLength: 10 },
  ),
  seed: fc.nat(),
}
const scenarios = fc.record(scenarioFields)

/** The version `faulty` runs well, and fails a third of its requests. */
const canaryScenarios = fc.record({
  ...scenarioFields,
  cpus: fc.constantFrom(0.1, 0.1, 0.1, 4),
  canary: fc.record(
    {
      replicas: fc.constantFrom<number | 'all'>(1, 2, 'all'),
      percent: fc.constantFrom(10, 50),
      promote: fc.constantFrom<number | 'manual'>('manual', 0, 20_000),
    },
    { requiredKeys: [], noNullPrototype: true },
  ),
  events: fc.array(
    fc.oneof(
      scenarioFields.events.map(([first]) => first as NonNullable<typeof first>),
      fc.record({
        afterMs: fc.constantFrom(150, 1_000, 5_250, 12_000, 70_000),
        action: fc.constantFrom('deploy', 'deploy', 'deploy', 'promote', 'abort'),
        command: fc.constantFrom('v2', 'v3', 'faulty', 'unready', 'wavers'),
        which: fc.nat(2),
      }),
    ),
    { minLength: 3, maxLength: 10 },
  ),
})
type ValueOf<Drawn> = Drawn extends fc.Arbitrary<infer Value> ? Value : never
type Scenario = (ValueOf<typeof scenarios> | ValueOf<typeof canaryScenarios>) & { readonly canary?: CanaryPolicy }

const placing: Planner = (view, nowMs) => [{ ops: planPlacement(view, nowMs).ops, wakeAtMs: undefined }]

class Simulation {
  readonly managers: Managers
  readonly #scenario: Scenario
  readonly #sim: RolloutSimulation
  /** Decides for each command whether, and at what point, the leader is lost. */
  readonly #loss: () => Loss
  /** The budget: `spare` fewer than the number of replicas. */
  readonly #minRunning: number
  #nowMs: number
  #changes = 0
  /** By command, the longest time for which the simulated workers have run one of its tasks. */
  readonly #ranMs = new Map<string, number>()

  constructor(scenario: Scenario, loss: () => Loss) {
    const { replicas, spare, isGlobal, cpus, update, canary } = scenario
    this.#scenario = scenario
    this.#loss = loss
    this.#minRunning = Math.max(0, (isGlobal ? 3 : replicas) - spare)
    this.#sim = new RolloutSimulation({
      mode: isGlobal ? 'global' : { replicas },
      task: { resources: { reserve: { cpus } } },
      update: { ...update, ...(canary && { canary, skipPortCheck: true }) },
      ...(canary && { routes: [{ host: 'web.test' }] }),
      rollback: { ...update, onFailure: 'pause' },
      availability: { minRunning: this.#minRunning },
    })
    this.#nowMs = this.#sim.nowMs
    this.managers = new Managers(this.#sim.tables)
  }

  get service(): Service {
    return this.managers.tables.service(this.#sim.id) as Service
  }

  /** Tasks on nodes that are up. */
  get #tasks(): readonly Task[] {
    const { tables } = this.managers
    return [...tables.tasks()].filter((task) => !nodeIsGone(tables, task))
  }

  play(): this {
    for (const event of this.#scenario.events) {
      const was = this.service
      this.#recordRunning()
      this.#submitUntilApplied(this.#opsOf(event))
      this.#checkVerdicts(was)
      if (was.rollout?.phase === 'paused' && /scale|zero|label/.test(event.action))
        assert.equal(this.service.rollout?.phase, 'paused', 'labels and replicas resume no rollout')
      this.#run(event.afterMs)
    }
    // A rollout waits without a deadline while no node is ready, or while its service asks for no task.
    if (![...this.managers.tables.nodes()].some(({ state }) => state === 'ready')) this.#submitUntilApplied(this.#allUp())
    this.#run(61_000)
    for (let minutes = 0; isUnderWay(presentService(this.managers.tables, this.service).rollout); minutes++) {
      assert(minutes < 30, 'every rollout ends')
      if (presentService(this.managers.tables, this.service).rollout?.canary?.state === 'waiting')
        this.#submitUntilApplied(promotionOps(this.service))
      this.#run(60_000)
    }
    const { tables } = this.managers
    const drained = this.#tasks.filter((task) => isServing(task) && tables.node(task.node ?? '')?.availability === 'drain')
    assert.deepEqual(drained, [], 'a drained node is empty after the deadline')
    assert.deepEqual(brokenInvariants(tables), [])
    return this
  }

  #opsOf({ action, command, which }: Scenario['events'][number]): readonly Op[] {
    const { tables } = this.managers
    const { id, spec, rollout } = this.service
    const node = [...tables.nodes()][which]
    assert(node)
    switch (action) {
      case 'deploy':
        return [
          { op: 'service.update', id, spec: this.#sim.specFor(command) },
          ...redeployOps(tables, id, this.#sim.specFor(command)),
        ]
      case 'scale':
      case 'zero':
      case 'label': {
        const mode = { replicas: action === 'zero' ? 0 : this.#scenario.replicas + which }
        const next =
          action === 'label' || this.#scenario.isGlobal ? { ...spec, labels: { at: String(this.#changes++) } } : { ...spec, mode }
        return isDeepStrictEqual(next, spec) ? [] : [{ op: 'service.update', id, spec: next }, ...redeployOps(tables, id, next)]
      }
      case 'promote':
        return openCanaryOf(this.service) === undefined ? [] : promotionOps(this.service)
      case 'abort':
        return openCanaryOf(this.service) === undefined ? [] : [requestedAbort(tables, this.service)]
      case 'stop':
        return stopOps(tables, node.id)
      case 'stop all':
        return [...tables.nodes()].flatMap((each) => stopOps(tables, each.id))
      case 'restore':
        return restoreOps(tables, id)
      case 'all up':
        return this.#allUp()
      case 'crash': {
        const task = this.#tasks.filter(isServing)[which]?.handle ?? 0
        return [{ op: 'tasks.observe', updates: [{ task, state: 'failed', message: 'killed' }] }]
      }
      case 'drain':
        return [
          { op: 'node.update', id: node.id, availability: 'drain' },
          ...drainOps(node, undefined, which ? undefined : 20_000),
        ]
      case 'activate':
        return [{ op: 'node.update', id: node.id, availability: 'active' }]
      case 'down':
      case 'up':
        return [{ op: 'node.status', id: node.id, state: action === 'up' ? 'ready' : 'down', message: action }]
      default:
        return isUnderWay(rollout) || rollout?.phase === 'paused' ? [{ op: 'rollout.steer', id, action }] : []
    }
  }

  #allUp(): readonly Op[] {
    return [...this.managers.tables.nodes()].map(({ id }) => ({ op: 'node.status', id, state: 'ready', message: 'up' }))
  }

  #commandOf(specVersion: number): string {
    return this.managers.tables.spec(this.#sim.id, specVersion)?.task.command.join(' ') ?? ''
  }

  #recordRunning(): void {
    for (const task of this.#tasks.filter(isServing)) {
      const command = this.#commandOf(task.specVersion)
      this.#ranMs.set(command, Math.max(this.#ranMs.get(command) ?? 0, this.#nowMs - task.observedAtMs))
    }
  }

  /** A rollout may complete, and an earlier version be kept as a `good` rollback target, only if its command has really run. */
  #checkVerdicts(was: Service): void {
    const { rollout, specVersion, kept = [] } = this.service
    if (rollout?.phase === 'completed' && was.rollout?.phase !== 'completed')
      assert(
        (this.#ranMs.get(this.#commandOf(specVersion)) ?? 0) >= defaultMonitorMs,
        'a completed version has run for monitorMs',
      )
    for (const each of kept.filter(({ verdict }) => verdict === 'good'))
      assert(this.#ranMs.has(this.#commandOf(each.specVersion)), 'a good version has run healthy')
  }

  /** Clients and workers retry a command that was lost in a leader change. */
  #submitUntilApplied(ops: readonly Op[]): void {
    while (!this.managers.submit(ops, this.#nowMs, this.#loss()));
  }

  #run(ms: number): void {
    for (const endMs = this.#nowMs + ms; ;) {
      const wakeAtMs = this.#plan()
      const reports = this.#tasks.flatMap((task) => {
        const report = nextReport(this.managers.tables, task)
        return report === undefined ? [] : [{ ...report, task: task.handle }]
      })
      const nextMs = Math.min(wakeAtMs, ...reports.map(({ atMs }) => atMs))
      this.#nowMs = Math.max(this.#nowMs, Math.min(nextMs, endMs))
      if (nextMs > endMs) return
      const updates = reports
        .filter(({ atMs }) => atMs <= this.#nowMs)
        .map(({ task, state, message = state }) => ({ task, state, message }))
      if (updates.length > 0) this.#submitUntilApplied([{ op: 'tasks.observe', updates }])
    }
  }

  /** Plans until nothing is left, and returns when to plan again. */
  #plan(): number {
    for (let passes = 0; ; passes++) {
      assert(passes < 8, 'planning comes to rest')
      const plans = [planEnforcement, planServices, placing, planReaping].map((planner) => this.#planAndSubmit(planner))
      if (plans.every(({ ops }) => ops.length === 0))
        return Math.min(...plans.map(({ wakeAtMs }) => wakeAtMs ?? Number.POSITIVE_INFINITY))
    }
  }

  /** If the command is lost, the next leader plans from its own tables. */
  #planAndSubmit(planner: Planner): ReturnType<typeof runPlanner> {
    // The planner normally takes a shortcut through stored counts. Reading every slot (`fullLayoutOf`) must give the same plan.
    if (planner === planServices)
      assert.deepEqual(this.#servicePlan(), this.#servicePlan(fullLayoutOf), 'counting slots equals reading them')
    const [was, tasks] = [this.service, this.#tasks]
    this.#recordRunning()
    const counting: Planner = (view, nowMs) => planServices(view, nowMs, undefined, () => this.#traffic)
    const plan = runPlanner(planner === planServices ? counting : planner, this.managers.tables, this.#nowMs)
    if (plan.ops.length === 0) return plan
    if (!this.managers.submit(plan.ops, this.#nowMs, this.#loss())) return this.#planAndSubmit(planner)
    if (planner !== planServices) return plan
    this.#checkBudget(tasks)
    if (was.rollout?.canary === undefined) this.#checkSurge(tasks)
    else this.#checkCanary(was, tasks)
    this.#checkRecord(was, plan.ops)
    this.#checkVerdicts(was)
    return plan
  }

  #servicePlan(readLayout?: typeof fullLayoutOf): readonly Op[] {
    return [...planService(this.managers.tables, this.service, this.#nowMs, () => 0, readLayout, this.#traffic)].flatMap(
      ({ ops }) => ops,
    )
  }

  /** Fake request counts from the proxies. `faulty` has errors once all its canary tasks run, which is the stage `watching`. */
  get #traffic(): CanaryTraffic {
    const isFaulty = this.#commandOf(this.service.specVersion) === 'faulty' && openCanaryOf(this.service)?.stage === 'watching'
    const [canary, old] = [
      { requests: 90, errors: isFaulty ? 30 : 0 },
      { requests: 900, errors: 1 },
    ]
    return { period: periodOf(this.service), requestedAtMs: this.#nowMs, canary, old }
  }

  /** Applies while a canary awaits promotion (`openCanaryOf`). Tasks from the spec version `fromVersion` on are canaries. */
  #checkCanary(was: Service, before: readonly Task[]): void {
    const { tables } = this.managers
    const canary = openCanaryOf(was)
    if (canary === undefined) return
    const { specVersion, rollout } = this.service
    if (rollout?.canary?.stage === 'promoted') {
      assert.notEqual(canary.promote, 'manual', 'only an operator promotes a manual canary')
      assert(!/faulty|hangs|unready|wavers|^(crashes|missing)$/.test(this.#commandOf(specVersion)), 'no bad version is promoted')
    }
    const slotsOf = (tasks: readonly Task[]): number =>
      new Set(tasks.filter((task) => task.specVersion >= canary.fromVersion && isMeantToRun(task)).map(({ slot }) => slot)).size
    const most = canaryCountOf(canary, this.#scenario.isGlobal ? 3 : (was.spec.mode?.replicas ?? 0))
    if (!this.#scenario.isGlobal || this.#scenario.update.order === 'start-first')
      assert(slotsOf(this.#tasks) <= Math.max(most, slotsOf(before)), 'no more slots try the version than the canary allows')
    if (this.#scenario.update.order === 'stop-first' || [...tables.nodes()].some(({ drain }) => drain !== undefined)) return
    const serving = new Set(
      this.#tasks.filter((task) => isServing(task) && task.specVersion < canary.fromVersion).map(({ slot }) => slot),
    )
    for (const task of before.filter((each) => isServing(each) && each.specVersion < canary.fromVersion))
      assert(serving.has(task.slot) || tables.task(task.handle)?.desired === 'remove', 'a start-first canary stops no old task')
  }

  /** If the plan took a slot out of service, at least `minRunning` slots must still serve. */
  #checkBudget(before: readonly Task[]): void {
    const { tables } = this.managers
    const serving = new Set(this.#tasks.filter(isServing).map(({ slot }) => slot))
    // Scaling down, and a drain whose timeout has expired, stop tasks whatever the budget.
    const isSubjectToBudget = ({ handle, node = '', specVersion }: Task): boolean =>
      !(
        this.#scenario.update.order === 'start-first' &&
        specVersion >= (openCanaryOf(this.service)?.fromVersion ?? Number.POSITIVE_INFINITY)
      ) &&
      tables.task(handle)?.desired === 'shutdown' &&
      !tables.node(node)?.drain?.isExpired
    if (before.some((task) => isServing(task) && !serving.has(task.slot) && isSubjectToBudget(task)))
      assert(serving.size >= this.#minRunning, 'never fewer running than the budget allows')
  }

  /** A plan must not raise the surge above the parallelism or, with stop-first, at all. */
  #checkSurge(before: readonly Task[]): void {
    const { order, parallelism = Math.max(1, this.service.rollout?.done ?? 0) } = this.#scenario.update
    const surgeOf = (tasks: readonly Task[]): number => {
      const started = tasks.filter(
        ({ desired, observed }) =>
          /starting|running/.test(observed) || (desired === 'running' && /pending|assigned|ready/.test(observed)),
      )
      return started.length - new Set(started.map(({ slot }) => slot)).size
    }
    // A successor that a drain cannot place takes no capacity.
    const isDraining = [...this.managers.tables.nodes()].some(({ drain }) => drain !== undefined)
    const counted = (tasks: readonly Task[]) => tasks.filter(({ node }) => node !== undefined || !isDraining)
    const most = Math.max(surgeOf(counted(before)), order === 'stop-first' ? 0 : parallelism)
    assert(surgeOf(counted(this.#tasks)) <= most, 'never more tasks than the surge allows')
  }

  /** Checks the rollout's phase changes, and that planning again repeats no operation. */
  #checkRecord(was: Service, ops: readonly Op[]): void {
    const { rollout, specVersion } = this.service
    if (was.rollout?.rollback !== undefined) assert.equal(specVersion, was.specVersion, 'a rollback never rolls back')
    if (isUnderWay(was.rollout) && (rollout?.phase === 'completed' || rollout?.phase === 'rolled-back'))
      assert(
        this.#tasks.filter(isServing).every((task) => isCurrent(this.managers.tables, task)),
        'an ended rollout leaves one version',
      )
    // A new phase, a stopped task and the end of a drain each allow a next step.
    const opensNextStep =
      rollout?.phase !== was.rollout?.phase ||
      ops.some(({ op }) => op === 'tasks.desire' || op === 'node.drained' || op === 'rollout.canary')
    // After a promotion, the first slot may be counted as done at any moment. From then on, slots no longer restart on the last
    // good version.
    const endsTrial = rollout?.canary !== undefined && was.rollout?.done === 0 && rollout.done > 0
    const again = this.#servicePlan()
    if (!opensNextStep && !endsTrial) assert.deepEqual(again, [], 'planning twice plans nothing')
    for (const op of again) for (const done of ops) assert.notDeepEqual(op, done, 'no step is repeated')
  }
}

const runs = (usual: number) => ({
  numRuns: Number(process.env.SKEIN_RUNS ?? usual),
  ...(!process.env.SKEIN_RUNS && { seed: 25 }),
})

t.test(
  'whatever happens, only what ran is called good, budget and surge hold, planning is calm, and every rollout ends',
  { timeout: 600_000 },
  async (t) => {
    await fc.assert(
      fc.property(scenarios, (scenario) => void new Simulation(scenario, () => 'never').play()),
      runs(40),
    )
    t.pass()
  },
)

t.test(
  'a canary keeps to its slots, is promoted only if it is good, and ends whatever happens',
  { timeout: 600_000 },
  async (t) => {
    const property = fc.property(canaryScenarios, (scenario) => void new Simulation(scenario, () => 'never').play())
    await t.resolves(fc.assert(property, runs(25)))
  },
)

t.test('leader changes at any moment neither reset nor repeat a step', { timeout: 600_000 }, async (t) => {
  // Elections add log entries, so the versions of the records differ.
  const outcomeOf = ({ managers }: Simulation) =>
    managers.replicas.map((tables) => [...tables.services(), ...tables.tasks()].map((record) => ({ ...record, version: 0 })))
  const property = fc.property(fc.oneof(scenarios, canaryScenarios), (scenario) => {
    const random = seededRandom(scenario.seed)
    // The leader is lost during one command in six: before it sends the command, or before the command commits.
    const loss = (): Loss => (['unsent', 'uncommitted'] as const)[Math.floor(random() * 12)] ?? 'never'
    assert.deepEqual(outcomeOf(new Simulation(scenario, loss).play()), outcomeOf(new Simulation(scenario, () => 'never').play()))
  })
  await fc.assert(property, runs(16))
  t.pass()
})
