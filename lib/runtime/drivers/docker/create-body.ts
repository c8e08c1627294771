/** Translates a task to the engine's request for a container. Pure. Source: Docker Engine API 1.41, ContainerCreate. */

import type Dockerode from 'dockerode'
import { gpuKind } from '../../../model/nodes/generic.js'
import { defaultHostname } from '../../../model/routed/hostname.js'
import type { HealthCheck } from '../../../model/spec/health.js'
import { type Scoped, scopeOf } from '../../../model/tenants/scope.js'
import type { NetworkBridge } from '../container-names.js'
import type { Assigned } from '../driver.js'
import { dockerLabels, namespaceLabels } from './labels.js'

/** A network of the engine that a container joins. */
export interface NetworkAttachment {
  /** The engine's id of the network. */
  readonly id: string
  readonly name: string
  readonly aliases: readonly string[]
  /** The container cannot use the node's DNS server, so it finds only neighbours that have aliases. */
  readonly needsAliases?: boolean
  /** The container's address on a routed network, which spans nodes through WireGuard. Elsewhere the engine chooses one. */
  readonly address?: string
  /** Such as `eth0`. Engines before Docker 28 ignore it. */
  readonly interfaceName?: string
  /** Absent for a network that skein did not create. */
  readonly bridge?: NetworkBridge | undefined
}

/** What the driver has prepared for a container. */
export interface ContainerSetup {
  readonly node: string
  readonly image: string
  readonly mounts: readonly Dockerode.MountSettings[]
  readonly binds?: readonly string[]
  readonly tmpfs?: Readonly<Record<string, string>>
  /** API 1.41 takes one network at creation. The others are connected before the start. */
  readonly network: NetworkAttachment | undefined
  /** The peer cannot reach container addresses, so the engine forwards every port from loopback. */
  readonly forwardsPorts: boolean
  /** These replace the task's own DNS settings. */
  readonly dnsServers?: readonly string[] | undefined
  readonly dnsOptions?: readonly string[] | undefined
  readonly cpus: number
  /** Set if the container will outlast its task. */
  readonly retained?: { readonly key: string; readonly slot: number } | undefined
  /** With `isLeftToEngine`, the engine's own bounds apply. */
  readonly log: {
    readonly driver: string
    readonly bytesMax: number
    readonly filesMax: number
    readonly isLeftToEngine?: boolean
  }
}

/** The kernel's smallest quota is 1 ms in each period of 100 ms. */
const cpuNanosMin = 1e7

/** What a task, or a build, needs in order to join networks. */
export interface NetworkUser extends Pick<Assigned, 'id' | 'service' | 'serviceName'> {
  readonly spec: Scoped & Pick<Assigned['spec'], 'networks' | 'container'>
}

/**
 * SERVICE.SLOT.TASK, as in Swarm, after the namespace's scope. A container whose host name skein has chosen is named after that, so
 * that `docker inspect $HOSTNAME` works as it does with the engine's default.
 */
export function containerName(task: Assigned): string {
  const { id, service, serviceName = service, slot, spec } = task
  return `${scopeOf(spec)}${chosenHostname(task) ?? `${serviceName}.${slot}.${id}`}`.replace(/[^-\w.]/g, '_')
}

function chosenHostname({ id, service, serviceName = service, spec }: Assigned): string | undefined {
  return spec.container?.hostname === undefined && routedAddressOf(spec) ? defaultHostname(serviceName, id) : undefined
}

function routedAddressOf({ networks }: Assigned['spec']): string | undefined {
  return networks.find(({ routed }) => routed)?.routed?.address
}

/**
 * Clustered servers advertise the first address of their host name, so map it to the routed address, which other nodes can reach.
 * The engine writes these entries before its own.
 */
function extraHosts(task: Assigned): readonly string[] | undefined {
  const { hosts, hostname = chosenHostname(task) } = task.spec.container ?? {}
  const address = routedAddressOf(task.spec)
  return address && task.spec.networks.some(({ routed }) => !routed) ? [...(hosts ?? []), `${hostname}:${address}`] : hosts
}

/** The names under which other containers on a network find the task's service. */
export function aliasesOf({ service, serviceName = service, spec }: NetworkUser, network: string): readonly string[] {
  const { aliases = {} } = spec.container ?? {}
  const names = new Set([serviceName, ...((Object.hasOwn(aliases, network) && aliases[network]) || [])])
  return [...names].flatMap((name) => [name, `tasks.${name}`])
}

export function endpointOf({ id, aliases, address, interfaceName }: NetworkAttachment): Dockerode.EndpointSettings {
  return {
    NetworkID: id,
    Aliases: [...aliases],
    ...(address && { IPAMConfig: { IPv4Address: address } }),
    ...(interfaceName && { DriverOpts: { 'com.docker.network.endpoint.ifname': interfaceName } }),
  }
}

export function createBody(task: Assigned, setup: ContainerSetup) {
  const { id, service, serviceName = service, slot, spec } = task
  const { container = {} } = spec
  const { network } = setup
  const env = { ...spec.env, SKEIN_TASK: id, SKEIN_SERVICE: service, SKEIN_SLOT: slot }
  return {
    Image: setup.image,
    // The engine clears the image's entrypoint if it is given a single empty string.
    Entrypoint: container.entrypoint?.length === 0 ? [''] : container.entrypoint,
    Cmd: spec.command.length === 0 ? undefined : spec.command,
    Env: Object.entries(env).map(([name, value]) => `${name}=${value}`),
    User: container.user,
    WorkingDir: spec.workingDir,
    Hostname: container.hostname ?? chosenHostname(task),
    Tty: container.tty,
    OpenStdin: container.openStdin,
    ...(spec.attach && { Tty: spec.attach.terminal !== undefined, OpenStdin: true, StdinOnce: true, AttachStdin: true }),
    StopSignal: spec.usesImageStopSignal ? undefined : spec.stopSignal,
    StopTimeout: Math.ceil(spec.stopGraceMs / 1000),
    // The agent runs health checks, including the image's.
    Healthcheck: { Test: ['NONE'] },
    Labels: {
      ...container.labels,
      ...namespaceLabels(spec),
      [dockerLabels.node]: setup.node,
      [dockerLabels.service]: service,
      [dockerLabels.serviceName]: serviceName,
      [dockerLabels.task]: id,
      [dockerLabels.taskName]: `${serviceName}.${slot}`,
      [dockerLabels.container]: containerName(task),
      ...(setup.retained && { [dockerLabels.key]: setup.retained.key, [dockerLabels.slot]: String(setup.retained.slot) }),
    },
    ExposedPorts: Object.fromEntries(Object.keys(portBindings(spec, setup)).map((port) => [port, {}])),
    HostConfig: hostConfig(task, setup),
    NetworkingConfig: network && { EndpointsConfig: { [network.name]: endpointOf(network) } },
  }
}

function hostConfig(task: Assigned, setup: ContainerSetup) {
  const { spec, genericIds } = task
  const { container = {}, limit } = spec
  return {
    NetworkMode: container.networkMode ?? setup.network?.name,
    PidMode: container.pidMode,
    IpcMode: container.ipcMode,
    PortBindings: portBindings(spec, setup),
    Mounts: setup.mounts,
    Binds: setup.binds,
    Tmpfs: setup.tmpfs,
    Init: container.init,
    ReadonlyRootfs: container.readOnly,
    Privileged: container.privileged,
    GroupAdd: container.groups,
    CapAdd: container.capAdd,
    CapDrop: container.capDrop,
    ...securityOf(container.securityOptions),
    Sysctls: container.sysctls,
    Ulimits: Object.entries(container.ulimits ?? {}).map(([Name, { soft, hard }]) => ({ Name, Soft: soft, Hard: hard })),
    ExtraHosts: extraHosts(task),
    Dns: setup.dnsServers ?? container.dns?.servers,
    DnsSearch: container.dns?.search,
    DnsOptions: setup.dnsOptions ?? container.dns?.options,
    Devices: container.devices?.map(deviceOf),
    DeviceRequests: deviceRequests(container.cdiDevices, genericIds?.[gpuKind]),
    ShmSize: container.shmBytes,
    OomScoreAdj: container.oomScoreAdj,
    // The engine refuses a limit above its processor count, although such a limit holds trivially.
    NanoCpus: limit.cpuNanos && Math.min(Math.max(limit.cpuNanos, cpuNanosMin), setup.cpus * 1e9),
    Memory: limit.memoryBytes,
    // Without this the container could use as much again in swap.
    MemorySwap: limit.memoryBytes,
    PidsLimit: limit.pids,
    LogConfig: logConfig(container.logging?.driver ?? setup.log.driver, container.logging?.options, setup.log),
    // The caller takes the output, which may be a dump of many gigabytes.
    ...(spec.attach && { LogConfig: { Type: 'none', Config: {} } }),
    ...(spec.attach?.terminal && { ConsoleSize: [spec.attach.terminal.rows, spec.attach.terminal.columns] }),
  }
}

/** A GPU is requested as by `docker run --gpus device=ID`, unless its id is a CDI name. */
function deviceRequests(cdiDevices: readonly string[] = [], gpus: readonly string[] = []) {
  const named = [...cdiDevices, ...gpus.filter((id) => id.includes('='))]
  const plain = gpus.filter((id) => !id.includes('='))
  const requests = [
    ...(named.length > 0 ? [{ Driver: 'cdi', DeviceIDs: named }] : []),
    ...(plain.length > 0 ? [{ Driver: '', DeviceIDs: plain, Capabilities: [['gpu']] }] : []),
  ]
  return requests.length > 0 ? requests : undefined
}

/** A task's port has `published` only in host mode. The peer itself listens on the other published ports. */
function portBindings({ ports = [], container }: Assigned['spec'], { forwardsPorts }: ContainerSetup) {
  const bindings: Record<string, { HostIp: string; HostPort: string }[]> = {}
  for (const { target, protocol, published, address = '' } of container?.networkMode === undefined ? ports : []) {
    const key = `${target}/${protocol}`
    if (forwardsPorts) bindings[key] ??= [{ HostIp: '127.0.0.1', HostPort: '' }]
    if (published !== undefined) bindings[key] = [...(bindings[key] ?? []), { HostIp: address, HostPort: String(published) }]
  }
  return bindings
}

/** The engine does not know the option `systempaths`. It takes empty lists of protected paths instead. */
function securityOf(options: readonly string[] | undefined) {
  const SecurityOpt = options?.filter((option) => !/^systempaths[=:]unconfined$/.test(option))
  return { SecurityOpt, ...(SecurityOpt?.length !== options?.length && { MaskedPaths: [], ReadonlyPaths: [] }) }
}

function deviceOf(device: string): Dockerode.DeviceMapping {
  const [host = '', ...rest] = device.split(':')
  return {
    PathOnHost: host,
    PathInContainer: rest.find((part) => part.startsWith('/')) ?? host,
    CgroupPermissions: rest.find((part) => !part.startsWith('/')) ?? 'rwm',
  }
}

/** Bounds `json-file`, which by default grows until the disk is full. */
function logConfig(driver: string, options: object | undefined, { bytesMax, filesMax, isLeftToEngine }: ContainerSetup['log']) {
  const bounds = driver === 'json-file' && !isLeftToEngine && { 'max-size': String(bytesMax), 'max-file': String(filesMax) }
  return { Type: driver, Config: { ...bounds, ...options } }
}

export interface ImageConfig {
  readonly Healthcheck?: Dockerode.HealthConfig & { readonly StartInterval?: number }
  readonly Shell?: readonly string[]
}

/** Converts an image's HEALTHCHECK. Its times are in nanoseconds, and 0 stands for the default. */
export function imageHealthOf({ Healthcheck: check = {}, Shell }: ImageConfig): HealthCheck | undefined {
  const [kind, ...args] = check.Test ?? []
  if (kind !== 'CMD' && kind !== 'CMD-SHELL') return undefined
  const ms = (nanos: number): number => Math.ceil(nanos / 1e6)
  return {
    command: kind === 'CMD' ? args : [...(Shell ?? ['/bin/sh', '-c']), ...args],
    ...(check.Interval ? { intervalMs: ms(check.Interval) } : {}),
    ...(check.Timeout ? { timeoutMs: ms(check.Timeout) } : {}),
    ...(check.Retries ? { retries: check.Retries } : {}),
    ...(check.StartPeriod ? { startPeriodMs: ms(check.StartPeriod) } : {}),
    ...(check.StartInterval ? { startIntervalMs: ms(check.StartInterval) } : {}),
  }
}
