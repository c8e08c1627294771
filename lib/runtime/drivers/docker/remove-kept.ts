import type Dockerode from 'dockerode'
import { Engine, ignoring } from './engine.js'
import { label, ofNode } from './labels.js'
import { Networks } from './network/networks.js'
import { resolveDockerOptions } from './options.js'
import { PayloadFiles } from './payload-files.js'

/**
 * Stops and removes the containers that a node's peer has left, with their secrets and networks. Volumes stay. Each container
 * gets the stop signal and grace period that the engine has stored. Resolves with the names of the containers.
 * @throws {SkeinError} ERR_SKEIN_UNREACHABLE
 */
export async function removeKept(node: string, socket: string): Promise<readonly string[]> {
  const settings = resolveDockerOptions({ socket })
  const engine = new Engine(settings.socket)
  try {
    const own = await containersOf(engine, node)
    await Promise.all(
      own.map(async ({ Id }) => {
        await engine.call('POST', `/containers/${Id}/stop`, { timeoutMs: Number.POSITIVE_INFINITY }).catch(ignoring(304, 404))
        await engine.call('DELETE', `/containers/${Id}`, { query: { force: true } }).catch(ignoring(404, 409))
      }),
    )
    await new PayloadFiles(settings.secretsDir, node).keepOnly(new Set())
    await new Networks(engine, node, settings.pools).prune()
    return own.map(nameOf)
  } finally {
    engine.close()
  }
}

/** The names of the containers that `removeKept` would remove. @throws {SkeinError} ERR_SKEIN_UNREACHABLE */
export async function listKept(node: string, socket: string): Promise<readonly string[]> {
  const engine = new Engine(resolveDockerOptions({ socket }).socket)
  return (await containersOf(engine, node).finally(() => engine.close())).map(nameOf)
}

async function containersOf(engine: Engine, node: string): Promise<readonly Dockerode.ContainerInfo[]> {
  const query = { all: true, filters: ofNode(node) }
  const listed = await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query })
  return listed.filter((container) => container.Names.includes(`/${nameOf(container)}`))
}

function nameOf({ Labels }: Dockerode.ContainerInfo): string {
  return Labels[label.container] ?? ''
}
