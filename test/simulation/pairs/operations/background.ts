/**
 * Operations for the pairwise tests, which run overlapping operations on a simulated cluster. These create background conditions:
 * unready tasks, busy queue workers, a dependency's canary, and work in another namespace (a team). Each calls `meanwhile` to run
 * the overlapping operation while its condition holds. The `ledger` records what was done, for the invariant checkers.
 *
 * `methods` lists the API writes that an operation covers, `needs` its extra set-up, and `shape` the only service configuration
 * on which it runs. `checkTeamWork(sim, team, version, work)` checks that `work` succeeds promptly and leaves the team's service
 * on that version, or without tasks if it is undefined.
 */

import { callerIn } from '../../../../lib/control/client/namespaces.js'
import type { Services } from '../../../../lib/protocol/contract/services.js'
import { clusterOver } from '../../../support/cluster-over.js'
import { checkTeamWork, checkWriter } from '../checkers/namespaces.js'
import { names, progressDeadlineMs, sideSpec } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Meanwhile, Operation } from './operation.js'

/** The time in which a ready check's result reaches the leader and the proxies. */
const noticeMs = 800

export const background = {
  /**
   * One task fails its readiness check for a while. Failed requests are tolerated while it is in `lastUnready`, and a failed
   * rollout if its version is in `longUnready`.
   */
  unready: {
    methods: [],
    needs: ['ready-check'],
    async play(sim, meanwhile) {
      const [[container], { lastUnready }] = [sim.serving(), sim.ledger]
      if (container === undefined) return await meanwhile()
      sim.record(`slot ${container.slot} (${container.program.version}) turns unready`)
      // Probes must reach the task, or the cluster could not learn that it is unready.
      container.isUnreached = false
      container.isUnready = true
      const cancel = sim.time.clock.after(progressDeadlineMs, () => sim.ledger.longUnready.add(container.program.version))
      // Until the leader knows, it may stop the other tasks.
      lastUnready.add(container)
      await sim.sleep(noticeMs)
      if (sim.serving().length > 0) lastUnready.delete(container)
      await meanwhile()
      sim.record(`slot ${container.slot} turns ready`)
      cancel()
      container.isUnready = false
      await sim.sleep(noticeMs)
      lastUnready.delete(container)
    },
  },
  unreached: {
    methods: [],
    needs: ['ready-check'],
    async play(sim, meanwhile) {
      // The simulated engines mark a container as healthy before its first probe has passed.
      const containers = sim.serving()
      await sim.sleep(noticeMs)
      sim.record('probes do not reach the tasks that serve')
      for (const each of containers) each.isUnreached = true
      await sim.sleep(noticeMs)
      await meanwhile()
      sim.record('probes reach the tasks again')
      for (const each of containers) each.isUnreached = false
    },
  },
  /** Keeps one replica busy with a queue job while the others are idle. A job runs until it is deleted from `workers.held`. */
  'busy-worker': {
    methods: ['queues.add', 'queues.exchange', 'leases.open', 'leases.setTask', 'leases.renew', 'leases.close'],
    needs: ['workers'],
    async play(sim, meanwhile) {
      const { workers, operator } = sim
      const jobs = Array.from({ length: Math.max(1, sim.serving().length) }, () => `job${sim.serial()}`)
      await operator.run({ label: 'add a job for each worker', write: () => workers.add(jobs) })
      await sim.within(2_000, () => workers.busy.size >= jobs.length)
      // Only the highest slot stays busy, because a shrink by slot numbers would stop it first.
      const retained = sim
        .running()
        .flatMap((each) => workers.busy.get(each)?.job ?? [])
        .at(-1)
      for (const job of jobs) if (job !== retained) workers.held.delete(job)
      await sim.sleep(noticeMs)
      await meanwhile()
      for (const job of jobs) workers.held.delete(job)
    },
  },
  'dependency-canary': {
    methods: ['services.replace', 'rollouts.decide'],
    needs: ['dependency'],
    async play({ operator, ledger, cluster: { services } }, meanwhile) {
      ledger.hasManualCanary = true
      const spec = sideSpec(names.dependency, operator.newVersion('good'), { promote: 'manual' })
      await operator.run({
        label: 'deploy a canary of the dependency',
        about: spec.name,
        write: () => services.update(spec.name, () => spec),
        wait: (service) => services.wait([service]),
      })
      await meanwhile()
      await operator.run({
        label: 'promote the dependency',
        about: spec.name,
        write: () => services.promoteRollout(spec.name),
        wait: (service) => services.wait([service]),
      })
    },
  },
  neighbour: {
    methods: ['namespaces.create', 'services.create'],
    play: (sim, meanwhile) =>
      withOtherNamespace(sim, meanwhile, (team, services) =>
        checkTeamWork(sim, team, 'second', () =>
          services.update(names.service, () => sideSpec(names.service, 'second'), { wait: true }),
        ),
      ),
  },
  purge: {
    methods: ['namespaces.purge'],
    play: (sim, meanwhile) =>
      withOtherNamespace(sim, meanwhile, (team) => {
        sim.record(`$ namespace rm ${team} --purge`)
        return checkTeamWork(sim, team, undefined, () => sim.cluster.namespaces.remove(team, { purge: true }))
      }),
  },
  /**
   * A team's service must stop when its volume exceeds the quota, and run again once the quota is lifted. `checkWriter` waits for
   * each state.
   */
  'over-quota': {
    methods: ['namespaces.create', 'namespaces.update', 'services.create'],
    shape: 'named-volume',
    async play(sim, meanwhile) {
      const [team, { namespaces }] = [`team${sim.serial()}`, sim.cluster]
      const { services } = clusterOver(callerIn(team, sim.terminal.caller), sim.time.clock)
      const { task } = sideSpec(names.service, 'first')
      const mounts = [{ type: 'volume', source: names.volume, target: '/data' } as const]
      sim.record(`$ ${team} fills a volume of the same name`)
      const isCreated = await checkTeamWork(sim, team, 'first', async () => {
        await namespaces.create({ name: team, quota: { volumeBytes: 2 ** 20 } })
        await services.create({ name: names.service, task: { ...task, mounts }, update: { monitorMs: 1_000 } }, { wait: true })
      })
      if (!isCreated) return await meanwhile()
      for (const [source, data] of sim.hosts.flatMap(({ engine }) => [...engine.data]))
        if (source.includes(`.${team}.`)) data.sizeBytes = 2 ** 21
      await meanwhile()
      await checkWriter(sim, team, 'stopped')
      await sim.operator.run({
        label: 'lift the quota',
        write: () => namespaces.update(team, { quota: { volumeBytes: null } }),
      })
      await checkWriter(sim, team, 'running')
      await sim.operator.run({ label: "remove the team's service", write: () => services.remove(names.service) })
    },
  },
} satisfies Record<string, Operation>

/** Creates a namespace with one service, and then runs `step` concurrently with `meanwhile`. */
async function withOtherNamespace(
  sim: PairSimulation,
  meanwhile: Meanwhile,
  step: (team: string, services: Services) => Promise<unknown>,
): Promise<void> {
  const team = `team${sim.serial()}`
  const { services } = clusterOver(callerIn(team, sim.terminal.caller), sim.time.clock)
  sim.record(`$ ${team} deploys a service of the same name`)
  const isCreated = await checkTeamWork(sim, team, 'first', async () => {
    await sim.cluster.namespaces.create({ name: team })
    await services.create(sideSpec(names.service, 'first'), { wait: true })
  })
  await Promise.all([isCreated ? step(team, services) : Promise.resolve(), meanwhile()])
}
