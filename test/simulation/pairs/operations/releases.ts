/**
 * Operations for the pairwise tests in which a tenant renames both services of its stack, which publish no ports, while its
 * namespace is at its service quota. The release (the deploy of the stack) is cancelled, or loses its access key, its client or
 * the leader. It must complete or, if it was stopped, keep the old services.
 *
 * `meanwhile` runs the overlapping operation, and `operator.insist` retries a call until it succeeds.
 */
import { SkeinError } from '../../../../lib/base/errors.js'
import { callerIn } from '../../../../lib/control/client/namespaces.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import type { StackEvent } from '../../../../lib/protocol/contract/stacks.js'
import { clusterOver } from '../../../support/cluster-over.js'
import type { PairSimulation } from '../simulation/simulation.js'
import { faults } from './faults.js'
import type { Meanwhile, Operation } from './operation.js'

type Disturbance = 'none' | 'cancel' | 'revoke' | 'kill-client' | 'kill-leader'

export const releases = {
  rename: operationOf('none'),
  'rename-cancelled': operationOf('cancel'),
  'rename-revoked': operationOf('revoke'),
  'rename-without-client': operationOf('kill-client'),
  'rename-without-leader': operationOf('kill-leader'),
} satisfies Record<string, Operation>

function operationOf(disturbance: Disturbance): Operation {
  return {
    methods: disturbance === 'cancel' ? ['releases.cancel'] : ['releases.submit'],
    shape: 'start-first',
    play: (sim, meanwhile) => rename(sim, disturbance, meanwhile),
  }
}

function filesOf(team: string, edition: number) {
  const common = { image: 'registry.test/side:v0-good', deploy: { update_config: { monitor: '2s' } } }
  const web = { ...common, depends_on: [`api${edition}`], 'x-skein-routes': [{ host: `${team}.test`, port: 80 }] }
  return { name: 'site', text: JSON.stringify({ services: { [`api${edition}`]: common, [`web${edition}`]: web } }, null, 1) }
}

async function rename(sim: PairSimulation, disturbance: Disturbance, meanwhile: Meanwhile): Promise<void> {
  const { operator, cluster, time } = sim
  const team = `tenant${sim.serial()}`
  const { stacks, services } = cluster.namespace(team)
  await operator.insist(() =>
    cluster.namespaces.create({ name: team, hosts: [`${team}.test`], quota: { services: 2 } }, { requestId: team }),
  )
  await operator.insist(() => stacks.deploy(filesOf(team, 1)), team)
  const key = { name: team, role: 'deployer', namespace: team } as const
  const { id } = await operator.insist(() => cluster.access.create(key, { requestId: `${team}-key` }))
  const [inner, submitted, stop] = [callerIn(team, sim.terminal.caller), Promise.withResolvers<boolean>(), new AbortController()]
  const call: ControlCaller['call'] = async (method, params, head) => {
    // Simulate a dead client: its call to follow the release never returns.
    if (method === 'releases.read' && disturbance === 'kill-client') await Promise.withResolvers<void>().promise
    if (method !== 'releases.submit') return await inner.call(method, params, head)
    // Simulated connections carry no identity, so call the leader directly as the access key.
    const control = sim.leader?.peer?.manager.control
    if (control === undefined) throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'no leader', { leader: undefined })
    const principal = { role: 'key', name: team, key: { ...key, id } } as const
    return await control.call(method, params, { ...head, requestId: `${team}-submit`, principal })
  }
  const onProgress = ({ type }: StackEvent) => void (type === 'submitted' && submitted.resolve(true))
  sim.record(`$ stack deploy --prune in ${team}, disturbance: ${disturbance}`)
  const attempt = { label: `rename (${disturbance})`, sinceMs: time.nowMs, about: team }
  void clusterOver({ ...inner, call }, time.clock)
    .stacks.deploy(filesOf(team, 2), { prune: true, signal: stop.signal, onProgress })
    .catch((error: unknown) => operator.failed(attempt, error))
    .finally(() => submitted.resolve(false))
  const isSubmitted = await submitted.promise
  if (disturbance === 'cancel') stop.abort()
  if (disturbance === 'revoke') await operator.insist(() => cluster.access.revoke(id, { requestId: `${team}-revoke` }))
  await (disturbance === 'kill-leader' ? faults['crash-leader'].play(sim, meanwhile) : meanwhile())
  const outcome = async () => (await operator.insist(() => stacks.history('site'))).items[0]?.outcome
  await sim.within(120_000, async () => (await outcome()) !== 'under-way')
  const left = (await operator.insist(() => services.list())).items.map(({ name }) => name).join()
  const [isRenamed, isRetained] = [left === 'site_api2,site_web2', /api1.*web1/.test(left)]
  const isStopped = disturbance === 'cancel' || disturbance === 'revoke'
  const text = `a rename is ${await outcome()}, and leaves ${left}`
  // A cancelled or revoked release must not complete. The kind `late` lets an outage of the leader excuse that. In every other
  // case, the stack must be renamed, or keep both old services if the release was stopped or never submitted.
  if (isSubmitted && isStopped && isRenamed)
    sim.checker.finds({ promise: 'settling', kind: 'late', sinceMs: attempt.sinceMs, text })
  else if (!isRenamed && !(isRetained && (isStopped || !isSubmitted))) sim.checker.finds({ promise: 'settling', text })
  // The unfinished route switch stays listed as a problem until the tenant deploys again.
  if (!isRenamed) await operator.insist(() => stacks.deploy(filesOf(team, 2), { prune: true }), team)
}
