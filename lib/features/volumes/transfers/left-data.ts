/**
 * Builds the events that warn of data which a task starts without, or may lose, such as an image's VOLUME that stays on its
 * previous node. The leader adds them when it admits the task, and a deploy shows them as warnings.
 */

import { mountBackupAt } from '../../../model/data/backup-mode.js'
import { fateOf } from '../../../model/data/fates.js'
import { dataOutcomeMessage, imageWarning, remountWarnings } from '../../../model/data/outcome-messages.js'
import { describeData, unboundAction } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import { isOneOff } from '../../../model/spec/one-off.js'
import type { Service } from '../../../model/spec/service.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import type { Task } from '../../../model/tasks/task.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { Op } from '../../../protocol/store/command.js'
import { boundVolumesOfTask, lastRunOf, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { notableLocationsOf, wasEmpty } from '../fates.js'

/** Once for each version of a service, and whenever a task has changed its node. */
export function leftDataOps(view: StoreView, task: Task, node: Node, imagePaths: readonly string[]): readonly Op[] {
  const service = view.service(task.service)
  if (service === undefined || isOneOff(service.spec)) return []
  const last = lastRunOf(view, task.service, task.slot)
  // A parked slot is a replica that was scaled away, and whose last node is remembered.
  const parkedOn = service.parked?.find(({ slot }) => slot === task.slot)?.nodeName
  const lastNode = last === undefined ? parkedOn || node.name : (view.node(last.node ?? '')?.name ?? 'a removed node')
  const isNewVersion =
    last === undefined ? parkedOn === undefined : last.specVersion !== task.specVersion && service.spec.mode?.job === undefined
  const details = [
    ...(lastNode === node.name ? [] : leftBehindWarnings(view, service, task, { lastNode, imagePaths })),
    ...(isNewVersion && task.slot === 1 ? newVersionWarnings(view, service, task, { last, imagePaths }) : []),
  ]
  const about = {
    kind: 'task',
    action: unboundAction,
    name: `${service.spec.name}.${task.slot}`,
    ...inNamespace(task.namespace),
  } as const
  return details.length === 0 ? [] : [{ op: 'events.add', events: details.map((detail) => ({ ...about, detail })) }]
}

function leftBehindWarnings(
  view: StoreView,
  service: Service,
  task: Task,
  o: { lastNode: string; imagePaths: readonly string[] },
): readonly string[] {
  return notableLocationsOf(view, service, task, o.imagePaths).flatMap((location) => {
    const hasMoved = location.data !== undefined && volumeOwnerOf(view, location.data.name)?.node === task.node
    // The fate `named` means that this kind of data stays behind when a task changes its node.
    return hasMoved || wasEmpty(view, location) || fateOf(location, 'failover') !== 'named'
      ? []
      : dataOutcomeMessage(location, 'named', o.lastNode)
  })
}

function newVersionWarnings(
  view: StoreView,
  service: Service,
  task: Task,
  o: { last: Task | undefined; imagePaths: readonly string[] },
): readonly string[] {
  const [before, after] = [o.last, task].map((each) => each && view.spec(each.service, each.specVersion))
  // Whether the task is tied to its node anyway.
  const isHeld =
    task.pinnedNode !== undefined || modeOfService(service.spec) === 'compose' || boundVolumesOfTask(view, task).length > 0
  const locations = notableLocationsOf(view, service, task, o.imagePaths)
  const warning =
    service.spec.mode?.job === undefined
      ? imageWarning(
          locations.filter(({ target }) => !mountBackupAt(service.spec, target)),
          { isHeld },
        )
      : undefined
  const hidden = locations.some(({ kind }) => kind === 'inner') ? hiddenDataMessage(view, task, service.createdAtMs) : ''
  return [
    ...(warning === undefined ? [] : [warning + hidden]),
    ...(before && after ? remountWarnings(before, after, service.imagePaths?.paths) : []),
  ]
}

/**
 * A restore that ran before the service existed could not know the image's VOLUME. It wrote everything into the enclosing mount,
 * where the VOLUME now hides it.
 */
function hiddenDataMessage(view: StoreView, task: Task, createdAtMs: number): string {
  const restores = [...view.transfers()].filter(({ kind, startedAtMs }) => kind === 'restore' && startedAtMs < createdAtMs)
  const name = boundVolumesOfTask(view, task).find((each) => restores.some(({ names }) => names.includes(each)))
  return name === undefined
    ? ''
    : `. It hides what was restored before this deploy; repeat the restore or import of the ${describeData(name)} with --force`
}
