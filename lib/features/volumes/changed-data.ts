/**
 * Finds the volumes and directories that a user has deleted or emptied while their service was stopped or removed. Their binding
 * (the cluster's record of where the data is) still expects the old data, so new tasks would wait for it.
 */

import type { ControlDeps } from '../../control/manager/api/deps.js'
import { lookUpMs } from '../../control/manager/engines/engines.js'
import { dataOf, sourceOf } from '../../model/data/volume.js'
import { newServiceSpec } from '../../model/spec/new-spec.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { isTerminal } from '../../model/tasks/task.js'
import { activeTransferOf } from '../../protocol/store/resources/transfer/queries.js'
import { boundVolumesOfTask, volumeOwnerOf } from '../../protocol/store/resources/volume/queries.js'
import { plannedIn } from './transfers/adopt.js'
import { evaluateData } from './transfers/data-decision.js'

/** Returns the names of such bindings for the first replica of each spec. Data on an unresponsive node counts as unchanged. */
export async function changedData(
  { store, engines }: Pick<ControlDeps, 'store' | 'engines'>,
  specs: readonly ServiceSpec[],
  namespace: string,
): Promise<readonly string[]> {
  const view = store.view()
  const names = specs.flatMap((spec) => {
    const was = view.serviceByName(spec.name, namespace)
    const { service, spec: resolved } = plannedIn(view, namespace, was?.id ?? '', newServiceSpec(spec, was?.spec))
    return dataOf(resolved, service, 1).map(({ name }) => name)
  })
  const isChanged = async (name: string): Promise<boolean> => {
    const [binding, owner] = [view.volume(name), volumeOwnerOf(view, name)]
    // Skip a binding that has no data yet, that already awaits something such as a restore, or whose data is being copied.
    if (!binding?.hasData || binding.awaits || owner === undefined || activeTransferOf(view, [name])) return false
    const tasks = [...view.tasksOfNode(owner.node)]
    if (tasks.some((task) => !isTerminal(task.observed) && boundVolumesOfTask(view, task).includes(name))) return false
    const targets = engines.nodes().filter(({ id }) => id === owner.node)
    const [inspection] =
      (await engines.callAll(targets, 'inspectData', { sources: [sourceOf(name)] }, 2 * lookUpMs))[0]?.response ?? []
    // Apply the check that precedes a task's start. It returns `wait` if the data is missing or was replaced.
    return (
      inspection !== undefined &&
      evaluateData({ binding, isWritten: false, here: { ...owner, inspection }, others: [], mayMove: false }).type === 'wait'
    )
  }
  const unique = [...new Set(names)]
  const results = await Promise.all(unique.map(isChanged))
  return unique.filter((_, at) => results[at])
}
