/** Tells the data that a rebuild's tasks wait for from the data that removed slots have left. Pure. */

import { isPath } from '../../../model/data/volume.js'
import { lostBindings } from '../../../protocol/store/nouns/cluster/rebuild.js'
import { boundVolumesOfTask } from '../../../protocol/store/nouns/volume/queries.js'
import type { View } from '../../../protocol/store/view.js'

/** The lost directories of slots that an operator has scaled away. A parked slot, or a service at 0, will need its data again. */
export function leftOverData(view: View): ReadonlySet<string> {
  const paths = lostBindings(view).flatMap(({ name }) => (isPath(name) ? name : []))
  const isScaledAway = (name: string): boolean =>
    [...view.services()].some(({ id: service, specVersion, parked = [] }) => {
      const slot = Number(name.slice(name.lastIndexOf('.') + 1))
      if (!boundVolumesOfTask(view, { service, specVersion, slot }).includes(name)) return false
      const tasks = [...view.tasksOfService(service)].filter(({ desired }) => desired !== 'remove')
      const slots = new Set([...parked, ...tasks].map((each) => each.slot))
      const replicas = view.spec(service, specVersion)?.mode.replicas ?? 0
      return replicas > 0 && !slots.has(slot) && (slots.size >= replicas || slot > replicas)
    })
  return new Set(paths.filter(isScaledAway))
}
