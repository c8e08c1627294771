/**
 * Builds the JSON of `docker ps` and `docker inspect` for a task. It uses only the cluster's records, so fields that only the
 * image or the node's engine could supply are empty. Pure.
 */

import type { Mount } from '../../../model/data/mount.js'
import { isFailing, isUnready } from '../../../model/spec/health.js'
import { hasReason } from '../../../model/tasks/task-status.js'
import { displayImage } from '../service-spec/container-fields.js'
import { type ApiContainer, labelsOf } from './identity.js'

export interface ContainerNetworkInfo {
  readonly address: string | undefined
  /** The ids of the networks, by name. */
  readonly networks: ReadonlyMap<string, string>
}

const never = '0001-01-01T00:00:00Z'

export function summaryOf(container: ApiContainer, info: ContainerNetworkInfo, nowMs: number) {
  const { id, name, state, task } = container
  return {
    Id: id,
    Names: [`/${name}`],
    Image: imageOf(container),
    ImageID: imageIdOf(container),
    Command: argsOf(container)
      .map((word, at) => (at > 0 && word.includes(' ') ? `'${word}'` : word))
      .join(' '),
    Created: Math.floor(task.createdAt.getTime() / 1000),
    Ports: portsOf(container),
    Labels: labelsOf(container),
    State: state,
    Status: statusOf(container, nowMs),
    HostConfig: { NetworkMode: networksOf(container)[0] ?? 'default' },
    NetworkSettings: { Networks: endpointsOf(container, info) },
    Mounts: mountsOf(container),
  }
}

export function detailsOf(container: ApiContainer, info: ContainerNetworkInfo) {
  const { id, name, task, template } = container
  const { container: settings = {}, env = {}, resources, stopGraceMs } = template
  const [path = '', ...args] = argsOf(container)
  const ports = portsOf(container)
  const keyOf = ({ PrivatePort, Type }: (typeof ports)[number]): string => `${PrivatePort}/${Type}`
  const bindings = Object.fromEntries(
    ports.map((port) => [keyOf(port), [{ HostIp: port.IP, HostPort: String(port.PublicPort) }]]),
  )
  return {
    Id: id,
    Created: task.createdAt.toISOString(),
    Path: path,
    Args: args,
    State: stateDetailsOf(container),
    Image: imageIdOf(container),
    Name: `/${name}`,
    RestartCount: 0,
    Platform: 'linux',
    HostConfig: {
      NetworkMode: networksOf(container)[0] ?? 'default',
      PortBindings: bindings,
      RestartPolicy: { Name: 'no', MaximumRetryCount: 0 },
      LogConfig: { Type: settings.logging?.driver ?? 'json-file', Config: settings.logging?.options ?? {} },
      Memory: resources?.limit?.memoryBytes ?? 0,
      NanoCpus: Math.round((resources?.limit?.cpus ?? 0) * 1e9),
      PidsLimit: resources?.limit?.pids ?? null,
      CapAdd: settings.capAdd ?? null,
      CapDrop: settings.capDrop ?? null,
      Init: settings.init ?? null,
      Privileged: settings.privileged ?? false,
      ReadonlyRootfs: settings.readOnly ?? false,
    },
    Mounts: mountsOf(container),
    Config: {
      Hostname: settings.hostname ?? '',
      User: settings.user ?? '',
      ExposedPorts: Object.fromEntries(ports.map((port) => [keyOf(port), {}])),
      Tty: settings.tty ?? false,
      OpenStdin: settings.openStdin ?? false,
      Env: Object.entries(env).map(([variable, value]) => `${variable}=${value}`),
      Cmd: template.command ?? null,
      Entrypoint: settings.entrypoint ?? null,
      Image: imageOf(container),
      WorkingDir: template.workingDir ?? '',
      Labels: labelsOf(container),
      StopSignal: template.stopSignal,
      StopTimeout: stopGraceMs === undefined ? undefined : Math.ceil(stopGraceMs / 1000),
    },
    NetworkSettings: { Ports: bindings, Networks: endpointsOf(container, info) },
  }
}

export function imageOf({ task: { image }, template, showsDigest }: ApiContainer): string {
  const name = image === undefined || image.startsWith('sha256:') ? displayImage(template) : image
  return showsDigest ? name : name.replace(/@.*/, '')
}

export function imageIdOf({ task, template }: ApiContainer): string {
  return /sha256:\w+$/.exec(task.image ?? template.image ?? '')?.[0] ?? ''
}

/** The cluster does not know whether an image has a check of its own. */
export function hasHealthCheck({ template: { health } }: ApiContainer): boolean {
  return (health?.command ?? health?.http ?? health?.tcp) !== undefined
}

export function healthOf(container: ApiContainer): 'starting' | 'healthy' | 'unhealthy' | 'none' {
  const { state, task } = container
  if (state !== 'running' || !hasHealthCheck(container)) return 'none'
  if (task.observed === 'starting') return 'starting'
  return isFailing(task) && !isUnready(task) ? 'unhealthy' : 'healthy'
}

/** The names of the container's networks. */
export function networksOf({ template: { container, networks = [] } }: ApiContainer): readonly string[] {
  if (container?.networkMode !== undefined) return [container.networkMode]
  return networks.length === 0 ? ['default'] : networks
}

/** As in Swarm, a port in ingress mode belongs to the service, and only a port in host mode to the container. */
export function portsOf({ state, service }: ApiContainer) {
  return (state === 'running' ? (service?.ports ?? []) : []).flatMap(
    ({ mode, published, target = published, protocol, address }) =>
      mode === 'host' && published && target
        ? { IP: address ?? '0.0.0.0', PrivatePort: target, PublicPort: published, Type: protocol }
        : [],
  )
}

export function mountsOf({ template: { mounts = [] } }: ApiContainer) {
  return mounts.map((mount: Mount) => ({
    Type: mount.type === 'files' ? 'bind' : mount.type,
    ...(mount.type === 'volume' && { Name: mount.source ?? '', Driver: mount.driver ?? 'local' }),
    Source: mount.type === 'bind' || mount.type === 'files' ? mount.source : '',
    Destination: mount.target,
    RW: mount.readOnly !== true,
  }))
}

/** Formats a duration as Docker's tools do. */
export function durationText(ms: number): string {
  const seconds = Math.floor(ms / 1000)
  const minutes = Math.floor(ms / 60_000)
  const hours = Math.round(ms / 3_600_000)
  if (seconds < 1) return 'Less than a second'
  if (seconds < 60) return seconds === 1 ? '1 second' : `${seconds} seconds`
  if (minutes < 60) return minutes === 1 ? 'About a minute' : `${minutes} minutes`
  if (hours < 48) return hours === 1 ? 'About an hour' : `${hours} hours`
  const days = Math.floor(hours / 24)
  if (days < 14) return `${days} days`
  if (days < 60) return `${Math.floor(days / 7)} weeks`
  return days < 730 ? `${Math.floor(days / 30)} months` : `${Math.floor(days / 365)} years`
}

function argsOf({ template: { container, command = [] } }: ApiContainer): readonly string[] {
  return [...(container?.entrypoint ?? []), ...command]
}

function statusOf(container: ApiContainer, nowMs: number): string {
  const { state, task } = container
  const since = durationText(nowMs - task.updatedAt.getTime())
  if (state === 'exited') return `Exited (${task.exitCode ?? 0}) ${since} ago`
  if (state !== 'running') return state === 'created' ? 'Created' : 'Dead'
  const health = healthOf(container)
  return health === 'none' ? `Up ${since}` : `Up ${since} (${health === 'starting' ? 'health: starting' : health})`
}

/** The cluster keeps only the time of a task's last state, so a task that has ended shows its creation as its start. */
function stateDetailsOf(container: ApiContainer) {
  const { state, task } = container
  const health = healthOf(container)
  return {
    Status: state,
    Running: state === 'running',
    Paused: false,
    Restarting: false,
    OOMKilled: state === 'exited' && hasReason(task, 'out-of-memory'),
    Dead: state === 'dead',
    Pid: 0,
    ExitCode: task.exitCode ?? 0,
    Error: state === 'dead' ? `its node ${task.nodeName} is unavailable` : '',
    StartedAt: state === 'created' ? never : (state === 'running' ? task.updatedAt : task.createdAt).toISOString(),
    FinishedAt: state === 'exited' ? task.updatedAt.toISOString() : never,
    ...(health !== 'none' && { Health: { Status: health, FailingStreak: health === 'unhealthy' ? 1 : 0, Log: [] } }),
  }
}

function endpointsOf(container: ApiContainer, { address, networks }: ContainerNetworkInfo) {
  const IPAddress = container.template.container?.networkMode === undefined ? (address ?? '') : ''
  return Object.fromEntries(
    networksOf(container).map((name) => [
      name,
      { NetworkID: networks.get(name) ?? '', IPAddress, IPPrefixLen: IPAddress === '' ? 0 : 32, Gateway: '', MacAddress: '' },
    ]),
  )
}
