/** Named volumes, and the rule for which of them tie a task to one node. Pure. */
import type { VolumeMount } from './mount.js'
import type { ResolvedServiceSpec } from './service.js'
import { fillTemplates, hasTemplate, withServiceFacts } from './task-templates.js'

/** The replicated record of where a volume's data is. */
export interface VolumeBinding {
  readonly name: string
  /** The node's id. Undefined for an existing volume that turned out to be network storage. */
  readonly node: string | undefined
  /** Identifies the node once its id is gone: after a restore, or when the machine has joined again. */
  readonly nodeName: string
  /** False until a task has started with the volume. Until then, a task that ends unprepared releases the binding. */
  readonly hasData: boolean
}

const none: readonly string[] = []

/** The names of a slot's volumes. A name that depends on the node or on the attempt keeps those templates. */
export function volumesOf(
  spec: ResolvedServiceSpec,
  service: string,
  slot: number,
  include: (mount: VolumeMount) => boolean = () => true,
): readonly string[] {
  if (spec.task.mounts === undefined) return none
  const facts = { 'Service.ID': service, 'Service.Name': spec.name, 'Task.Slot': String(slot) }
  return (withServiceFacts(spec).mounts ?? []).flatMap((mount) =>
    mount.type === 'volume' && mount.source !== undefined && include(mount) ? [fillTemplates(mount.source, facts)] : [],
  )
}

/** The volumes that a slot's tasks must follow. A global service has a separate volume on each node instead. */
export function boundVolumesOf(spec: ResolvedServiceSpec, service: string, slot: number): readonly string[] {
  if (spec.task.mounts === undefined || spec.mode.isGlobal) return none
  return volumesOf(spec, service, slot, isOnNodeDisk).filter((name) => !hasTemplate(name))
}

/** With another driver or with driver options, the data is taken to be reachable from every node. */
export function isOnNodeDisk({ driver = 'local', driverOptions = {} }: Pick<VolumeMount, 'driver' | 'driverOptions'>): boolean {
  return driver === 'local' && Object.keys(driverOptions).length === 0
}
