/**
 * Sorts the servers of a rebuild that already belong to a cluster. Those of an earlier attempt resume it. A survivor, which belongs
 * to the cluster that wrote the backup, is taken over: it becomes a new node under its old name, and keeps its data. Its old data
 * directory is moved aside, and tells a repeated command that it is a survivor.
 */
import * as v from 'valibot'
import { isSkeinError } from '../../base/errors.js'
import { formatHostPort, parseHostPort } from '../../base/host-port.js'
import type { ManifestVolume } from '../../features/backup/off-site/manifest.js'
import { importedAs } from '../../features/rebuild/open-source.js'
import { isWithin } from '../../model/data/transfer.js'
import { shellName, sourceOf } from '../../model/data/volume.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'
import { differenceOf, type RunRequest, restoreMarkerFile } from '../../peer/offline/restore-marker.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { unreachableAddresses } from './firewall.js'
import type { InspectedServer } from './inspect.js'
import { serverError } from './ssh.js'

/** Asks one running manager. */
export type HasQuorum = (manager: InspectedServer) => Promise<boolean>

/** A manager that is cut off from the others knows of no quorum, so each is asked. */
async function anySeesQuorum(running: readonly InspectedServer[], hasQuorum: HasQuorum): Promise<boolean> {
  for (const manager of running) if (await hasQuorum(manager)) return true
  return false
}

export interface Member extends InspectedServer {
  readonly cluster: string
  /** Set on the server that bootstrapped its cluster from a backup. */
  readonly marker: RunRequest | undefined
  /** The addresses of the cluster's managers, as this server last knew them. */
  readonly managers: readonly string[]
}

const storedIdentity = v.object({
  cluster: v.string(),
  node: v.string(),
  name: v.string(),
  managers: v.optional(v.array(v.object({ address: v.string() })), []),
})

/** @param files A shell word, which may use the data directory as `$1`. */
async function readAll({ shell, info }: InspectedServer, files: string): Promise<readonly unknown[]> {
  const text = await shell.run(`for file in ${files}; do cat "$file" 2>/dev/null || true; printf '\\0'; done`, {
    args: [info.dir],
  })
  return text.split('\0').flatMap((each) => (each === '' ? [] : [JSON.parse(each)]))
}

export async function membersAmong(servers: readonly InspectedServer[]): Promise<readonly Member[]> {
  const read = async (server: InspectedServer): Promise<Member> => {
    const [identity, marker] = await readAll(server, `"$1/identity.json" "$1/${restoreMarkerFile}"`)
    const { cluster, managers } = v.parse(storedIdentity, identity)
    return { ...server, cluster, marker: marker as RunRequest | undefined, managers: managers.map(({ address }) => address) }
  }
  return await Promise.all(servers.filter(({ info }) => info.identity?.cluster).map(read))
}

/**
 * The server on which an earlier attempt at this restore began. A restored cluster that has written backups, and has then lost most
 * of its managers, needs a rebuild of its own instead.
 */
export async function findResumed(
  members: readonly Member[],
  requested: RunRequest,
  hasBackups: (cluster: string) => Promise<boolean>,
  hasQuorum: HasQuorum,
): Promise<Member | undefined> {
  const founder = members.find(({ marker }) => marker !== undefined && differenceOf(marker, requested) === undefined)
  if (founder === undefined) return undefined
  const managers = members.filter(({ cluster, info }) => cluster === founder.cluster && info.identity?.role === 'manager')
  const running = managers.filter(({ info }) => info.unit?.isActive)
  if (managers.length * 2 > founder.managers.length || !(await hasBackups(founder.cluster))) return founder
  return (await anySeesQuorum(running, hasQuorum)) ? founder : undefined
}

interface Takeover {
  /** The cluster that wrote the backup. */
  readonly cluster: string
  readonly requested: RunRequest
  readonly servers: readonly InspectedServer[]
  /** The servers would join a test restore, which an earlier command may have begun. */
  readonly isOfRehearsal?: boolean
}

/**
 * @param members Those that belong to no earlier attempt.
 * @throws {SkeinError} ERR_SKEIN_SERVER unless all may be taken over
 */
export async function checkTakeover(
  members: readonly Member[],
  { cluster, requested, servers, isOfRehearsal = requested.isRehearsal }: Takeover,
  hasQuorum: HasQuorum,
): Promise<void> {
  const refuse = ({ info, cluster }: Member, text: string): never => {
    throw serverError(info.target, 'other-cluster', `${info.dir} belongs to the cluster ${cluster}${text}; nothing was changed`)
  }
  const [first] = members
  const foreign = members.find((each) => each.cluster !== cluster)
  if (foreign !== undefined) {
    const difference = foreign.marker && differenceOf(foreign.marker, requested)
    const origin = difference ? `which was restored ${difference}` : 'which did not write this backup'
    refuse(foreign, `, ${origin}. Restore onto other servers, or ${leavingAdvice(foreign.info)}`)
  }
  if (first === undefined) return
  if (isOfRehearsal) refuse(first, ', which wrote this backup. A test restore never takes over its servers, so use others')
  const running = members.filter(({ info }) => info.identity?.role === 'manager' && info.unit?.isActive)
  if (await anySeesQuorum(running, hasQuorum))
    refuse(first, ', which still has a quorum. Restore its volumes with skein volume restore, or rebuild onto other servers')
  // The managers that were not named may have a quorum among themselves.
  const named = servers.flatMap(({ info }) => [...info.interfaces, parseHostPort(info.identity?.address ?? '')?.host])
  for (const member of members) {
    const others = member.managers.flatMap((each) => parseHostPort(each) ?? []).filter(({ host }) => !named.includes(host))
    const silent = await unreachableAddresses(member.shell, others, { mustAccept: true })
    const alive = others.map(formatHostPort).find((address) => !silent.includes(address))
    if (alive !== undefined)
      refuse(member, `, whose manager at ${alive} still responds. If it has no quorum, also name that server, or stop its peer`)
  }
}

/** How to free a server of another cluster. It deletes nothing, because the server may have the only copy of some data. */
export function leavingAdvice({ target, dir }: InspectedServer['info']): string {
  return `run skein server rm ${target} in that cluster, which keeps the data, and then rename ${dir}`
}

/** Marks the servers that are taken over now, and those that an earlier attempt has taken over. */
export async function withSurvivors(servers: readonly InspectedServer[], cluster: string): Promise<readonly InspectedServer[]> {
  const mark = async (server: InspectedServer): Promise<InspectedServer> => {
    const { shell, info } = server
    if (info.identity?.cluster === cluster) return { shell, info: { ...info, survivor: { ...info.identity, isMember: true } } }
    const earlier = (await readAll(server, '"$1".removed-*/identity.json')).map((each) => v.parse(storedIdentity, each))
    const found = earlier.find((each) => each.cluster === cluster)
    return found === undefined ? server : { shell, info: { ...info, survivor: { ...found, isMember: false } } }
  }
  return await Promise.all(servers.map(mark))
}

/** A survivor may join after an earlier attempt has restored its volumes elsewhere. Tasks then run with the older data. */
export async function unusedDataWarnings(
  client: Pick<Cluster, 'namespace'>,
  saved: readonly ManifestVolume[],
  survivors: readonly string[],
  signal: AbortSignal | undefined,
): Promise<readonly string[]> {
  const warnings: string[] = []
  for (const volume of saved.filter(({ nodeName }) => survivors.includes(nodeName))) {
    const [name, from] = [importedAs(volume), volume.nodeName]
    const { volumes } = client.namespace(namespaceOf(volume))
    const now = await volumes.get(name, { signal }).catch((error: unknown) => {
      if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
    })
    if (now?.nodeName === undefined || now.nodeName === from) continue
    warnings.push(
      `${qualifiedName(volume, name)} is in use on ${now.nodeName}, but ${from} may have data that is newer than the backup; to use that, stop its services, and run \`skein volume bind ${shellName(name)} ${from}\``,
    )
  }
  return warnings
}

/** Moves the bound directories that lie in a survivor's old data directory to the same place in its new one. */
export async function returnInnerData({ shell, info }: InspectedServer, bindings: readonly string[]): Promise<void> {
  // Outer directories come first. One that was created as the parent of another would count as returned.
  const inner = bindings
    .map(sourceOf)
    .filter((path) => path !== info.dir && isWithin(path, info.dir))
    .sort()
  if (info.survivor === undefined || inner.length === 0) return
  const script = `dir=$1 old=$2; shift 2
    for path; do from=$old\${path#"$dir"}
      [ -e "$path" ] || [ ! -e "$from" ] || { runuser -u "$(stat -c %U "$dir")" -- mkdir -p "\${path%/*}"; mv -T "$from" "$path"; }
    done`
  await shell.run(script, { args: [info.dir, `${info.dir}.removed-${info.survivor.node}`, ...inner] })
}
