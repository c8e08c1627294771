/**
 * Prepares a case of the pairwise tests: starts the simulated cluster and deploys one or two good versions of the service.
 * `setting.needs` lists the extras that the case requires, such as `crowd` (all tasks start on one host) or `history` (a version
 * to roll back to).
 */

import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { Stack } from '../../../../lib/model/stacks/loaded-stack.js'
import { whyClusterUnsettled } from '../../drill/simulated/check-rest.js'
import { baseSpec, names, sideSpec, withVersion } from './shapes.js'
import type { PairSimulation } from './simulation.js'

export async function setUp(sim: PairSimulation): Promise<void> {
  const {
    setting,
    operator,
    cluster: { services, stacks, nodes },
  } = sim
  for (const host of sim.hosts) host.startPeer()
  await sim.within(60_000, () => whyClusterUnsettled(sim) === undefined)
  const paused = setting.needs.has('crowd') ? ['h2', 'h3'] : []
  for (const host of paused) await nodes.pause(host)
  if (setting.needs.has('dependency')) await services.create(sideSpec(names.dependency, 'v0-good'))
  // A second deploy costs as much as an operation, so cases that do not roll back get one only at random.
  const hasHistory = setting.needs.has('history') || sim.time.random() < 0.2
  for (const version of Array.from({ length: hasHistory ? 2 : 1 }, () => operator.newVersion('good'))) {
    const spec = withVersion(baseSpec(setting), setting, version)
    if (setting.needs.has('stack')) await stacks.deploy({ loaded: stackOf(spec) })
    else if (sim.running().length === 0) await services.create(spec, { wait: true })
    else await services.update(names.service, () => spec, { wait: true })
    sim.checker.progress.rollouts.push({ label: `deploy ${version}`, sinceMs: sim.time.nowMs, version, outcome: 'succeeded' })
  }
  for (const host of paused) await nodes.activate(host)
}

export function stackOf(spec: ServiceSpec): Stack {
  const rest = { builds: [], paths: [], secrets: [], configs: [], networks: [], leftOut: [], notHonoured: [], warnings: [] }
  return { name: names.stack, file: 'compose.yaml', services: [spec], ...rest }
}
