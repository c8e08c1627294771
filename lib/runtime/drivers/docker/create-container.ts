/** Creates and finds a task's container by its name. */
import type Dockerode from 'dockerode'
import type { Assigned } from '../driver.js'
import { type ContainerSetup, containerName, createBody } from './create-body.js'
import { type Engine, ignoreStatuses, statusOf } from './engine.js'
import { engineTimeoutMs } from './engine-watch.js'
import { isMark } from './images/image-marks.js'
import { dockerLabels, ofNode } from './labels.js'

/** Resolves with the container's id. @param remove Removes a container that this node has created for the task before. */
export async function createContainer(
  engine: Engine,
  task: Assigned,
  setup: ContainerSetup,
  remove: (id: string) => Promise<void>,
): Promise<string> {
  const name = containerName(task)
  // If the image name is one of skein's own marker tags, it already refers to the variant for the task's platform.
  const platform = isMark(setup.image) ? undefined : task.spec.container?.platform
  const request = { query: { name, platform }, body: createBody(task, setup) }
  const create = async (): Promise<string> => (await engine.call<{ Id: string }>('POST', '/containers/create', request)).Id
  try {
    return await create()
  } catch (cause) {
    if (statusOf(cause) !== 409) throw cause
    // An earlier start of this peer may have prepared the same task.
    const own = await ownContainer(engine, setup.node, name)
    if (own === undefined)
      throw new Error(`the name ${name} is taken by a container that this node did not create; rename or remove that container`, {
        cause,
      })
    await remove(own.Id)
    return await create()
  }
}

export async function ownContainer(
  engine: Engine,
  node: string,
  name: string,
): Promise<Dockerode.ContainerInspectInfo | undefined> {
  const path = `/containers/${name}/json`
  const found = await engine.read<Dockerode.ContainerInspectInfo>(path, { timeoutMs: engineTimeoutMs }).catch(ignoreStatuses(404))
  return found?.Config.Labels?.[dockerLabels.node] === node ? found : undefined
}

/** The containers that a node has created, including stopped ones. */
export async function ownContainers(engine: Engine, node: string): Promise<readonly Dockerode.ContainerInfo[]> {
  const query = { all: true, filters: ofNode(node) }
  const listed = await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query })
  return listed.filter(({ Names, Labels }) => Names.includes(`/${Labels[dockerLabels.container]}`))
}
