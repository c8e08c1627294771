/**
 * Lists the task settings that cannot be translated to a Kubernetes pod, called gaps. Every field of a task has a row: `true` if
 * it is supported, a string with the reason if it never is, or a function that returns a reason for unsupported values.
 */

import type { PayloadRef } from '../../../model/data/payload.js'
import { gpuKind } from '../../../model/nodes/generic.js'
import type { ContainerSettings } from '../../../model/spec/container.js'
import type { ResolvedTask } from '../../../model/spec/service.js'
import { type FieldMapping, gapsIn, leftOut, type UnmappedSetting } from './field-mapping.js'
import { hostAliasOf, variableNameForm } from './pod.js'
import { isDnsLabel, isDnsName, isLabelKey } from './pod-names.js'
import { numericId, safeSysctls, securityOption } from './pod-security.js'

const container: FieldMapping<ContainerSettings> = {
  entrypoint: true,
  user: (user) =>
    user.split(':').some((part) => numericId(part) === undefined) &&
    `Kubernetes takes only numbers, so the image's own user or group applies; write ${user} as uid or uid:gid`,
  groups: (groups) =>
    leftOut(
      groups.filter((group) => numericId(group) === undefined),
      'Kubernetes takes only the numbers of groups',
    ),
  hostname: (name) => !isDnsLabel(name) && "a pod's host name is one fixed word of a-z, 0-9 and -; the pod's name applies",
  labels: (labels) =>
    leftOut(
      Object.keys(labels).filter((key) => !isLabelKey(key)),
      'not valid as the key of an annotation',
    ),
  platform: true,
  init: true,
  tty: true,
  openStdin: true,
  readOnly: true,
  privileged: true,
  capAdd: true,
  capDrop: true,
  securityOptions: (options) =>
    leftOut(
      options.filter((option) => securityOption(option) === undefined).map((option) => option.slice(0, 40)),
      "not translated; the node's default applies",
    ),
  sysctls: (sysctls) =>
    leftOut(
      Object.keys(sysctls).filter((name) => !safeSysctls.has(name)),
      'left out, because a kubelet rejects the pod unless its allowedUnsafeSysctls lists the parameter',
    ),
  ulimits: "a pod has the ulimits of its node's container runtime",
  hosts: (hosts) =>
    leftOut(
      hosts.filter((entry) => hostAliasOf(entry) === undefined),
      'hostAliases take only a DNS name and an IP address',
    ),
  dns: {
    servers: "the pod asks the cluster's DNS, because other servers do not know the names of Services; forward from there",
    search: (domains: readonly string[]) =>
      leftOut(
        domains.filter((domain) => !isDnsName(domain.toLowerCase())),
        'not valid as a search domain',
      ),
    options: true,
  },
  devices: 'a pod gets devices from a device plugin; install one and request its resource',
  cdiDevices: 'a pod gets devices from a device plugin or a ResourceClaim',
  shmBytes: true,
  oomScoreAdj: "Kubernetes derives this score from the pod's requests and limits",
  logging: 'the kubelet keeps and rotates the logs of all pods alike',
  aliases: true,
  networkMode: (mode) => mode === 'none' && 'every pod has a network; deny its traffic with a NetworkPolicy',
  pidMode: true,
  ipcMode: true,
}

const owner = (id: number) => id !== 0 && 'the file belongs to root, and all users of the pod may read it'
const payload: FieldMapping<PayloadRef> = { id: true, target: true, uid: owner, gid: owner, mode: true }

/**
 * Fields without a row. The Kubernetes driver declares them unsupported, or the node's agent handles them. The export to
 * Kubernetes manifests translates them itself.
 */
export type LeftToCaller = 'mounts' | 'health' | 'ready' | 'networks' | 'localImage' | 'files' | 'selfFenceAfterMs' | 'options'

const task: FieldMapping<Omit<ResolvedTask, LeftToCaller>> = {
  namespace: true,
  namespaceId: true,
  driver: true,
  image: true,
  container,
  command: true,
  env: (env) =>
    leftOut(
      Object.keys(env).filter((name) => !variableNameForm.test(name)),
      'the name of a variable must be printable ASCII',
    ),
  payload: true,
  attach: () => 'a pod gets no input from the caller of a job',
  workingDir: true,
  ports: { name: true, target: true, published: true, protocol: true, address: true },
  stopSignal: (signal) => signal !== 'SIGTERM' && `Kubernetes sends the image's STOPSIGNAL; set ${signal} in the Dockerfile`,
  usesImageStopSignal: true,
  stopGraceMs: true,
  secrets: payload,
  configs: payload,
  reserve: {
    cpuNanos: true,
    memoryBytes: true,
    generic: (needs) =>
      leftOut(
        Object.entries(needs).flatMap(([kind, count]) => (kind === gpuKind && count !== 'all' ? [] : `${kind}=${count}`)),
        'Kubernetes needs a count of the resource of a device plugin; only gpu is translated, and all as 1',
      ),
  },
  limit: { cpuNanos: true, memoryBytes: true, pids: "the kubelet's podPidsLimit applies to all pods alike" },
}

/** The settings of the task that its pod lacks, by their paths in the spec. */
export function podGapsOf(spec: ResolvedTask): readonly UnmappedSetting[] {
  return gapsIn(task, spec, 'task').map(({ path, why }) => ({
    path: path.replace(/^task\.(?=reserve|limit)/, 'task.resources.'),
    why,
  }))
}
