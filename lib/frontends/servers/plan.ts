/** Decides what `server add` and `server install` do on each server. Pure. */
import { formatHostPort, type HostPort, parseHostPort } from '../../base/host-port.js'
import { commandText } from '../../base/text/command-text.js'
import { memory } from '../../base/text/size-text.js'
import type { Node } from '../../protocol/contract/nodes.js'
import { missingRules } from './firewall.js'
import type { Facts } from './inspect.js'
import { setupOf } from './install.js'
import { archOf, type NodeOptions, nodeSource, oldestNode } from './node-source.js'
import {
  changeFlags,
  checkFlags,
  flagValue,
  inherited,
  letsEncrypt,
  type ServerSettings,
  usesAcme,
  webPorts,
} from './settings.js'
import { changeEnv, expand, literal, paths, readEnv, unitFiles } from './unit.js'

export type KnownNode = Pick<Node, 'id' | 'name' | 'role' | 'becoming' | 'state' | 'address'>

export interface Situation extends NodeOptions {
  readonly servers: readonly Facts[]
  /** Undefined if the first new server founds a cluster. `nodes` is undefined while no leader can list them. */
  readonly cluster: { readonly id: string | undefined; readonly nodes: readonly KnownNode[] | undefined } | undefined
  readonly build: { readonly skein: string; readonly acme: string | undefined; readonly acmeCommand: string }
  readonly settings: ServerSettings
  /** By target, the node's name and its address for other servers. */
  readonly chosen: Readonly<Record<string, { readonly name?: string | undefined; readonly address?: string | undefined }>>
  readonly firewall: boolean
  /** For `server install`, which also moves a member to this version. */
  readonly switchesVersion?: boolean
}

export interface Work {
  readonly facts: Facts
  readonly name: string
  /** Undefined for a worker that only dials out. */
  readonly address: HostPort | undefined
  readonly webPorts: readonly number[]
  readonly needsDocker: boolean
  readonly adoptAs: string | undefined
  readonly needsAcme: boolean
  /** The version that the peer will run. */
  readonly folder: string
  /** The files that differ. */
  readonly files: Readonly<Record<string, string>>
  readonly asideAs: string | undefined
  readonly start: 'found' | 'join' | 'resume' | 'restart' | undefined
  readonly rules: readonly string[]
  readonly isPromoted: boolean
  /** All of this in words. Empty if nothing changes. */
  readonly steps: readonly string[]
}

export interface Problem {
  readonly target: string
  readonly reason: string
  readonly text: string
}

const defaultPort = 7470
const megabyte = 1024 ** 2
/** Node and skein, with Node's archive; a peer's first log; the packages of Docker. */
const needed = { versions: 250 * megabyte, dir: 200 * megabyte, docker: 600 * megabyte }

export function isMember({ identity }: Facts, cluster: Situation['cluster']): boolean {
  return Boolean(identity?.cluster) && (cluster?.nodes?.some(({ id }) => id === identity?.node) ?? true)
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for settings that a peer would refuse */
export function planServers(situation: Situation): { works: Work[]; problems: Problem[]; notes: string[] } {
  const { servers, cluster } = situation
  const members = servers.filter((facts) => isMember(facts, cluster))
  const founder = cluster === undefined ? servers[0] : undefined
  const names = new Set([...(cluster?.nodes ?? []), ...members.flatMap(({ identity }) => identity ?? [])].map(({ name }) => name))
  const drafts = servers.map((facts) => draft(facts, situation, members, names, facts === founder))
  const promoted = toPromote(drafts, cluster?.nodes ?? [])
  const works = drafts.map((each) => {
    const rules = situation.firewall ? rulesOf(each, drafts, cluster?.nodes ?? []) : []
    const work = { ...each, rules, isPromoted: promoted.includes(each) }
    return { ...work, steps: stepsOf(work, situation) }
  })
  const problems = works.flatMap((work) =>
    [...problemsOf(work, situation)].map(([reason, text]) => ({ target: work.facts.target, reason, text })),
  )
  return { works, problems, notes: [...new Set(works.flatMap((work) => notesOf(work, situation)))] }
}

type Draft = ReturnType<typeof draft>

function draft(facts: Facts, situation: Situation, members: readonly Facts[], names: Set<string>, isFounder: boolean) {
  const { build, settings } = situation
  const { unit, identity, hostname } = facts
  const isNew = !members.includes(facts)
  const model =
    members.find((each) => each.unit !== undefined && each.identity?.role === 'manager') ?? members.find((each) => each.unit)
  const shared: ServerSettings =
    (isNew || unit === undefined) && model?.unit ? inherited(model.unit.expanded.flags, model.unit.expanded.env) : {}
  const place = isNew
    ? newPlace(facts, situation, model, names)
    : { name: identity?.name ?? '', address: parseHostPort(identity?.address ?? '') }
  const own =
    isNew || unit === undefined
      ? changeFlags(unit?.flags ?? firstFlags(facts, place.address), placeFlags(facts, place))
      : unit.flags
  const flags = changeFlags(changeFlags(own, shared.flags ?? {}), settings.flags ?? {})
  const envText = changeEnv(facts.files[paths.env] ?? '', { ...shared.env, ...settings.env, ...(isNew && { SKEIN_JOIN: null }) })
  const env = { ...unit?.expanded.env, ...readEnv(envText) }
  const expanded = expand(flags, hostname, env)
  const changesSettings = String(flags) !== String(unit?.flags) || envText !== facts.files[paths.env]
  if (changesSettings) checkFlags(expanded, env)
  const adoptAs = !isNew && unit !== undefined && facts.current === undefined ? `${unit.manual?.version}-adopted` : undefined
  const folder = isNew || unit === undefined || situation.switchesVersion ? build.skein : (adoptAs ?? facts.current ?? '')
  const wanted = { [paths.env]: envText, ...unitFiles({ ...setupOf(facts, folder), flags }) }
  const needsRestart = changesSettings || facts.isRestartDue || folder !== (adoptAs ?? facts.current)
  const again = unit?.isActive ? (needsRestart ? 'restart' : undefined) : 'resume'
  const hasAcme = facts.acme !== undefined || (folder.endsWith('-adopted') && usesAcme(unit?.expanded.flags ?? []))
  return {
    ...place,
    facts,
    flags: expanded,
    webPorts: webPorts(expanded),
    needsDocker: facts.docker !== 'running' && (isNew || unit === undefined) && (unit?.isOwn ?? true),
    adoptAs,
    needsAcme:
      build.acme === undefined ? usesAcme(expanded) && !hasAcme : facts.acme === undefined && (isNew || usesAcme(expanded)),
    folder,
    files: Object.fromEntries(Object.entries(wanted).filter(([path, text]) => text !== facts.files[path])),
    asideAs: isNew && identity?.cluster ? `${facts.dir}.removed-${identity.node}` : undefined,
    start: isNew ? (isFounder ? 'found' : 'join') : again,
  } as const
}

/** The name and the address of a new node. Rented servers often share a host name. */
function newPlace(facts: Facts, { chosen, cluster }: Situation, model: Facts | undefined, names: Set<string>) {
  const { unit, identity, hostname, addresses } = facts
  const given = chosen[facts.target]
  const flag = (name: string) => flagValue(unit?.expanded.flags ?? [], name)
  const base =
    given?.name ??
    (hostname
      .replace(/\..*/, '')
      .replace(/[^\w-]|^[_-]+/g, '')
      .slice(0, 50) ||
      'server')
  let name = cluster?.nodes?.find(({ id }) => id === identity?.node)?.name
  for (let count = 1; name === undefined; count++)
    name = [count === 1 ? base : `${base}-${count}`].find((each) => !names.has(each))
  names.add(name)
  const port = parseHostPort(flag('listen') ?? model?.identity?.address ?? '')?.port || defaultPort
  const address = given?.address ?? flag('advertise') ?? addresses[0]
  return { name, address: address === undefined ? undefined : (parseHostPort(address) ?? { host: address, port }) }
}

function firstFlags({ dir }: Facts, address: HostPort | undefined): string[] {
  // The socket is named, so that a peer that starts while the engine restarts waits for it.
  return [
    '--dir',
    literal(dir),
    '--listen',
    `[::]:${address?.port ?? defaultPort}`,
    '--docker',
    '/var/run/docker.sock',
    '--keep-tasks',
  ]
}

/** A peer without `--advertise` follows a change of its address. */
function placeFlags(facts: Facts, { name, address }: { name: string; address: HostPort | undefined }) {
  const isRouted = facts.addresses.length === 1 && address?.host === facts.routedAddress
  return { name, advertise: address === undefined || isRouted ? null : formatHostPort(address) }
}

function toPromote(drafts: readonly Draft[], nodes: readonly KnownNode[]): readonly Draft[] {
  const nodeOf = ({ facts }: Draft) => nodes.find(({ id }) => id === facts.identity?.node)
  const isManager = (each: Draft) => each.start === 'found' || (each.start !== 'join' && each.facts.identity?.role === 'manager')
  const unlisted = drafts.filter((each) => nodeOf(each) === undefined)
  const managers =
    nodes.filter(({ role, becoming }) => (becoming ?? role) === 'manager').length + unlisted.filter(isManager).length
  const workers = drafts.filter((each) => !isManager(each) && nodeOf(each)?.becoming === undefined && each.address !== undefined)
  // Two managers fail twice as often as one, so it is three or no promotion.
  return managers > 0 && managers + workers.length >= 3 ? workers.slice(0, Math.max(0, 3 - managers)) : []
}

function rulesOf(own: Draft, drafts: readonly Draft[], nodes: readonly KnownNode[]): string[] {
  const hostsOf = ({ facts, address }: Draft) => [...(address ? [address.host] : []), ...facts.addresses]
  const listed = nodes.flatMap(({ address }) => parseHostPort(address)?.host ?? [])
  const isAlike = (host: string) => /^[\d.]+$|:/.test(host) && host.includes(':') === own.address?.host.includes(':')
  const sources = [...new Set([...drafts.flatMap(hostsOf), ...listed])].filter(
    (host) => isAlike(host) && !hostsOf(own).includes(host),
  )
  return own.facts.ufw === undefined ? [] : missingRules(own.facts.ufw, own.webPorts, own.address?.port ?? 0, sources)
}

function stepsOf(work: Draft & Omit<Work, 'steps'>, situation: Situation): string[] {
  const { facts, folder, start, name, address } = work
  const node = nodeSource(facts, situation)
  const as = `as ${name}${address ? ` at ${formatHostPort(address)}` : ''}`
  const keeps = work.flags.includes('--keep-tasks')
    ? 'its containers keep running, and its processes restart'
    : 'its tasks restart'
  const starts = {
    found: `found the cluster ${as}`,
    join: `join ${as}`,
    resume: `start the peer ${name}`,
    restart: `restart the peer; ${keeps}`,
  }
  const steps = [
    work.needsDocker && (facts.docker === 'missing' ? 'install Docker from the distribution (docker.io)' : 'start Docker'),
    work.adoptAs && `adopt ${facts.unit?.name} with skein ${facts.unit?.manual?.version}, its flags and ${facts.dir}`,
    folder !== (work.adoptAs ?? facts.current) && `install skein ${folder}, with Node from ${node.from}`,
    work.needsAcme && 'install acme-client',
    work.asideAs && `move the directory of the removed node to ${work.asideAs}`,
    Object.keys(work.files).length > 0 && `write ${Object.keys(work.files).join(', ')}`,
    ...work.rules.map((rule) => `ufw ${rule}`),
    start === undefined ? facts.unit?.isEnabled === false && `enable ${facts.unit.name}` : starts[start],
    work.isPromoted && 'become a manager',
  ]
  return steps.filter((step) => typeof step === 'string')
}

function* problemsOf(work: Draft & Work, { cluster, build }: Situation): Generator<readonly [reason: string, text: string]> {
  const { facts, address, folder, needsDocker } = work
  const { identity, unit, freeBytes, docker, dir } = facts
  if (identity?.cluster && cluster?.id !== undefined && identity.cluster !== cluster.id)
    yield [
      'other-cluster',
      `${dir} belongs to another cluster, ${identity.cluster}; remove it there with skein server rm --purge`,
    ]
  if (!facts.hasSystemd || !facts.hasGlibc || archOf(facts) === undefined)
    yield [
      'system',
      `it needs Linux on x64 or arm64, systemd and glibc; or install Node ${oldestNode} and skein, and run skein up`,
    ]
  // An installed peer holds its own ports, and so may the proxy that it has left running.
  const held = unit === undefined ? [] : [address?.port, ...webPorts(unit.expanded.flags)]
  const ports = { '--advertise': address?.port, '--http-port': work.webPorts[0], '--https-port': work.webPorts[1] }
  for (const [flag, port] of Object.entries(ports).filter(([, port]) => !held.includes(port))) {
    const other = facts.listeners.find((each) => each.port === port && (each.protocol === 'tcp' || port === address?.port))
    if (other) yield ['port', `port ${port} is taken by ${other.program}; stop that program, or choose another with ${flag}`]
  }
  const isUploaded = folder === build.skein ? facts.folders.includes(folder) : work.adoptAs === undefined
  const isNew = work.start === 'found' || work.start === 'join'
  const disks = [
    [paths.versions, freeBytes.versions, isUploaded ? 0 : needed.versions],
    [dir, freeBytes.dir, (isNew ? needed.dir : 0) + (needsDocker && docker === 'missing' ? needed.docker : 0)],
  ] as const
  for (const [path, free, bytes] of disks)
    if (free < bytes) yield ['disk', `the disk of ${path} is full: ${memory(free)} are free, and ${memory(bytes)} are needed`]
  if (needsDocker && docker === 'foreign')
    yield ['docker', "Docker's socket is not open to the group docker; install Docker from the distribution's packages"]
  if (needsDocker && docker === 'missing' && !facts.isDebian)
    yield ['docker', 'it is neither Debian nor Ubuntu; install Docker 20.10 or later there, and run this command again']
  if (work.adoptAs !== undefined && unit?.manual === undefined)
    yield ['unit', `the package that ${unit?.name} runs was not found; let ExecStart name the skein that npm has installed`]
  if (work.needsAcme && build.acme === undefined)
    yield ['acme-client', `ACME needs acme-client, which travels from this machine; run ${build.acmeCommand}`]
  if (isNew && address === undefined) yield ['address', 'it has no default route; give its address with --advertise']
}

function notesOf({ facts, flags, folder, start }: Draft, { build, cluster }: Situation): string[] {
  const before = facts.unit?.expanded.flags ?? []
  const directory = flagValue(flags, 'acme-directory')
  const authority =
    directory === letsEncrypt ? "Let's Encrypt (https://letsencrypt.org/repository/)" : `the authority at ${directory}`
  const shown = (words: readonly string[]) => commandText(expand(changeFlags([], inherited(words, {}).flags ?? {}), '', {}))
  const managers = cluster?.nodes?.filter(({ role }) => role === 'manager').length ?? 1
  const notes = [
    shown(flags) !== shown(before) && `settings: ${shown(flags) || 'none'}`,
    directory !== undefined && directory !== flagValue(before, 'acme-directory') && `you accept the terms of ${authority}`,
    folder !== build.skein && `some servers keep their present version; skein server upgrade brings them to ${build.skein}`,
    start === 'restart' &&
      facts.identity?.role === 'manager' &&
      managers < 3 &&
      'with fewer than three managers, writes pause while one restarts',
    start !== undefined && !facts.isDebian && `${facts.target} is neither Debian nor Ubuntu; skein was never tried there`,
  ]
  return notes.filter((note) => note !== false)
}
