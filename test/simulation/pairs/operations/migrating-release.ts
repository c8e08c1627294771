/**
 * An operation for the pairwise tests that deploys the stack of the service under test with a migration, so that every other
 * operation meets a service whose update is held. The release also prunes a service, and moves its route to a new one.
 * `meanwhile` runs the overlapping operation during the migration.
 */
import { isSkeinError } from '../../../../lib/base/errors.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import type { Rollout } from '../checkers/progress.js'
import { stackOf } from '../simulation/set-up.js'
import { names, sideSpec, versionOf, withVersion } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Meanwhile, Operation } from './operation.js'

export const migratingRelease = {
  'stack-migrate': { methods: ['releases.submit'], shape: 'start-first', needs: ['stack'], play },
} satisfies Record<string, Operation>

const [migrate, labels] = [`${names.stack}_migrate`, { [stackLabel]: names.stack }]
const dependsOn = [{ service: migrate, condition: 'service_completed_successfully' } as const]

async function play(sim: PairSimulation, meanwhile: Meanwhile): Promise<void> {
  const [{ operator, cluster, checker }, serial, sinceMs] = [sim, sim.serial(), sim.time.nowMs]
  const [host, old, admin] = [`admin${serial}.test`, `${names.stack}_old${serial}`, `${names.stack}_admin${serial}`]
  const routed = (name: string): ServiceSpec => ({
    ...sideSpec(name, 'v0-good'),
    labels,
    routes: [{ host, port: 80, allow: ['10.0.0.0/8'] }],
  })
  await operator.insist(() => cluster.services.create(routed(old), { requestId: old }), old)
  const { spec } = await operator.read()
  const version = operator.newVersion('good')
  const services: ServiceSpec[] = [
    {
      name: migrate,
      labels,
      // The schema stays the same, so that the older migration of a rollback succeeds too.
      task: { image: `registry.test/side:schema-1-for-${version}` },
      mode: { job: { completions: 1 } },
      restart: { when: 'on-failure', delayMs: 500 },
    },
    { ...routed(admin), dependsOn },
    {
      ...withVersion(spec, sim.setting, version),
      labels: { ...spec.labels, release: version },
      dependsOn: [...(spec.dependsOn ?? []).filter((each) => typeof each === 'string'), ...dependsOn],
    },
  ]
  let isOver = false
  const deploy = async (): Promise<void> => {
    if ((await release(sim, services, version)) && sim.records.service(old) !== undefined)
      checker.finds({ promise: 'releases', text: `a release succeeds without pruning ${old}` })
    isOver = true
  }
  // No earlier release has the route, so a rollback of the stack removes it.
  const isWanted = (): boolean => !checker.progress.requestedAfter(sinceMs).some(({ label }) => label === 'stack rollback')
  const released = checker.routes.during(host, deploy, isWanted)
  await sim.within(10_000, () => isOver || sim.running(migrate).length > 0)
  await Promise.all([released, meanwhile()])
  // An unfinished route move stays listed as a problem.
  for (const name of [old, admin])
    await operator.insist(() =>
      cluster.services.remove(name).catch((error: unknown) => {
        if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
      }),
    )
}

/** Resolves with true if the deploy has succeeded. */
async function release(sim: PairSimulation, services: readonly ServiceSpec[], version: string): Promise<boolean> {
  const { operator, cluster, checker, ledger, time } = sim
  const { progress } = checker
  const rollout: Rollout = { label: `stack deploy ${version}, which migrates`, sinceMs: time.nowMs, version, outcome: 'open' }
  let [isWritten, isOver] = [false, false]
  // The release's update takes effect when the leader writes it, on top of the commands that came during the migration.
  const noticeWrite = (): boolean => {
    const service = sim.leader?.peer?.manager.store.view().serviceByName(names.service)
    if (isWritten || isOver || service?.spec.labels?.release !== version) return isWritten || isOver
    isWritten = true
    progress.takesEffect(rollout, versionOf(service))
    ledger.changedTasksAtMs = time.nowMs
    ledger.replacesLoneTask ||= sim.running().length <= 1
    if (!sim.schemas.completed.has(`schema-1-for-${version}`))
      checker.finds({ promise: 'releases', text: `${version} is written before its migration has succeeded` })
    return true
  }
  const subscriptions = sim.hosts.map(({ peer }) => peer?.isOpen && peer.manager.store.onWrite(['service'], noticeWrite))
  // A manager that restarts has a new store.
  void sim.within(Number.POSITIVE_INFINITY, noticeWrite)
  sim.record(`$ ${rollout.label}`)
  operator.commands++
  progress.rollouts.push(rollout)
  try {
    await cluster.stacks.deploy({ loaded: { ...stackOf(services[0] as ServiceSpec), services } }, { prune: true })
    sim.record(`  ${rollout.label}: done`)
    // An operator's rollback or removal during the migration discards the held update.
    rollout.outcome = isWritten ? 'succeeded' : 'refused'
    return true
  } catch (error) {
    if (!operator.failed(rollout, error)) rollout.outcome = 'failed'
    else if (!isWritten) rollout.outcome = 'refused'
    return false
  } finally {
    isOver = true
    for (const unsubscribe of subscriptions) if (unsubscribe) unsubscribe()
  }
}
