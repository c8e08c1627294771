/**
 * Cleans up the containers of a peer that no longer runs. "Retained" containers are those of Compose mode, which are kept with
 * their files so that a later task can start them again.
 */
import type Dockerode from 'dockerode'
import { driverDirOf } from '../../driver-dir.js'
import { ownContainers } from '../create-container.js'
import { Engine, ignoreStatuses } from '../engine.js'
import { dockerLabels } from '../labels.js'
import { BridgeNetworks } from '../network/networks.js'
import { resolveDockerOptions } from '../options.js'
import { PayloadFiles } from '../payload-files.js'
import { RecordFile } from '../reuse/records.js'

type LeftoverContainer = Dockerode.ContainerInfo & { readonly isRetained: boolean }

/**
 * Stops and removes the containers that a node's peer has left, with their secrets and networks. Volumes stay, and the containers
 * of Compose mode are only stopped. Each container gets the stop signal and grace period that the engine has stored.
 * Resolves with the names of the containers that it has removed.
 * @param dir The peer's directory.
 * @throws {SkeinError} ERR_SKEIN_UNREACHABLE
 */
export async function removeLeftoverContainers(node: string, socket: string, dir: string): Promise<readonly string[]> {
  const settings = resolveDockerOptions({ socket })
  const engine = new Engine(settings.socket)
  try {
    const own = await containersOf(engine, node, dir)
    await Promise.all(
      own.map(async ({ Id, isRetained }) => {
        await engine
          .call('POST', `/containers/${Id}/stop`, { timeoutMs: Number.POSITIVE_INFINITY })
          .catch(ignoreStatuses(304, 404))
        if (!isRetained)
          await engine.call('DELETE', `/containers/${Id}`, { query: { force: true } }).catch(ignoreStatuses(404, 409))
      }),
    )
    await new PayloadFiles(settings.secretsDir, node).keepOnly(new Set())
    await new BridgeNetworks(engine, node, settings.pools).prune()
    return removedNames(own)
  } finally {
    engine.close()
  }
}

/** The names of the containers that `removeLeftoverContainers` would remove. @throws {SkeinError} ERR_SKEIN_UNREACHABLE */
export async function listLeftoverContainers(node: string, socket: string, dir: string): Promise<readonly string[]> {
  const engine = new Engine(resolveDockerOptions({ socket }).socket)
  return removedNames(await containersOf(engine, node, dir).finally(() => engine.close()))
}

async function containersOf(engine: Engine, node: string, dir: string): Promise<readonly LeftoverContainer[]> {
  const records = await new RecordFile(driverDirOf(dir, 'docker')).read()
  // A retained container has a reuse key. If the peer's records cannot be read, the container's label decides.
  const isRetained = (container: Dockerode.ContainerInfo): boolean =>
    records?.some(({ name, key, isDiscarded }) => name === nameOf(container) && key !== undefined && !isDiscarded) ??
    dockerLabels.key in container.Labels
  return (await ownContainers(engine, node)).map((container) => ({ ...container, isRetained: isRetained(container) }))
}

function removedNames(containers: readonly LeftoverContainer[]): readonly string[] {
  return containers.filter(({ isRetained }) => !isRetained).map(nameOf)
}

function nameOf({ Labels }: Dockerode.ContainerInfo): string {
  return Labels[dockerLabels.container] ?? ''
}
