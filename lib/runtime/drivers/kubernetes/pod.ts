/**
 * Translates a task's spec to a pod spec, for both the Kubernetes driver and the export to Kubernetes manifests. Mounts, probes
 * and the restart policy are left to the caller, and `pod-gaps.ts` lists the settings that cannot be translated. Pure.
 */

import { isIP } from 'node:net'
import { posix } from 'node:path'
import type { PayloadKind, PayloadRef } from '../../../model/data/payload.js'
import { gpuKind, ofKind } from '../../../model/nodes/generic.js'
import type { ContainerSettings } from '../../../model/spec/container.js'
import type { ResolvedTask } from '../../../model/spec/service.js'
import {
  bytesQuantity,
  cpuQuantity,
  escapeDollars,
  isDnsLabel,
  isDnsName,
  plainName,
  toKubernetesSeconds,
  unlessEmpty,
} from './pod-names.js'
import { containerSecurity, podSecurity } from './pod-security.js'
import type { EnvVar, PodContainer, PodSpec, PodVolume, PodVolumeMount } from './pod-types.js'

/** The Secret or ConfigMap key that holds a payload: one of the task's secrets or configs. */
export interface PayloadLocation {
  readonly kind: 'Secret' | 'ConfigMap'
  readonly name: string
  readonly key: string
}

export interface PodSetup {
  /** The container's name, a DNS label. */
  readonly name: string
  /** Any user may listen below port 1024, as in Docker. Default: true if the task declares such a port. */
  readonly needsLowPorts?: boolean
  /** `index` counts within the task's list of that kind. */
  locationOf(kind: PayloadKind, ref: PayloadRef, index: number): PayloadLocation
}

export const variableNameForm = /^[ -<>-~]+$/
/** Where Docker puts a relative target. */
const bases = { secret: '/run/secrets', config: '/' } as const

export function podSpecOf(task: ResolvedTask, setting: PodSetup): PodSpec {
  const { container = {} } = task
  const { volumes, mounts } = filesOf(task, setting)
  const hostNetwork = container.networkMode === 'host' || undefined
  const [os, arch] = container.platform?.split('/') ?? []
  const { needsLowPorts = task.ports?.some(({ target = 1024 }) => target < 1024) } = setting
  const sysctls = { ...(needsLowPorts && !hostNetwork && { 'net.ipv4.ip_unprivileged_port_start': '0' }), ...container.sysctls }
  return {
    containers: [containerOf(task, setting.name, mounts)],
    volumes: unlessEmpty(volumes),
    // The token's mount point lies below /run/secrets in most images, and a task has no use for the token.
    automountServiceAccountToken: false,
    // Otherwise a Service `web` sets WEB_PORT=tcp://… in every pod, which programs take for their own setting.
    enableServiceLinks: false,
    terminationGracePeriodSeconds: toKubernetesSeconds(task.stopGraceMs),
    hostname: container.hostname !== undefined && isDnsLabel(container.hostname) ? container.hostname : undefined,
    hostNetwork,
    hostPID: container.pidMode === 'host' || undefined,
    hostIPC: container.ipcMode === 'host' || undefined,
    // The sandbox's process is then process 1, and reaps orphans.
    shareProcessNamespace: (container.init && container.pidMode === undefined) || undefined,
    hostAliases: unlessEmpty((container.hosts ?? []).flatMap((entry) => hostAliasOf(entry) ?? [])),
    dnsPolicy: hostNetwork && 'ClusterFirstWithHostNet',
    dnsConfig: dnsConfigOf(container),
    nodeSelector: os === undefined ? undefined : { 'kubernetes.io/os': os, ...(arch && { 'kubernetes.io/arch': arch }) },
    securityContext: podSecurity({ ...container, sysctls }),
  }
}

function containerOf(task: ResolvedTask, name: string, mounts: readonly PodVolumeMount[]): PodContainer {
  const { entrypoint, openStdin, tty } = task.container ?? {}
  // Kubernetes cannot clear an image's entrypoint, but the command can take its place.
  const [command, args] = entrypoint?.join('') === '' ? [task.command, []] : [entrypoint ?? [], task.command]
  const env = { ...task.env, ...(task.payload !== undefined && { SKEIN_PAYLOAD: task.payload }) }
  return {
    name,
    image: task.image,
    command: unlessEmpty(command.map(escapeDollars)),
    args: unlessEmpty(args.map(escapeDollars)),
    workingDir: task.workingDir,
    env: unlessEmpty(
      Object.entries(env).flatMap(([name, value]): EnvVar[] =>
        variableNameForm.test(name) ? [{ name, value: escapeDollars(value) }] : [],
      ),
    ),
    ports: unlessEmpty(portsOf(task)),
    resources: resourcesOf(task),
    volumeMounts: unlessEmpty(mounts),
    securityContext: containerSecurity(task.container ?? {}),
    stdin: openStdin || undefined,
    tty: tty || undefined,
  }
}

/** A task's port has `published` only in host mode. */
function portsOf({ ports = [], container }: ResolvedTask): readonly object[] {
  const found = new Map<string, object>()
  for (const { target, protocol, published, address } of ports) {
    if (target === undefined) continue
    const hostPort = (container?.networkMode === undefined && published) || undefined
    const port = {
      containerPort: target,
      protocol: protocol === 'udp' ? 'UDP' : undefined,
      hostPort,
      hostIP: hostPort && address,
    }
    found.set(JSON.stringify(port), port)
  }
  return [...found.values()]
}

function resourcesOf({ reserve, limit }: ResolvedTask): object | undefined {
  const gpus = ofKind(reserve.generic, gpuKind)
  // Kubernetes reserves the whole limit unless there is a request, so a request of 0 is written out.
  const requests = {
    cpu: reserve.cpuNanos || limit.cpuNanos ? cpuQuantity(reserve.cpuNanos) : undefined,
    memory: reserve.memoryBytes || limit.memoryBytes ? bytesQuantity(reserve.memoryBytes) : undefined,
  }
  const limits = {
    cpu: limit.cpuNanos && cpuQuantity(limit.cpuNanos),
    memory: limit.memoryBytes && bytesQuantity(limit.memoryBytes),
    'nvidia.com/gpu': gpus && String(gpus === 'all' ? 1 : gpus),
  }
  return unlessEmpty({ requests: unlessEmpty(requests), limits: unlessEmpty(limits) })
}

/** Each payload is mounted as a single file, so that it hides nothing else in its directory. */
function filesOf(task: ResolvedTask, setting: PodSetup): { volumes: PodVolume[]; mounts: PodVolumeMount[] } {
  const volumes = new Map<string, PodVolume>()
  const names = new Set<string>()
  const mounts: PodVolumeMount[] = []
  for (const kind of ['secret', 'config'] as const) {
    for (const [index, ref] of task[`${kind}s`].entries()) {
      const location = setting.locationOf(kind, ref, index)
      const defaultMode = modeOf(ref)
      const source =
        location.kind === 'Secret'
          ? { secret: { secretName: location.name, defaultMode } }
          : { configMap: { name: location.name, defaultMode } }
      const baseName = plainName(`${kind}-${location.name}`, 58)
      const volume = volumes.get(JSON.stringify(source)) ?? {
        name: names.has(baseName) ? `${baseName}-${mounts.length}` : baseName,
        ...source,
      }
      volumes.set(JSON.stringify(source), volume)
      names.add(volume.name)
      mounts.push({ name: volume.name, mountPath: posix.resolve(bases[kind], ref.target), subPath: location.key, readOnly: true })
    }
  }
  const shmBytes = task.container?.shmBytes
  if (shmBytes !== undefined && !task.mounts?.some(({ target }) => target === '/dev/shm')) {
    volumes.set('shm', { name: 'shm', emptyDir: { medium: 'Memory', sizeLimit: bytesQuantity(shmBytes) } })
    mounts.push({ name: 'shm', mountPath: '/dev/shm' })
  }
  return { volumes: [...volumes.values()], mounts }
}

/** The file belongs to root. A file that was meant for another owner must therefore be readable by all users of the pod. */
function modeOf({ mode, uid, gid }: PayloadRef): number | undefined {
  return mode !== undefined && (uid || gid) ? mode | 0o444 : mode
}

/** Undefined for an entry that Kubernetes refuses, such as one with Docker's `host-gateway`. */
export function hostAliasOf(entry: string): object | undefined {
  const at = entry.indexOf(':')
  const [name, ip] = [entry.slice(0, at).toLowerCase(), entry.slice(at + 1)]
  return isIP(ip) !== 0 && isDnsName(name) ? { ip, hostnames: [name] } : undefined
}

function dnsConfigOf({ dns = {} }: ContainerSettings): object | undefined {
  const options = (dns.options ?? []).map((option) => option.split(':')).filter(([name]) => name !== 'ndots')
  return unlessEmpty({
    searches: unlessEmpty(dns.search?.map((domain) => domain.toLowerCase()).filter(isDnsName)),
    options: unlessEmpty(options.map(([name, value]) => ({ name, value }))),
  })
}
