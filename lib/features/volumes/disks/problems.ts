/**
 * The built-in alerts ("problems") about disk usage: namespaces over their quota, services that were filling a disk ("fillers"),
 * unmeasured volumes, and data left by earlier namespaces. The `find*` functions raise them, and the `endOf*` functions decide
 * how an alert that is no longer found was resolved.
 */

import { listSome } from '../../../base/text/list-some.js'
import { type FoundProblem, joinNonEmpty, type ProblemContext, type ProblemId } from '../../../control/manager/problem-context.js'
import {
  closedBecause,
  headOf,
  nodeOutcome,
  type ProblemOutcome,
  recovered,
  serviceOutcome,
  unknownBecause,
} from '../../../control/manager/problem-outcome.js'
import { describeData } from '../../../model/data/volume.js'
import { hostThresholds, leastFreeBytes } from '../../../model/nodes/host-measures.js'
import type { Task } from '../../../model/tasks/task.js'
import { namespaceOf, qualifiedName } from '../../../model/tenants/namespace.js'
import { quotaOf } from '../../../protocol/store/resources/namespace/quotas.js'
import { namespaceOfData, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { earlierData } from './earlier.js'
import { excessOf, holdsOn, writeHoldRemedy } from './holds.js'
import { bindingsByNode } from './sizes.js'

export function* findDisks({ view }: ProblemContext): Generator<FoundProblem> {
  const holds = [...view.disks()].flatMap(({ node, holds }) =>
    holds.flatMap(({ service: id, cause }) => {
      const service = view.service(id)
      return service === undefined ? [] : { node, cause, service }
    }),
  )
  for (const { node, service } of holds.filter(({ cause }) => cause === 'disk'))
    yield {
      id: fillerProblemId(service.id, node),
      kind: 'volume',
      severity: 'critical',
      title: `${qualifiedName(service, service.spec.name)} was filling the disk of ${view.node(node)?.name ?? node}`,
      detail: 'its task was killed, and the next one there waits for disk space',
      remedy: writeHoldRemedy('disk', service.spec.name),
      scope: namespaceOf(service),
      service: service.id,
    }
  for (const { name } of view.namespaces()) {
    const excess = excessOf(view, name)
    if (excess === undefined) continue
    const stopped = holds.flatMap(({ cause, service }) =>
      cause === 'quota' && service.namespace === name ? service.spec.name : [],
    )
    yield {
      id: quotaProblemId(name),
      kind: 'volume',
      severity: 'warning',
      title: `Namespace ${name} is over its quota volumeBytes`,
      detail: joinNonEmpty(excess, stopped.length > 0 && `stopped: ${listSome([...new Set(stopped)])}`),
      remedy: writeHoldRemedy('quota', (stopped.length === 1 && stopped[0]) || 'SERVICE'),
      scope: name,
    }
  }
}

export function endOfFiller(context: ProblemContext, subject: string): ProblemOutcome {
  const [node, service] = headOf(subject)
  const freeBytes = leastFreeBytes(context.load(node) ?? {}) ?? 0
  const result =
    freeBytes > hostThresholds.diskFreeBytes.stop
      ? recovered
      : closedBecause('its tasks may start again, but the disk is not known to have free space')
  return serviceOutcome(context, service, () => nodeOutcome(context, node, () => result))
}

export function endOfQuota({ view }: ProblemContext, namespace: string): ProblemOutcome {
  return quotaOf(view, namespace, 'volumeBytes') === undefined
    ? closedBecause('the quota or its namespace was removed')
    : recovered
}

export function endOfUnmeasured(context: ProblemContext, name: string): ProblemOutcome {
  const { view } = context
  const node = volumeOwnerOf(view, name)?.node
  if (node === undefined) return closedBecause('the data was removed')
  if (view.disk(node)?.sizes.some((size) => size.name === name)) return recovered
  if (quotaOf(view, namespaceOfData(view, name), 'volumeBytes') === undefined) return closedBecause('the quota was removed')
  return nodeOutcome(context, node, () => unknownBecause('no size has been reported'))
}

/** Reports volumes without a measured size, because a quota counts them as empty. */
export function* findUnmeasured({ view }: ProblemContext): Generator<FoundProblem> {
  for (const [id, names] of bindingsByNode(view)) {
    const node = view.node(id)
    const measured = new Set(view.disk(id)?.sizes.map(({ name }) => name))
    for (const name of node?.state === 'ready' ? names.filter((each) => !measured.has(each)) : []) {
      const scope = namespaceOfData(view, name)
      if (quotaOf(view, scope, 'volumeBytes') === undefined || view.volume(name)?.awaits === 'creation') continue
      yield {
        id: `volume/${name}/unmeasured`,
        kind: 'volume',
        severity: 'warning',
        title: `The quota volumeBytes of namespace ${scope} does not count the ${describeData(name)}`,
        detail: `${node?.name} reports no size for it`,
        remedy: 'check that the data exists, and that the peer there may read the data and has the program du',
        scope,
        // The first walk of a large volume takes minutes.
        graceMs: 300_000,
      }
    }
  }
}

/** The problems that explain why a task waits, or was stopped. */
export function holdProblemIds({ view }: ProblemContext, task: Task): readonly string[] {
  return holdsOn(view, task).map(({ cause }) =>
    cause === 'disk' ? fillerProblemId(task.service, task.node ?? '') : quotaProblemId(namespaceOf(task)),
  )
}

function fillerProblemId(service: string, node: string): ProblemId {
  return `disk/${node}/${service}`
}

function quotaProblemId(namespace: string): ProblemId {
  return `volumeBytes/${namespace}`
}

/** These alerts have no namespace scope, because the current namespace of that name may belong to another tenant. */
export function* findEarlierData({ view }: ProblemContext): Generator<FoundProblem> {
  for (const [name, all] of earlierData(view))
    for (const { id, volumes, nodeNames } of all)
      yield {
        id: `namespace/${name}/${id}`,
        kind: 'volume',
        severity: 'warning',
        title: `An earlier namespace ${name} has left data on ${listSome(nodeNames)}`,
        detail: listSome(volumes),
        remedy: `${view.namespace(name) ? 'remove the present namespace, and ' : ''}give the data back with skein namespace create ${name} --adopt ${id}; or delete it with skein volume rm VOLUME and skein volume snapshot rm SNAPSHOT`,
        // The sizes of a namespace that was just removed outlast it by a moment.
        graceMs: 70_000,
      }
}
