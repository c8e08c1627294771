import { slotLabels } from '../../../model/data/slot-volume.js'
import { clusterLabel } from '../../../model/data/volume.js'
import type { InNamespace } from '../../../model/tenants/namespace.js'

/** The labels by which a peer recognises its containers and networks. It touches nothing that lacks its node's id. */
export const dockerLabels = {
  node: 'skein.node.id',
  service: 'skein.service.id',
  serviceName: 'skein.service.name',
  task: 'skein.task.id',
  /** The id of the task for which the container was created. */
  taskName: 'skein.task.name',
  /** The container's own name. A container made from a committed image inherits all labels, but has another name. */
  container: 'skein.container.name',
  /**
   * On a container that outlasts its task (Compose mode): a digest of its settings, which a later task must match to reuse it.
   * `task` then names its first task.
   */
  key: 'skein.container.key',
  /** On such a container: its replica number. */
  slot: 'skein.container.slot',
  /** On a container that only keeps a stopped service's volume in use: the volume's name. */
  holds: 'skein.holds',
  network: 'skein.network.id',
  /** On a network: the address to give to `docker run --dns`. */
  dns: 'skein.dns',
  /** On the containers, networks and volumes of a namespace other than `default`. */
  namespace: 'skein.namespace',
} as const

export function namespaceLabels({ namespace }: InNamespace): Readonly<Record<string, string>> {
  return namespace === undefined ? {} : { [dockerLabels.namespace]: namespace }
}

/** The `filters` parameter that lists one node's objects. */
export function ofNode(node: string): string {
  return JSON.stringify({ label: [`${dockerLabels.node}=${node}`] })
}

/** The labels on volumes. `slotLabels` tie a volume to one replica and to a path in its container. */
export const volumeLabel = {
  cluster: clusterLabel,
  /** Tells a volume from a later one of the same name. */
  id: 'skein.volume.id',
  ...slotLabels,
  /** On a volume that holds a read-only version of files uploaded by a deploy: their digest. */
  files: 'skein.files',
  /**
   * On an empty placeholder volume: the name of the anonymous volume that has the data. Containers of earlier releases have such
   * volumes, and no label can be added to them.
   */
  standsFor: 'skein.slot.volume',
} as const

/** Used in place of a service name on the helper containers that copy volume data. */
export const moverService = 'skein-mover'
