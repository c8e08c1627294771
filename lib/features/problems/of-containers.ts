/**
 * Reports "set aside" containers as problems in `skein status`. In Compose mode, a replica keeps its container across restarts. A
 * container is set aside when its replica stops using it although no user replaced it, so files outside its volumes may be lost.
 * Pure.
 */

import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { closedBecause, nodeOutcome, type ResolutionCheck } from '../../control/manager/problem-outcome.js'
import type { SetAsideContainer } from '../../model/nodes/set-aside.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'

const causes: Readonly<Record<SetAsideContainer['reason'], string>> = {
  missing: 'was removed, for example by a prune, together with a volume, or because it filled the disk',
  failing: 'kept failing, and is kept with its files',
  changed: 'has other volumes or GPUs than the service has now, and is kept with its files',
  unknown: 'is stopped, and kept with its files; a manager was restored, or the node has missed a removal',
  started: 'was started outside skein, for example by docker start, and may have changed its data',
}

export function* findSetAsideContainers({ view }: ProblemContext): Generator<FoundProblem> {
  for (const node of view.nodes()) {
    const statuses = node.state === 'down' ? [] : Object.values(node.description?.driverStatus ?? {})
    for (const { name, service: id, reason } of statuses.flatMap(({ setAside = [] }) => setAside)) {
      const service = view.service(id)
      if (service === undefined && (reason === 'missing' || reason === 'started')) continue
      yield {
        id: `container/${node.id}/${name}`,
        kind: 'volume',
        severity: 'warning',
        title:
          service === undefined || reason === 'unknown'
            ? `${node.name} has a container that the cluster does not know`
            : `${qualifiedName(service, service.spec.name)} has a new container, without the old one's files outside volumes`,
        detail: `${name} on ${node.name} ${causes[reason]}`,
        remedy:
          reason === 'missing'
            ? 'restore any data that it held, and mount a volume for that data; this problem closes after a day'
            : `on ${node.name}, save what you need with docker export -o files.tar ${name}, then run docker rm ${name}`,
        ...(service && reason === 'started' && startedTexts(qualifiedName(service, service.spec.name))),
        node: node.id,
        ...(service && { scope: namespaceOf(service), service: id }),
      }
    }
  }
}

function startedTexts(service: string): Pick<FoundProblem, 'title' | 'remedy'> {
  return {
    title: `a container of ${service} ran without a task, so skein stopped it`,
    remedy: 'to run the service, use skein compose start; otherwise this problem closes after a day',
  }
}

export const endOfSetAsideContainer: ResolutionCheck = (context, id) =>
  nodeOutcome(context, id.split('/')[0] ?? '', () => closedBecause('its node no longer reports the container'))
