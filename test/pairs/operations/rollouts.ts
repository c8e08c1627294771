/** Deploys, and the commands that steer them. */

import type { CanaryPolicy } from '../../../lib/model/tasks/canary.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import { judgePause } from '../judges/pause.js'
import { deployWithDocker } from '../world/docker-client.js'
import { type Given, isRolling } from '../world/operator.js'
import { names, type Quality, versionOf, withVersion } from '../world/shapes.js'
import type { World } from '../world/world.js'
import { follow, type Operation, underWay } from './operation.js'

/** A few visitors give this canary about twenty requests. */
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
    verbs: ['services.replace'],
    // Without any visitor, nothing could tell this version from a sound version.
    play: (world, meanwhile) =>
      world.visitors.during('few', async () => {
        await deployOf('faulty', timed).play(world, meanwhile)
      }),
  },
  // The version is good, so it must neither pass nor fail while the engine of its first task is frozen.
  'deploy-unobserved': {
    verbs: ['services.replace'],
    async play(world, meanwhile) {
      const version = world.operator.newVersion('good')
      const given = await deploy(world, version)
      await Promise.all([freezeUnder(world, version, given), follow(world, given, meanwhile)])
    },
  },
  'docker-deploy': {
    verbs: ['services.replace'],
    async play(world, meanwhile) {
      const version = world.operator.newVersion('good')
      const given = await roll(
        world,
        `docker stack deploy ${version}`,
        (before) => {
          // Docker's API has no field for a canary, so the service keeps its policy. A timed canary promotes itself.
          if (before.spec.update?.canary?.promote === 'manual') world.ledger.deploysCanary(version, manual)
          return deployWithDocker(world, before, withVersion(before.spec, world.setting, version))
        },
        version,
      )
      await follow(world, given, meanwhile)
    },
  },
  'canary-promote': canaryOf('promote'),
  'canary-abort': canaryOf('abort'),
  pause: {
    verbs: ['rollouts.steer'],
    async play(world, meanwhile) {
      const [{ operator, ledger }, { services }] = [world, world.cluster]
      // It pauses the rollout that is open, or else its own.
      if (!isRolling(await operator.read())) await underWay(world, await deploy(world, operator.newVersion('good')))
      ledger.pausedUntilMs = Number.POSITIVE_INFINITY
      const askedAtMs = world.time.nowMs
      const refusal = await operator.run({ words: 'pause', write: () => services.pauseRollout(names.service) })
      await (refusal === undefined ? judgePause(world, askedAtMs, meanwhile) : meanwhile())
      // A stopped service takes no resume, and its pause outlasts the start.
      if (refusal === undefined) await world.within(120_000, () => !world.records.service()?.stopped)
      ledger.pausedUntilMs = world.time.nowMs
      await (await roll(world, 'resume', () => services.resumeRollout(names.service))).ended
    },
  },
  rollback: {
    verbs: ['rollouts.rollback'],
    needs: ['history'],
    play: async (world, meanwhile) =>
      follow(world, await roll(world, 'rollback', () => world.cluster.services.rollback(names.service)), meanwhile),
  },
  restart: {
    verbs: ['services.restart'],
    play: async (world, meanwhile) =>
      follow(world, await roll(world, 'restart', () => world.cluster.services.restart(names.service)), meanwhile),
  },
} satisfies Record<string, Operation>

function deployOf(quality: Quality, canary?: CanaryPolicy): Operation {
  return {
    verbs: ['services.replace'],
    play: async (world, meanwhile) => follow(world, await deploy(world, world.operator.newVersion(quality), canary), meanwhile),
  }
}

async function freezeUnder(world: World, version: string, { ended }: Given): Promise<void> {
  let hasEnded = false
  void ended.finally(() => (hasEnded = true))
  const first = () => world.running().find(({ program, state }) => program.version === version && state === 'healthy')
  while (!hasEnded && first() === undefined) await world.sleep(100)
  // By then the task has passed its first probe, and its monitor period is not over.
  await world.sleep(700)
  const host = world.hosts.find(({ engine }) => [...engine.containers].some((each) => each === first()))
  if (host === undefined) return
  world.tell(`FAULT the engine of ${host.name} freezes`)
  const [end, thaw] = [world.outages.begin(host.name, 'stall'), host.engine.freeze()]
  await world.sleep(frozenMs)
  thaw()
  // The monitor period begins again.
  await world.sleep(3_000)
  end()
}

function canaryOf(decision: 'promote' | 'abort'): Operation {
  return {
    verbs: ['rollouts.decide'],
    async play(world, meanwhile) {
      const { operator } = world
      const version = operator.newVersion('good')
      await (await deploy(world, version, manual)).ended
      await meanwhile()
      // The operator decides only about this version, not about a later deploy.
      if (versionOf(await operator.read()) === version) await decide(world, decision, version)
    },
  }
}

export async function decide(world: World, decision: 'promote' | 'abort', version: string): Promise<void> {
  if (decision === 'promote') world.ledger.unpromoted.delete(version)
  await (await roll(world, decision, () => world.cluster.services[`${decision}Rollout`](names.service))).ended
}

export function deploy(world: World, version: string, canary?: CanaryPolicy): Promise<Given> {
  const { cluster, setting, ledger } = world
  const write = () => {
    if (canary !== undefined) ledger.deploysCanary(version, canary)
    return cluster.services.update(names.service, (spec) => withVersion(spec, setting, version, canary))
  }
  return roll(world, `deploy ${version}`, write, version)
}

/** Gives a command that begins or continues a rollout. */
export function roll(
  world: World,
  words: string,
  write: (before: Service) => Promise<Service>,
  version?: string,
): Promise<Given> {
  const { operator, cluster, judge } = world
  const earlier = words === 'restart' ? world.running() : []
  return operator.give<Service>({
    words,
    async write(before) {
      const service = await write(before)
      // The autoscaler may have shrunk the service just before the write.
      world.ledger.replacesLoneTask ||= version !== undefined && service.desired <= 1
      if (words === 'rollback' || words === 'abort') judge.evidence.wentBack(words, before, service)
      return service
    },
    version,
    rollsOut: versionOf,
    wait: (service) => cluster.services.wait([service], { after: words === 'restart' ? 'restart' : 'deploy' }),
    doubt: (service) => judge.evidence.doubtOf(service, earlier),
    // The other commands continue a rollout, during which the autoscaler may have shrunk the service.
    ...(!['resume', 'promote', 'abort'].includes(words) && { replacesTasks: true }),
  })
}
