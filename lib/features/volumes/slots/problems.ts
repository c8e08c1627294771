/**
 * Raises a built-in alert ("problem") when a single-replica service has started without the data of its image's VOLUME, as after
 * a failover. The old volume is "retired": still on its node, and restorable.
 */

import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../../control/manager/problem-context.js'
import { closedBecause, type ProblemOutcome, recovered } from '../../../control/manager/problem-outcome.js'
import { namespaceOf, qualifiedName } from '../../../model/tenants/namespace.js'
import { nodeOfCopy } from '../../../protocol/store/resources/transfer/queries.js'
import { pathOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import { restoreCommand } from './events.js'
import { isSkipped } from './volume-use.js'

export function* findMissedData({ view }: ProblemContext): Generator<FoundProblem> {
  for (const copy of view.dataCopies()) {
    const {
      id,
      retired,
      nodeName,
      names: [name = ''],
    } = copy
    const service = retired?.isMissed && !retired.wasEmpty && !copy.isDropped ? view.service(retired.service) : undefined
    if (service === undefined || isSkipped(service, pathOf(name))) continue
    const state = nodeOfCopy(view, copy)?.state ?? 'gone'
    const restore = restoreCommand(view, { id, name, service: service.id })
    yield {
      id: `missedData/${id}`,
      kind: 'volume',
      severity: 'warning',
      title: `${qualifiedName(service, service.spec.name)} has started without the data of its image's VOLUME ${pathOf(name)}`,
      detail: `${nodeName} has that data${state === 'ready' ? '' : `, and is ${state}`}`,
      remedy: joinNonEmpty(
        `${state === 'ready' ? '' : `bring ${nodeName} back, and `}run ${restore}`,
        `or give the data up with skein volume snapshot rm ${id}`,
        'if it never matters, set the path to skip in x-skein-backup.volumes',
      ),
      scope: namespaceOf(service),
      service: service.id,
      sinceMs: copy.atMs,
    }
  }
}

export function endOfMissedData({ view }: ProblemContext, id: string): ProblemOutcome {
  const copy = view.dataCopy(id)
  const isRestored = copy !== undefined && [...view.transfers()].some((each) => each.spare === id && each.phase !== 'failed')
  return isRestored ? recovered : closedBecause('the data is in use again, was given up, or is marked skip')
}
