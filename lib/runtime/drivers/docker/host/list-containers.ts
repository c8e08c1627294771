/**
 * Lists a service's containers on this node, each with its slot (replica number). A container may outlast the task that its
 * labels name.
 */

import type Dockerode from 'dockerode'
import type { EngineContainer } from '../../../../model/tasks/engine-container.js'
import type { Engine } from '../engine.js'
import { inspectImage } from '../images/image-requests.js'
import { dockerLabels } from '../labels.js'

/** The running containers, and the newest one of each slot in which none runs. */
export async function listContainers(
  engine: Engine,
  node: string,
  service: string,
  signal: AbortSignal,
): Promise<readonly EngineContainer[]> {
  const filters = JSON.stringify({
    label: [`${dockerLabels.node}=${node}`, `${dockerLabels.service}=${service}`, dockerLabels.taskName],
    status: ['running', 'paused', 'exited'],
  })
  // The engine lists the newest first.
  const listed = await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query: { all: true, filters }, signal })
  // A container made from a committed image inherits skein's labels, but its name does not match them.
  const own = listed.filter(({ Names, Labels }) => Names.includes(`/${Labels[dockerLabels.container]}`))
  const sizes = new Map<string, number | undefined>()
  for (const image of new Set(own.map(({ ImageID }) => ImageID)))
    sizes.set(image, (await inspectImage(engine, image, signal))?.Size)
  const all = own.map(({ Id, Labels, State, ImageID, Ports }) => ({
    id: Id,
    name: Labels[dockerLabels.container] ?? '',
    slot: Number(Labels[dockerLabels.taskName]?.split('.').at(-1)),
    isRunning: State !== 'exited',
    imageId: ImageID,
    imageBytes: sizes.get(ImageID) ?? 0,
    ports: (Ports ?? []).flatMap(({ IP, PrivatePort, PublicPort, Type }) =>
      PublicPort ? { target: PrivatePort, protocol: Type, address: IP || '0.0.0.0', published: PublicPort } : [],
    ),
  }))
  return all.filter(
    ({ slot, isRunning }, at) => isRunning || !all.some((other, index) => other.slot === slot && (other.isRunning || index < at)),
  )
}
