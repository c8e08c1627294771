/**
 * The first stage of planning `skein server add` and `install`. For each inspected server it computes a draft: the desired name,
 * address, flags and version, the files that differ, and how to start the peer. Pure.
 *
 * In a server's `info`, `identity` is the node stored in its data directory, and `current` the version folder in use. `unit` is
 * its systemd unit: `isOwn` if skein wrote it, and with `manual` if it runs a skein that npm installed.
 */
import { formatHostPort, type HostPort, parseHostPort } from '../../base/host-port.js'
import { hasNodeReason } from '../../model/nodes/node-status.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { ServerInfo } from './inspect.js'
import { setupOf } from './install.js'
import { folderOf, type NodeOptions, type NodeSource, nodeSource } from './node-source.js'
import { isTooOld } from './old-cluster.js'
import { changeFlags, checkFlags, flagValue, inheritedSettings, type ServerSettings, usesAcme, webPorts } from './settings.js'
import { changeEnv, expandUnitArgs, readEnv, serverPaths, systemdLiteral, unitFiles } from './unit.js'

export type KnownNode = Pick<Node, 'id' | 'name' | 'role' | 'becoming' | 'state' | 'address'> &
  Partial<Pick<Node, 'why' | 'reason' | 'certificateEnds'>>

export interface ServerPlanInput extends NodeOptions {
  readonly servers: readonly ServerInfo[]
  /** Undefined if the first server bootstraps a cluster. `nodes` is undefined while there is no leader to list them. */
  readonly cluster:
    | { readonly id: string | undefined; readonly nodes: readonly KnownNode[] | undefined; readonly isRouted?: boolean }
    | undefined
  readonly build: { readonly skein: string; readonly acme: string | undefined; readonly acmeCommand: string }
  readonly settings: ServerSettings
  /** By target, the node's name and its address for other servers. */
  readonly chosen: Readonly<Record<string, { readonly name?: string | undefined; readonly address?: string | undefined }>>
  readonly firewall: boolean
  /** The caller has asked to prepare the servers for routed networks. */
  readonly routed?: boolean | undefined
  readonly wallMs: number
  /** For `server install`, which also moves a member to this version. */
  readonly switchesVersion?: boolean
  /** For `server install`: the caller has given a join string that the cluster accepts. */
  readonly hasJoinString?: boolean
}

interface NodeIdentity {
  readonly name: string
  /** Undefined for a worker that only dials out. */
  readonly address: HostPort | undefined
}

export interface ServerDraft extends NodeIdentity {
  readonly info: ServerInfo
  /** Whether the server becomes a new node. */
  readonly isNew: boolean
  /** The flags as the peer will receive them. */
  readonly flags: readonly string[]
  readonly webPorts: readonly number[]
  readonly needsDocker: boolean
  readonly needsAcme: boolean
  /** The folder into which an installation by npm is copied. */
  readonly adoptAs: string | undefined
  /** The version that the peer will run. */
  readonly folder: string
  /** Where Node comes from, if that folder is new. */
  readonly source: NodeSource
  /** The files that differ. */
  readonly files: Readonly<Record<string, string>>
  /** Where the directory of a removed node goes. */
  readonly asideAs: string | undefined
  /**
   * How to start the peer: bootstrap a cluster (`found`), join one, start a stopped peer (`resume`), restart it, or leave it
   * alone. A member joins again, as the same node, if its certificate has expired or if it is stopped and gets a join string.
   */
  readonly start: 'found' | 'join' | 'resume' | 'restart' | undefined
}

const defaultPort = 7470

export function isMember({ identity, survivor }: ServerInfo, cluster: ServerPlanInput['cluster']): boolean {
  if (survivor?.isMember) return false
  return Boolean(identity?.cluster) && (cluster?.nodes?.some(({ id }) => id === identity?.node) ?? true)
}

/** The nodes without the placeholders of a restore. A server that joins under a placeholder's name gets its labels and data. */
export function realNodes({ cluster }: ServerPlanInput): readonly KnownNode[] {
  return cluster?.nodes?.filter((node) => !hasNodeReason({ why: '', ...node }, 'restored')) ?? []
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for settings that a peer would refuse */
export function draftServers(planInput: ServerPlanInput): ServerDraft[] {
  const { servers, cluster } = planInput
  const members = servers.filter((info) => isMember(info, cluster))
  const installed = members.filter(({ unit }) => unit !== undefined)
  // New servers copy their settings and port from an installed server, the `model`. A manager is preferred.
  const model = installed.find(({ identity }) => identity?.role === 'manager') ?? installed[0]
  const names = new Set([...realNodes(planInput), ...members.flatMap(({ identity }) => identity ?? [])].map(({ name }) => name))
  for (const { survivor } of servers) if (survivor !== undefined) names.add(survivor.name)
  return servers.map((info) => {
    const { name = '', address = '' } = info.identity ?? {}
    const identity = members.includes(info)
      ? { name, address: parseHostPort(address) }
      : newIdentity(info, planInput, model, names)
    names.add(identity.name)
    return draft(info, identity, planInput, model)
  })
}

function draft(
  info: ServerInfo,
  nodeIdentity: NodeIdentity,
  planInput: ServerPlanInput,
  model: ServerInfo | undefined,
): ServerDraft {
  const { build, cluster } = planInput
  const { unit, identity, current } = info
  const isNew = !isMember(info, cluster)
  const isInstalled = !isNew && unit !== undefined
  const { flags, envText, expanded, isChanged } = settingsOf(
    info,
    isInstalled ? undefined : { identity: nodeIdentity, model },
    planInput.settings,
  )
  const adoptAs = isInstalled && current === undefined ? `${unit.manual?.version}-adopted` : undefined
  const present = adoptAs ?? current ?? ''
  // It must join again, and a cluster of this release refuses its version.
  const isRefused = hasExpired(info, planInput) && isTooOld(present)
  const folder = isInstalled && !planInput.switchesVersion && !isRefused ? present : folderOf(build.skein, info, planInput)
  const wanted = { [serverPaths.env]: envText, ...unitFiles({ ...setupOf(info, folder), flags }) }
  // An adopted installation that orders certificates has brought its own acme-client.
  const lacksAcme = info.acme === undefined && !(folder.endsWith('-adopted') && usesAcme(unit?.expanded.flags ?? []))
  const startOf = (): ServerDraft['start'] => {
    if (isNew) return cluster === undefined && info === planInput.servers[0] ? 'found' : 'join'
    if (hasExpired(info, planInput)) return 'join'
    if (!unit?.isActive) return planInput.hasJoinString ? 'join' : 'resume'
    return isChanged || info.isRestartDue || folder !== present ? 'restart' : undefined
  }
  return {
    ...nodeIdentity,
    info,
    isNew,
    flags: expanded,
    webPorts: webPorts(expanded),
    needsDocker: info.docker !== 'running' && !isInstalled && (unit?.isOwn ?? true),
    needsAcme: lacksAcme && (usesAcme(expanded) || (isNew && build.acme !== undefined)),
    adoptAs,
    folder,
    source: nodeSource(info, planInput),
    files: Object.fromEntries(Object.entries(wanted).filter(([path, text]) => text !== info.files[path])),
    asideAs: isNew && identity?.cluster ? `${info.dir}.removed-${identity.node}` : undefined,
    start: startOf(),
  }
}

function hasExpired({ identity }: ServerInfo, { cluster, wallMs }: ServerPlanInput): boolean {
  const ends = cluster?.nodes?.find(({ id }) => id === identity?.node)?.certificateEnds
  return identity?.role === 'worker' && ends !== undefined && ends.getTime() < wallMs
}

/** The given settings apply to every server. Only a server that is set up now also takes over those of the model. */
function settingsOf(
  info: ServerInfo,
  fresh: { identity: NodeIdentity; model: ServerInfo | undefined } | undefined,
  input: ServerSettings,
) {
  const { unit, hostname, files } = info
  const shared = inheritedSettings(fresh?.model?.unit?.expanded.flags ?? [], fresh?.model?.unit?.expanded.env ?? {})
  const own = fresh === undefined ? (unit?.flags ?? []) : firstFlags(info, fresh.identity)
  const flags = changeFlags(changeFlags(own, shared.flags ?? {}), input.flags ?? {})
  const envText = changeEnv(files[serverPaths.env] ?? '', { ...shared.env, ...input.env, ...(fresh && { SKEIN_JOIN: null }) })
  const env = { ...unit?.expanded.env, ...readEnv(envText) }
  const expanded = expandUnitArgs(flags, hostname, env)
  const isChanged = flags.join('\n') !== unit?.flags.join('\n') || envText !== files[serverPaths.env]
  if (isChanged) checkFlags(expanded, env)
  return { flags, envText, expanded, isChanged }
}

function firstFlags({ unit, dir, addresses, routedAddress }: ServerInfo, { name, address }: NodeIdentity): readonly string[] {
  // The socket is named, so that a peer that starts while the engine restarts waits for it.
  const flags = unit?.flags ?? ['--dir', systemdLiteral(dir), '--docker', '/var/run/docker.sock', '--keep-tasks']
  // Without `--advertise`, a peer follows a change of its only address.
  const isOnly = addresses.length === 1 && address?.host === routedAddress
  const advertise = address === undefined || isOnly ? null : formatHostPort(address)
  return changeFlags(flags, { listen: `[::]:${address?.port ?? defaultPort}`, advertise, name })
}

function newIdentity(
  info: ServerInfo,
  { chosen, cluster }: ServerPlanInput,
  model: ServerInfo | undefined,
  names: ReadonlySet<string>,
): NodeIdentity {
  const input = chosen[info.target]
  const flag = (name: string) => flagValue(info.unit?.expanded.flags ?? [], name)
  // An interrupted join may have been admitted already.
  const admitted = cluster?.nodes?.find(({ id }) => id === info.identity?.node)
  const name = admitted?.name ?? input?.name ?? info.survivor?.name ?? freeName(info.hostname, names)
  const port = parseHostPort(flag('listen') ?? model?.identity?.address ?? '')?.port || defaultPort
  const address = input?.address ?? flag('advertise') ?? info.addresses[0]
  return { name, address: address === undefined ? undefined : (parseHostPort(address) ?? { host: address, port }) }
}

/** Derives an unused node name from the host name, which rented servers often share. */
function freeName(hostname: string, names: ReadonlySet<string>, count = 1): string {
  const base = /[a-z\d][\w-]{0,49}/i.exec(hostname)?.[0] ?? 'server'
  const name = count === 1 ? base : `${base}-${count}`
  return names.has(name) ? freeName(hostname, names, count + 1) : name
}
