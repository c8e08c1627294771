/**
 * Gives a container that has only internal networks a resolv.conf that names the node's DNS server. With the fix for
 * CVE-2024-29018, Docker's embedded resolver forwards no query of such a container, so it would find no service. Docker 26.1.3
 * forwards again (moby#47822). Distributions have added the fix to older versions, whose numbers do not show it.
 */
import { existsSync } from 'node:fs'
import { posix } from 'node:path'
import { compareVersions } from '../../../../base/version.js'
import type { Assigned } from '../../driver.js'
import type { NetworkUser } from '../create-body.js'
import type { EngineInfo } from '../engine-watch.js'
import { type ContainerFile, payloadKinds, payloadPath } from '../payload-files.js'

const resolvConfPath = '/etc/resolv.conf'
const embeddedResolver = '127.0.0.11'
const forwardsFrom = '26.1.3'

export function hasOnlyInternalNetworks({ networks }: NetworkUser['spec']): boolean {
  return networks.length > 0 && networks.every(({ engine }) => engine?.internal === true)
}

/**
 * Undefined for a task with any other network. The file has no target if a new container does not need it. It is written anyway,
 * because a reused container mounts it if an older engine has created that container.
 * @param nodeServer Undefined if the node serves no names.
 */
export function planResolvConf(
  spec: Assigned['spec'],
  nodeServer: string | undefined,
  info: EngineInfo,
): ContainerFile | undefined {
  if (!hasOnlyInternalNetworks(spec)) return undefined
  const { search = [], options = [] } = spec.container?.dns ?? {}
  const lines = [
    // Some programs, such as dig, ask only the first server. The embedded resolver knows the containers that skein did not start.
    ...[nodeServer ?? [], embeddedResolver].flat().map((server) => `nameserver ${server}`),
    ...(search.length > 0 ? [`search ${search.join(' ')}`] : []),
    // A service's name must win over the search domains.
    `options ${[...options, 'ndots:0'].join(' ')}`,
  ]
  const payloads = payloadKinds.flatMap((kind) => spec[kind].map(({ target }) => payloadPath(kind, target)))
  const hasOwn = [...payloads, ...(spec.mounts ?? []).map(({ target }) => posix.resolve('/', target))].includes(resolvConfPath)
  const isMounted = nodeServer !== undefined && !hasOwn && mayDropQueries(info) && canMountOwnFiles(info)
  return { name: 'resolv.conf', data: `${lines.join('\n')}\n`, ...(isMounted && { path: resolvConfPath }) }
}

function mayDropQueries({ ServerVersion }: EngineInfo): boolean {
  return compareVersions(ServerVersion, forwardsFrom) < 0
}

/** A peer in a container shares no files with the engine, and SELinux would keep the container from reading them. */
function canMountOwnFiles({ DockerRootDir, SecurityOptions }: EngineInfo): boolean {
  return existsSync(DockerRootDir) && !SecurityOptions?.includes('name=selinux')
}
