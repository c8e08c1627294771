/** Looks up where volumes are. Pure. */
import type { Task } from '../model/task.js'
import { boundVolumesOf } from '../model/volume.js'
import type { View } from './view.js'

/** The node that has a volume's data. The node may have left the cluster. */
export interface VolumeHome {
  readonly volume: string
  readonly node: string
  readonly nodeName: string
}

/** Undefined if the volume is not bound to a node. */
export function homeOf(view: View, volume: string): VolumeHome | undefined {
  const binding = view.volume(volume)
  if (binding?.node === undefined) return undefined
  const node = view.node(binding.node) ?? view.nodeByName(binding.nodeName)
  return { volume, node: node?.id ?? binding.node, nodeName: node?.name ?? binding.nodeName }
}

export function boundVolumesOfTask(
  view: View,
  { service, specVersion, slot }: Pick<Task, 'service' | 'specVersion' | 'slot'>,
): readonly string[] {
  const spec = view.spec(service, specVersion)
  return spec === undefined ? [] : boundVolumesOf(spec, service, slot)
}

/** The homes of those of a task's volumes that are bound already. */
export function homesOfTask(view: View, task: Pick<Task, 'service' | 'specVersion' | 'slot'>): readonly VolumeHome[] {
  return boundVolumesOfTask(view, task).flatMap((name) => homeOf(view, name) ?? [])
}
