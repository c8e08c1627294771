/** The verbs about volumes. They combine the replicated bindings with what the engines have. */
import type { CallHead } from '../../api/control.js'
import type { Volume, VolumeCopy } from '../../api/image-types.js'
import { SkeinError } from '../../base/errors.js'
import { isTerminal } from '../../model/task.js'
import { volumesOf } from '../../model/volume.js'
import type { View } from '../../store/view.js'
import { homeOf } from '../../store/volume-queries.js'
import type { ControlWorld } from './world.js'
import type { Handlers, Writer } from './writer.js'

/** An engine that takes longer is left out of the list. */
const listWithinMs = 5_000

type VolumeWorld = Pick<ControlWorld, 'store' | 'engines'>

export function volumeVerbs(
  world: VolumeWorld,
  { submit, once }: Writer,
): Handlers<'volumes.list' | 'volumes.get' | 'volumes.remove'> {
  return {
    'volumes.list': async () => ({ items: await listVolumes(world), version: world.store.view().version, stale: false }),
    'volumes.get': ({ name }) => findVolume(world, name),
    'volumes.remove': ({ name, force }, head) =>
      once(head, async () => {
        const volume = await findVolume(world, name)
        const isLost = volume.node !== undefined && (world.store.view().node(volume.node)?.state ?? 'down') === 'down'
        if (!isLost) await deleteData(world, volume, head)
        else if (!force) {
          const words = `volume ${name} is on ${volume.nodeName}, which is down or gone; bring the node back, or give up the data with --force`
          throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'node is down' })
        }
        await submit([{ op: 'volume.forget', name }], head)
      }),
  }
}

/** A bound volume is deleted only on its own node. A volume of the same name elsewhere holds other data. */
async function deleteData(
  { engines }: VolumeWorld,
  { name, node, services, copies }: Volume,
  { deadlineMs }: CallHead,
): Promise<void> {
  if (services.length > 0) {
    const words = `volume ${name} is used by ${services.slice(0, 10).join(', ')}; update or remove those services first`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'volume is used' })
  }
  const nodes = node === undefined ? copies.map((copy) => copy.node) : [node]
  await Promise.all(nodes.map((each) => engines.ask(each, 'removeVolume', { name }, deadlineMs)))
}

async function findVolume(world: VolumeWorld, name: string): Promise<Volume> {
  const volume = (await listVolumes(world)).find((each) => each.name === name)
  if (volume !== undefined) return volume
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', `volume ${name}: there is none; see the list of volumes`, {
    kind: 'volume',
    ref: name,
  })
}

/** Leaves out the engines' volumes that the cluster neither created nor adopted. */
async function listVolumes({ store, engines }: VolumeWorld): Promise<readonly Volume[]> {
  const answers = await engines.askAll(engines.nodes(), 'listVolumes', {}, listWithinMs)
  const view = store.view()
  const copies = new Map<string, VolumeCopy[]>([...view.volumes()].map(({ name }) => [name, []]))
  for (const { node, answer } of answers) {
    for (const { name, driver, mountpoint, labels, isOurs, isOnNodeDisk } of answer) {
      const home = homeOf(view, name)
      const isAdopted = home === undefined ? view.volume(name) !== undefined && !isOnNodeDisk : home.node === node.id
      if (!isOurs && !isAdopted) continue
      if (!copies.has(name)) copies.set(name, [])
      copies.get(name)?.push({ node: node.id, nodeName: node.name, driver, mountpoint, labels })
    }
  }
  const users = usersByVolume(view)
  return [...copies.keys()].sort().map((name) => {
    const { node, nodeName } = homeOf(view, name) ?? {}
    return { name, node, nodeName, services: [...(users.get(name) ?? [])].sort(), copies: copies.get(name) ?? [] }
  })
}

/** A service uses the volumes of the slots that it keeps and of its tasks that still stop. Scaled to 0, it keeps those of slot 1. */
function usersByVolume(view: View): ReadonlyMap<string, ReadonlySet<string>> {
  const users = new Map<string, Set<string>>()
  const add = (service: string, specVersion: number, slot: number): void => {
    const spec = view.spec(service, specVersion)
    if (spec === undefined) return
    for (const name of volumesOf(spec, service, slot)) users.set(name, (users.get(name) ?? new Set<string>()).add(spec.name))
  }
  for (const { id, specVersion, spec, previous } of view.services()) {
    if (spec.task.mounts === undefined && previous?.task.mounts === undefined) continue
    add(id, specVersion, 1)
    for (const task of view.tasksOfService(id)) {
      if (!isTerminal(task.observed)) add(id, task.specVersion, task.slot)
      else if (task.desired !== 'remove') add(id, specVersion, task.slot)
    }
  }
  return users
}
