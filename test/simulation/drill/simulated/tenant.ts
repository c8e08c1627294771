/**
 * A step of the simulated drill (a seeded chaos test): a second team creates a service in its own namespace, under a name that
 * the shop uses too. After any fault, namespace isolation (the `wall` guarantee) is checked, and the namespace is removed.
 */
import { callerIn } from '../../../../lib/control/client/namespaces.js'
import { clusterOver } from '../../../support/cluster-over.js'
import { whyClusterUnsettled } from './check-rest.js'
import type { Operator } from './operator.js'

const spec = { name: 'shop_db', mode: { replicas: 0 }, task: { image: 'registry.test/postgres:v0' } }

export async function hostTenant(operator: Operator, name: string): Promise<void> {
  const { sim, terminal } = operator
  const { namespaces } = terminal.cluster
  const team = clusterOver(callerIn(name, terminal.caller), sim.time.clock)
  /**
   * Retries a call until it succeeds. The error code `done` counts as success, because an earlier attempt may have done the work.
   */
  const retryUntilDone = (call: () => Promise<unknown>, done?: 'ERR_SKEIN_ALREADY_EXISTS' | 'ERR_SKEIN_NOT_FOUND') =>
    operator.insist(() => terminal.call(`namespace ${name}`, call, done))
  const setUpTenant = async (): Promise<void> => {
    await namespaces.get(name).catch(() => namespaces.create({ name }))
    await team.services.create(spec)
  }
  await retryUntilDone(setUpTenant, 'ERR_SKEIN_ALREADY_EXISTS')
  await operator.until(() => whyClusterUnsettled(sim))
  await retryUntilDone(async () => {
    // A `stale` response comes from a manager without a quorum, and may be out of date, so it is not checked.
    const { items, stale } = await team.services.list()
    if (!stale && items.some(({ namespace }) => namespace !== name))
      sim.checker.breaks('wall', "the team sees the shop's services")
    const actions: string[] = []
    for await (const entry of team.audit()) if (entry.stale !== true) actions.push(entry.action)
    if (!stale && actions.length > 0 && actions.includes('services.create') !== (items.length === 1))
      sim.checker.breaks('wall', 'the audit trail and the services differ')
  }, 'ERR_SKEIN_NOT_FOUND')
  await retryUntilDone(() => team.services.remove(spec.name), 'ERR_SKEIN_NOT_FOUND')
  await retryUntilDone(() => namespaces.remove(name), 'ERR_SKEIN_NOT_FOUND')
}
