import type Dockerode from 'dockerode'
import { Engine, ignoring } from './engine.js'
import { label, ofNode } from './labels.js'
import { Networks } from './networks.js'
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
    const query = { all: true, filters: ofNode(node) }
    const listed = await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query })
    const own = listed.filter(({ Names, Labels }) => Names.includes(`/${Labels[label.container]}`))
    await Promise.all(
      own.map(async ({ Id }) => {
        await engine.call('POST', `/containers/${Id}/stop`, { timeoutMs: Number.POSITIVE_INFINITY }).catch(ignoring(304, 404))
        await engine.call('DELETE', `/containers/${Id}`, { query: { force: true } }).catch(ignoring(404, 409))
      }),
    )
    await new PayloadFiles(settings.secretsDir, node).keepOnly(new Set())
    await new Networks(engine, node, settings.pools).prune()
    return own.map(({ Labels }) => Labels[label.container] ?? '')
  } finally {
    engine.close()
  }
}
