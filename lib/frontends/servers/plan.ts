/**
 * Plans `skein server add` and `install`: the steps for each server, notes for the user, and the problems that block the plan. It
 * adds firewall rules and promotions to each server's draft, which is its desired state. The start mode `found` bootstraps a
 * cluster. Pure.
 */
import { formatHostPort } from '../../base/host-port.js'
import { commandText } from '../../base/text/command-text.js'
import { formatMemory } from '../../base/text/size-text.js'
import { draftServers, type KnownNode, realNodes, type ServerDraft, type ServerPlanInput } from './draft.js'
import { admittedSources } from './firewall.js'
import { hostsOf, peerRules, wireGuardRules } from './firewall-plan.js'
import { archOf, describeNodeSource, nodeWarnings, oldestNode, skeinIn } from './node-source.js'
import { planRouting, type RoutingWork, routingBlockers, routingNeed, routingSteps } from './routing-plan.js'
import { changeFlags, flagValue, inheritedSettings, letsEncrypt, webPorts } from './settings.js'
import { serverError } from './ssh.js'
import { leavingAdvice } from './survivors.js'
import { expandUnitArgs, serverPaths } from './unit.js'

export interface ServerWork extends ServerDraft {
  /** The ufw rules to add. */
  readonly rules: readonly string[]
  /** Addresses that skein's ufw rules admit, but that no server has any more. */
  readonly staleSources: readonly string[]
  /** The WireGuard setup for routed networks, on which each container's address works on every node. */
  readonly routing: RoutingWork
  readonly isPromoted: boolean
}

const megabyte = 1024 ** 2
/** The disk space needed for Node and skein including Node's archive, for a new peer's log, and for Docker's packages. */
const neededBytes = { versions: 250 * megabyte, dir: 200 * megabyte, docker: 600 * megabyte }

/** `works` are in the order of the servers. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for settings that a peer would refuse */
export function planServers(planInput: ServerPlanInput) {
  const nodes = realNodes(planInput)
  const drafts = draftServers(planInput)
  const promoted = toPromote(drafts, nodes)
  const others = nodes.filter(({ id }) => !planInput.servers.some(({ identity }) => identity?.node === id))
  const seesAll = planInput.cluster?.nodes !== undefined && others.length === 0
  const inUse = drafts.flatMap((each) => [...hostsOf(each), ...each.info.interfaces])
  const need = routingNeed({ isRequested: planInput.routed, isInUse: planInput.cluster?.isRouted })
  const members = { servers: drafts, others }
  const rulesOf = (own: ServerDraft) => [...peerRules(own, members), ...(need ? wireGuardRules(own, members) : [])]
  const unprepared = routingBlockers(planInput.servers, need)
  const works = drafts.map(
    (each): ServerWork => ({
      ...each,
      rules: planInput.firewall ? rulesOf(each) : [],
      routing: planRouting(each.info, need),
      staleSources:
        planInput.firewall && seesAll ? admittedSources(each.info.ufw ?? []).filter((source) => !inUse.includes(source)) : [],
      isPromoted: promoted.includes(each),
    }),
  )
  const servers = works.map((work) => ({ target: work.info.target, steps: [...stepsOf(work)] }))
  return {
    works,
    servers: servers.filter(({ steps }) => steps.length > 0),
    notes: [...new Set(works.flatMap((work) => [...notesOf(work, planInput)])), ...unprepared.notes],
    /** The nodes that this run cannot change. */
    skipped: others.map(({ name, state }) =>
      state === 'down'
        ? `node ${name} is down; if it is permanently lost, run skein node rm ${name}, and then this command again`
        : `node ${name} is not among the servers that respond, and stays as it is; skein server add user@host includes it`,
    ),
    problems: [
      ...works.flatMap((work) => [...problemsOf(work, planInput), ...shortagesOf(work, planInput)]),
      ...others.flatMap((node) => conflictWith(node, works) ?? []),
      ...unprepared.problems,
    ],
  }
}

/** Returns an error if this node, which is on none of the inspected servers, blocks the plan. */
function conflictWith({ name, role, address }: KnownNode, works: readonly ServerWork[]) {
  // While its old node still exists, a reinstalled server would get another name, and the dead node would keep its vote.
  const reinstalledTarget = works.find((work) => work.isNew && work.address && formatHostPort(work.address) === address)?.info
    .target
  if (reinstalledTarget !== undefined) {
    const hint = `if you have reinstalled the server, first run ${commandText(['skein', 'server', 'rm', reinstalledTarget])}`
    return serverError(reinstalledTarget, 'reinstalled', `the cluster still has the node ${name} at ${address}; ${hint}`)
  }
  // The leader's settings decide about certificates, so managers must not differ.
  if (role !== 'manager' || !works.some(({ start }) => start === 'restart')) return undefined
  return serverError(name, 'unlisted', 'this manager would keep the old settings; also name it as user@host, or remove its node')
}

export function isManager({ start, isNew, info }: ServerDraft): boolean {
  return isNew ? start === 'found' : info.identity?.role === 'manager'
}

function toPromote(drafts: readonly ServerDraft[], nodes: readonly KnownNode[]): readonly ServerDraft[] {
  const nodeOf = ({ info }: ServerDraft) => nodes.find(({ id }) => id === info.identity?.node)
  const unlisted = drafts.filter((each) => nodeOf(each) === undefined && isManager(each))
  const managers = nodes.filter(({ role, becoming }) => (becoming ?? role) === 'manager').length + unlisted.length
  const workers = drafts.filter((each) => !isManager(each) && nodeOf(each)?.becoming === undefined && each.address !== undefined)
  // Two managers fail twice as often as one, so it is three or no promotion.
  return managers > 0 && managers + workers.length >= 3 ? workers.slice(0, Math.max(0, 3 - managers)) : []
}

/**
 * Describes one server's changes. `folder` names the version to run, and `info.current` the one in use. `adoptAs` is the version
 * folder into which an installation by npm is copied.
 */
function* stepsOf(work: ServerWork): Generator<string> {
  const { info, folder, start, name, address, adoptAs } = work
  const { unit } = info
  if (work.needsDocker)
    yield info.docker === 'missing' ? 'install Docker from the distribution (docker.io), with live-restore' : 'start Docker'
  if (adoptAs) yield `adopt ${unit?.name} with skein ${unit?.manual?.version}, its flags and ${info.dir}`
  if (folder !== (adoptAs ?? info.current)) yield `install skein ${skeinIn(folder)}, with ${describeNodeSource(work.source)}`
  if (work.needsAcme) yield 'install acme-client'
  yield* routingSteps(work.routing)
  if (info.survivor?.isMember)
    yield `TAKE OVER from the cluster ${info.identity?.cluster}, which has no quorum: stop its peer and containers`
  if (info.survivor && work.isNew) yield "keep this server's volumes and directories, and use them in place of the backup's"
  if (work.asideAs) yield `move the directory of the ${info.survivor ? 'old' : 'removed'} node to ${work.asideAs}`
  if (Object.keys(work.files).length > 0) yield `write ${Object.keys(work.files).join(', ')}`
  for (const rule of work.rules) yield `ufw ${rule}`
  for (const source of work.staleSources) yield `delete the ufw rule for ${source}, which no server has any more`
  if (work.isNew)
    yield `${start === 'found' ? 'bootstrap the cluster' : 'join'} as ${name} at ${address && formatHostPort(address)}`
  if (start === 'join' && !work.isNew) yield `restart the peer ${name} with a join string, to renew its certificate if needed`
  if (start === 'resume') yield `start the peer ${name}`
  if (start === 'restart')
    yield `restart the peer with its ${work.flags.includes('--keep-tasks') ? 'processes; containers stay' : 'tasks'}`
  if (start === undefined && unit?.isEnabled === false) yield `enable ${unit.name}`
  if (work.isPromoted) yield 'become a manager'
}

function* notesOf(
  work: ServerWork,
  { build, cluster, chosen, wallMs, node, nodeMirror, switchesVersion }: ServerPlanInput,
): Generator<string> {
  const { info, flags, folder, start, address } = work
  const before = info.unit?.expanded.flags ?? []
  const format = (args: readonly string[]) =>
    commandText(expandUnitArgs(changeFlags([], inheritedSettings(args, {}).flags ?? {}), '', {}))
  if (format(flags) !== format(before)) yield `settings: ${format(flags) || 'none'}`
  const directory = flagValue(flags, 'acme-directory')
  const authority = directory === letsEncrypt ? "Let's Encrypt (https://letsencrypt.org/repository/)" : directory
  if (directory && directory !== flagValue(before, 'acme-directory')) yield `you accept the terms of ${authority}`
  if (folder !== (work.adoptAs ?? info.current)) yield* nodeWarnings(work.source.version, wallMs)
  else if ((node ?? nodeMirror) !== undefined && !switchesVersion)
    yield 'installed servers keep their Node; skein server upgrade changes it'
  if (skeinIn(folder) !== build.skein)
    yield `installed servers keep their version; skein server upgrade brings them to ${build.skein}`
  const managers = cluster?.nodes?.filter(({ role }) => role === 'manager').length ?? 1
  if (start === 'restart' && isManager(work) && managers < 3)
    yield 'with fewer than three managers, writes pause while one restarts'
  if (work.isNew && !info.isDebian) yield `${info.target} is neither Debian nor Ubuntu; skein is untested there`
  const requested = chosen[info.target]?.address
  if (!work.isNew && requested !== undefined && requested !== address?.host && requested !== info.identity?.address)
    yield `${info.target} has joined already, and keeps its address; --advertise in its unit changes that`
}

function* problemsOf(work: ServerWork, { cluster, build }: ServerPlanInput) {
  const { info, needsDocker } = work
  const { identity, unit, docker, dir } = info
  const problem = (reason: string, text: string) => serverError(info.target, reason, text)
  if (identity?.cluster && cluster?.id !== undefined && identity.cluster !== cluster.id && !info.survivor?.isMember)
    yield problem('other-cluster', `${dir} belongs to another cluster, ${identity.cluster}; first ${leavingAdvice(info)}`)
  if (!info.hasSystemd || !info.hasGlibc || archOf(info) === undefined)
    yield problem(
      'system',
      `it is not Linux on x64 or arm64 with systemd and glibc; install Node ${oldestNode} and skein there, and run skein up`,
    )
  if (needsDocker && docker === 'foreign')
    yield problem(
      'engine',
      "its Docker is a snap, or /var/run/docker.sock has no dockerd or is closed to the group docker; remove that engine and its socket, and install Docker from the distribution's packages",
    )
  if (needsDocker && docker === 'missing' && !info.isDebian)
    yield problem('engine', 'it is neither Debian nor Ubuntu; install Docker 20.10 or later there, and run this command again')
  if (work.adoptAs !== undefined && unit?.manual === undefined)
    yield problem(
      'unit',
      `the package that ${unit?.name} runs was not found; let ExecStart name the skein that npm has installed`,
    )
  if (work.needsAcme && build.acme === undefined)
    yield problem('acme-client', `ACME needs acme-client, which is uploaded from this machine; run ${build.acmeCommand}`)
  if (work.isNew && work.address === undefined) yield problem('address', 'its address was not found; give it with --advertise')
}

/** Ports that are taken, and disks that are full. */
function* shortagesOf(work: ServerWork, { build }: ServerPlanInput) {
  const { info, address, folder } = work
  const { target, unit, freeBytes } = info
  // An installed peer holds its own ports, and so may the proxy that it has left running.
  const ownPorts = unit === undefined ? [] : [address?.port, ...webPorts(unit.expanded.flags)]
  const ports = { '--advertise': address?.port, '--http-port': work.webPorts[0], '--https-port': work.webPorts[1] }
  for (const [flag, port] of Object.entries(ports).filter(([, port]) => !ownPorts.includes(port))) {
    const { program } = info.listeners.find((each) => each.port === port && (each.isTcp || port === address?.port)) ?? {}
    const later = flag === '--advertise' ? '' : `; to keep it running for now, pass ${flag} 0, and later --unset ${flag.slice(2)}`
    if (program)
      yield serverError(target, 'port', `port ${port} is taken by ${program}; stop it, or choose a port with ${flag}${later}`)
  }
  const isThere = skeinIn(folder) === build.skein ? info.folders.includes(folder) : work.adoptAs === undefined
  const disks = [
    [serverPaths.versions, freeBytes.versions, isThere ? 0 : neededBytes.versions],
    [
      info.dir,
      freeBytes.dir,
      (work.isNew ? neededBytes.dir : 0) + (work.needsDocker && info.docker === 'missing' ? neededBytes.docker : 0),
    ],
  ] as const
  for (const [path, free, bytes] of disks.filter(([, free, bytes]) => free < bytes))
    yield serverError(
      target,
      'disk',
      `the disk of ${path} is full: ${formatMemory(free)} are free, and ${formatMemory(bytes)} are needed`,
    )
}
