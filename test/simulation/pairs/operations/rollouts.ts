/**
 * Operations for the pairwise tests that deploy, pause, promote, abort, roll back or restart the service. A version's suffix sets
 * its simulated behaviour: `deaf` never listens, `faulty` passes its checks but responds with 500, and `stalling` stalls its
 * node's worker and crashes. `follow` runs the overlapping operation (`meanwhile`) while a command is in progress.
 */

import type { CanaryPolicy } from '../../../../lib/model/tasks/canary.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import { checkPause } from '../checkers/pause.js'
import { deployWithDocker } from '../simulation/docker-client.js'
import { type IssuedCommand, isRolling } from '../simulation/operator.js'
import { names, type Quality, versionOf, withVersion } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import { follow, type Operation, underWay } from './operation.js'

/** A canary that is promoted after 5 s. At the low request rate `few`, it receives about twenty requests. */
const timed = { percent: 50, promote: 5_000 }
const manual = { percent: 10, promote: 'manual' } as const
/** Longer than a worker waits for a ping. */
const frozenMs = 6_000

export const rollouts = {
  deploy: deployOf('good'),
  'deploy-crashing': deployOf('crashing'),
  'deploy-never-healthy': deployOf('never-healthy'),
  'deploy-stalling': deployOf('stalling'),
  'deploy-deaf': deployOf('deaf'),
  'deploy-faulty': {
    methods: ['services.replace'],
    // Only requests can reveal that this version is faulty.
    play: (sim, meanwhile) =>
      sim.visitors.during('few', async () => {
        await deployOf('faulty', timed).play(sim, meanwhile)
      }),
  },
  // The version is good, so it must neither pass nor fail while the engine of its first task is frozen.
  'deploy-unobserved': {
    methods: ['services.replace'],
    async play(sim, meanwhile) {
      const version = sim.operator.newVersion('good')
      const issued = await deploy(sim, version)
      await Promise.all([freezeEngineOf(sim, version, issued), follow(sim, issued, meanwhile)])
    },
  },
  'docker-deploy': {
    methods: ['services.replace'],
    async play(sim, meanwhile) {
      const version = sim.operator.newVersion('good')
      const issued = await issueRollout(
        sim,
        `docker stack deploy ${version}`,
        (before) => {
          // Docker's API has no field for a canary, so the service keeps its policy. A timed canary promotes itself.
          if (before.spec.update?.canary?.promote === 'manual') sim.ledger.deploysCanary(version, manual)
          return deployWithDocker(sim, before, withVersion(before.spec, sim.setting, version))
        },
        version,
      )
      await follow(sim, issued, meanwhile)
    },
  },
  'canary-promote': canaryOf('promote'),
  'canary-abort': canaryOf('abort'),
  pause: {
    methods: ['rollouts.steer'],
    async play(sim, meanwhile) {
      const [{ operator, ledger }, { services }] = [sim, sim.cluster]
      // Pause the rollout in progress, or start one to pause.
      if (!isRolling(await operator.read())) await underWay(sim, await deploy(sim, operator.newVersion('good')))
      // Tell the checkers that the rollout is paused until further notice.
      ledger.pausedUntilMs = Number.POSITIVE_INFINITY
      const requestedAtMs = sim.time.nowMs
      const rejection = await operator.run({ label: 'pause', write: () => services.pauseRollout(names.service) })
      // `checkPause` checks that no further replica is replaced during the overlapping operation.
      await (rejection === undefined ? checkPause(sim, requestedAtMs, meanwhile) : meanwhile())
      // A stopped service refuses a resume, and is still paused after it starts.
      if (rejection === undefined) await sim.within(120_000, () => !sim.records.service()?.stopped)
      ledger.pausedUntilMs = sim.time.nowMs
      await (await issueRollout(sim, 'resume', () => services.resumeRollout(names.service))).ended
    },
  },
  rollback: {
    methods: ['rollouts.rollback'],
    needs: ['history'],
    play: async (sim, meanwhile) =>
      follow(sim, await issueRollout(sim, 'rollback', () => sim.cluster.services.rollback(names.service)), meanwhile),
  },
  restart: {
    methods: ['services.restart'],
    play: async (sim, meanwhile) =>
      follow(sim, await issueRollout(sim, 'restart', () => sim.cluster.services.restart(names.service)), meanwhile),
  },
} satisfies Record<string, Operation>

function deployOf(quality: Quality, canary?: CanaryPolicy): Operation {
  return {
    methods: ['services.replace'],
    play: async (sim, meanwhile) => follow(sim, await deploy(sim, sim.operator.newVersion(quality), canary), meanwhile),
  }
}

/** Freezes the Docker engine of the version's first healthy container during its monitor period. */
async function freezeEngineOf(sim: PairSimulation, version: string, { ended }: IssuedCommand): Promise<void> {
  let hasEnded = false
  void ended.finally(() => (hasEnded = true))
  const first = () => sim.running().find(({ program, state }) => program.version === version && state === 'healthy')
  while (!hasEnded && first() === undefined) await sim.sleep(100)
  // By then the task has passed its first probe, and its monitor period is not over.
  await sim.sleep(700)
  const host = sim.hosts.find(({ engine }) => [...engine.containers].some((each) => each === first()))
  if (host === undefined) return
  sim.record(`FAULT the engine of ${host.name} freezes`)
  const [end, thaw] = [sim.outages.begin(host.name, 'stall'), host.engine.freeze()]
  await sim.sleep(frozenMs)
  thaw()
  // The monitor period begins again.
  await sim.sleep(3_000)
  end()
}

function canaryOf(decision: 'promote' | 'abort'): Operation {
  return {
    methods: ['rollouts.decide'],
    async play(sim, meanwhile) {
      const { operator } = sim
      const version = operator.newVersion('good')
      await (await deploy(sim, version, manual)).ended
      await meanwhile()
      // The operator decides only about this version, not about a later deploy.
      if (versionOf(await operator.read()) === version) await decide(sim, decision, version)
    },
  }
}

export async function decide(sim: PairSimulation, decision: 'promote' | 'abort', version: string): Promise<void> {
  // After a promotion, the checkers no longer limit the version's share of the requests.
  if (decision === 'promote') sim.ledger.unpromoted.delete(version)
  await (await issueRollout(sim, decision, () => sim.cluster.services[`${decision}Rollout`](names.service))).ended
}

export function deploy(sim: PairSimulation, version: string, canary?: CanaryPolicy): Promise<IssuedCommand> {
  const { cluster, setting, ledger } = sim
  const write = () => {
    if (canary !== undefined) ledger.deploysCanary(version, canary)
    return cluster.services.update(names.service, (spec) => withVersion(spec, setting, version, canary))
  }
  return issueRollout(sim, `deploy ${version}`, write, version)
}

/**
 * Issues a command that begins or continues a rollout, and resolves once it is acknowledged or refused. If it later reports
 * success, the simulated containers must confirm that: the version works, and no old container still serves.
 */
export function issueRollout(
  sim: PairSimulation,
  label: string,
  write: (before: Service) => Promise<Service>,
  version?: string,
): Promise<IssuedCommand> {
  const { operator, cluster, checker } = sim
  const earlier = label === 'restart' ? sim.running() : []
  return operator.give<Service>({
    label,
    async write(before) {
      const service = await write(before)
      // Tell the checkers if the only replica is being replaced, which may excuse downtime. The autoscaler may have shrunk the
      // service just before the write.
      sim.ledger.replacesLoneTask ||= version !== undefined && service.desired <= 1
      // Check that the service returns to a different version, and to one that works.
      if (label === 'rollback' || label === 'abort') checker.evidence.wentBack(label, before, service)
      return service
    },
    version,
    rollsOut: versionOf,
    wait: (service) => cluster.services.wait([service], { after: label === 'restart' ? 'restart' : 'deploy' }),
    contradiction: (service) => checker.evidence.contradictionOf(service, earlier),
    // The other commands continue a rollout, during which the autoscaler may have shrunk the service.
    ...(!['resume', 'promote', 'abort'].includes(label) && { replacesTasks: true }),
  })
}
