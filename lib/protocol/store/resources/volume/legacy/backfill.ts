/**
 * Fills in the records of existing data that a cluster did not keep below the capability `volumeMarks`. Every manager applies
 * this once, with the command that raises the feature level, so these rules must not change.
 */

import { isPath } from '../../../../../model/data/volume.js'
import { isTerminal } from '../../../../../model/tasks/task.js'
import type { StoreDraft } from '../../../draft.js'
import { hasCreated, recordImageVolumes, writeBinding } from '../ops.js'
import { boundVolumesOfTask, lastRunOf } from '../queries.js'

/** Binds each slot's paths to the node where the slot last ran, so that reaching level 5 moves no task. */
export function bindPathsInUse(draft: StoreDraft): void {
  const { tables } = draft
  for (const { id, spec, previous } of [...tables.services()]) {
    if (spec.task.mounts === undefined && previous?.task.mounts === undefined) continue
    for (const slot of new Set(Array.from(tables.tasksOfService(id), (task) => task.slot))) {
      const task = lastRunOf(tables, id, slot) ?? [...tables.tasksOfSlot(id, slot)].findLast((each) => !isTerminal(each.observed))
      const node = tables.node(task?.node ?? '')
      if (task === undefined || node === undefined) continue
      for (const name of boundVolumesOfTask(tables, task).filter(isPath))
        writeBinding(draft, { name, node: node.id, nodeName: node.name, hasData: hasCreated(task, name) })
    }
  }
}

/**
 * The VOLUME paths of containers that started below feature level 5 were not recorded. Assume that a single replica has some,
 * because it loses nothing by staying on its node.
 */
export function assumeImageVolumes(draft: StoreDraft): void {
  for (const { id, specVersion } of [...draft.tables.services()]) {
    const spec = draft.tables.spec(id, specVersion)
    if (spec?.task.image === undefined || spec.mode.job !== undefined || spec.mode.isGlobal) continue
    // With ports, the assumption would turn a start-first update into a stop-first update.
    if (spec.mode.replicas === 1 && (spec.task.ports ?? []).length === 0) recordImageVolumes(draft, { id, specVersion })
  }
}
