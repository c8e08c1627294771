/**
 * Implements `stacks.list` and `stacks.get` in the client. As in Swarm, a stack consists of the services, secrets, configs and
 * networks that carry its label.
 */

import { isSkeinError, SkeinError } from '../../base/errors.js'
import { sumBy } from '../../base/values/sum.js'
import { isRunOf, oneOffLabel } from '../../model/spec/one-off.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { type InNamespace, inNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import type { Call } from '../../protocol/contract/call.js'
import { headOf, invalidOption, withoutRequestId } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { List } from '../../protocol/contract/objects.js'
import type { Service } from '../../protocol/contract/service-state.js'
import type { StackDetails, StackSummary } from '../../protocol/contract/stacks.js'

export async function listStacks(cluster: Cluster, o: Call | undefined): Promise<List<StackSummary>> {
  headOf('stacks.list', o)
  const all = await cluster.services.list({}, withoutRequestId(o))
  const members = new Map<string, { readonly name: string; readonly services: Service[] } & InNamespace>()
  for (const service of all.items) {
    const name = service.spec.labels?.[stackLabel]
    if (name === undefined) continue
    const key = `${namespaceOf(service)}/${name}`
    if (!members.has(key)) members.set(key, { name, ...inNamespace(service.namespace), services: [] })
    members.get(key)?.services.push(service)
  }
  return {
    ...all,
    items: byName(Array.from(members.values(), (stack) => ({ ...stack, ...summaryOf(stack.name, stack.services) }))),
  }
}

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_NO_QUORUM */
export async function getStack(cluster: Cluster, name: string, o: Call | undefined): Promise<StackDetails> {
  headOf('stacks.get', o)
  if (typeof name !== 'string') throw invalidOption('name', `stacks: expected the name of a stack, got ${typeof name}`, undefined)
  const [filter, call] = [{ labels: { [stackLabel]: name } }, withoutRequestId(o)]
  const lists = await Promise.all([
    cluster.services.list(filter, call),
    cluster.configs.list(filter, call),
    cluster.secrets.list(filter, call).catch(noneForViewer),
    cluster.networks.list(filter, call),
  ])
  const stale = lists.some((list) => list.stale)
  if (lists.every(({ items }) => items.length === 0)) {
    const message = `no stack "${name}"; skein stack ls lists what there is`
    if (!stale) throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'stack', ref: name })
    // The stack may exist in Raft entries that this manager has not received.
    const { voters, reachable } = (await cluster.clusterStatus(call)).quorum
    const rejection = `stack "${name}": the manager has no quorum, and cannot tell whether it exists. Bring managers back`
    throw new SkeinError('ERR_SKEIN_NO_QUORUM', rejection, { voters, reachable })
  }
  const [services, configs, secrets, networks] = lists
  return {
    ...summaryOf(name, services.items),
    secrets: secrets.items,
    configs: byName(configs.items),
    networks: networks.items,
    stale,
  }
}

/** The one-off commands of these services. They do not carry their stack's label. */
export async function runsOf(cluster: Cluster, services: readonly string[], call: Call): Promise<readonly Service[]> {
  const { items } = await cluster.services.list({ labels: { [oneOffLabel]: 'true' } }, call)
  return items.filter(({ spec }) => isRunOf(spec, services))
}

/** A viewer's key may read a stack, but may not list secrets. */
function noneForViewer(error: unknown): List<never> {
  if (isSkeinError(error, 'ERR_SKEIN_FORBIDDEN') && error.detail.role === 'viewer') return { items: [], version: 0, stale: false }
  throw error
}

function summaryOf(name: string, services: readonly Service[]): StackSummary {
  const sum = (countOf: (service: Service) => number): number => sumBy(services, countOf)
  return { name, services: byName(services), running: sum(({ running }) => running), desired: sum(expectedToRun) }
}

/** Completed tasks are not missing, nor are those of a job that waits for its schedule. */
function expectedToRun({ job, running, desired, completed = 0 }: Service): number {
  if (job === undefined) return desired - completed
  return job.state === 'running' || job.state === 'failed' ? Math.max(running, desired - job.completed) : running
}

function byName<Item extends { readonly name: string }>(items: readonly Item[]): readonly Item[] {
  return [...items].sort((a, b) => (a.name < b.name ? -1 : Number(a.name > b.name)))
}
