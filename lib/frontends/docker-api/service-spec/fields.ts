/**
 * The table that translates service specs between Docker and skein, in both directions. Each row pairs a field of Docker's
 * `ServiceSpec` with its converter: `same` copies the value to a path in skein's spec, `converted` transforms it, and `asSet`
 * ignores list order. Rows are applied in order, because the image and the mode decide what later rows may set.
 */
import * as container from './container-fields.js'
import { asSet, converted, type DockerField, type FieldCodec, field, same, toMs, toNanos, unsupportedField } from './field.js'
import { mounts } from './mounts.js'
import { endpointMode, networks, ports } from './network-fields.js'
import * as policy from './policy-fields.js'

const cpus: FieldCodec<number, number> = { read: (nanos) => nanos / 1e9, write: (count) => Math.round(count * 1e9) }
const duration: FieldCodec<number, number> = { read: toMs, write: toNanos }
/** For Docker, -1 means no limit. */
const limit: FieldCodec<number, number> = { read: (count) => (count > 0 ? count : undefined), write: (count) => count }
const noSwap = unsupportedField<number>((_sent, { warn }) => warn('ignored; the memory limit of a task includes its swap'))

export const dockerFields: readonly DockerField[] = [
  field('Name', same('name')),
  field('Labels', same('labels')),
  field('Mode', policy.mode),
  field(
    'TaskTemplate.Runtime',
    unsupportedField(
      (runtime, { reject }) => runtime === 'container' || reject(`skein runs no ${runtime}; only container is known`),
    ),
  ),
  // The route compares this counter, and restarts the tasks.
  field(
    'TaskTemplate.ForceUpdate',
    unsupportedField(() => undefined),
  ),

  field('TaskTemplate.ContainerSpec.Image', container.image),
  field('TaskTemplate.ContainerSpec.Labels', same('task.container.labels')),
  field('TaskTemplate.ContainerSpec.Command', container.command),
  field('TaskTemplate.ContainerSpec.Args', same('task.command')),
  field('TaskTemplate.ContainerSpec.Hostname', same('task.container.hostname')),
  field('TaskTemplate.ContainerSpec.Env', container.env),
  field('TaskTemplate.ContainerSpec.Dir', same('task.workingDir')),
  field('TaskTemplate.ContainerSpec.User', same('task.container.user')),
  field('TaskTemplate.ContainerSpec.Groups', asSet(same('task.container.groups'))),
  field('TaskTemplate.ContainerSpec.Privileges', container.privileges),
  field('TaskTemplate.ContainerSpec.Init', same('task.container.init')),
  field('TaskTemplate.ContainerSpec.StopSignal', container.stopSignal),
  field('TaskTemplate.ContainerSpec.TTY', same('task.container.tty')),
  field('TaskTemplate.ContainerSpec.OpenStdin', same('task.container.openStdin')),
  field('TaskTemplate.ContainerSpec.ReadOnly', same('task.container.readOnly')),
  field('TaskTemplate.ContainerSpec.Mounts', mounts),
  field('TaskTemplate.ContainerSpec.StopGracePeriod', converted('task.stopGraceMs', duration)),
  field('TaskTemplate.ContainerSpec.Healthcheck', container.healthcheck),
  field('TaskTemplate.ContainerSpec.Hosts', container.hosts),
  field('TaskTemplate.ContainerSpec.DNSConfig.Nameservers', same('task.container.dns.servers')),
  field('TaskTemplate.ContainerSpec.DNSConfig.Search', same('task.container.dns.search')),
  field('TaskTemplate.ContainerSpec.DNSConfig.Options', same('task.container.dns.options')),
  field('TaskTemplate.ContainerSpec.Secrets', container.secrets),
  field('TaskTemplate.ContainerSpec.Configs', container.configs),
  field(
    'TaskTemplate.ContainerSpec.Isolation',
    unsupportedField(
      (isolation, { reject }) => isolation === 'hyperv' && reject('skein cannot isolate a task in a virtual machine'),
    ),
  ),
  field('TaskTemplate.ContainerSpec.Sysctls', same('task.container.sysctls')),
  field('TaskTemplate.ContainerSpec.CapabilityAdd', asSet(same('task.container.capAdd'))),
  field('TaskTemplate.ContainerSpec.CapabilityDrop', asSet(same('task.container.capDrop'))),
  field('TaskTemplate.ContainerSpec.Ulimits', container.ulimits),
  field('TaskTemplate.ContainerSpec.OomScoreAdj', same('task.container.oomScoreAdj')),
  field('TaskTemplate.LogDriver.Name', same('task.container.logging.driver')),
  field('TaskTemplate.LogDriver.Options', same('task.container.logging.options')),

  field('TaskTemplate.Resources.Limits.NanoCPUs', converted('task.resources.limit.cpus', cpus)),
  field('TaskTemplate.Resources.Limits.MemoryBytes', converted('task.resources.limit.memoryBytes', limit)),
  field('TaskTemplate.Resources.Limits.Pids', converted('task.resources.limit.pids', limit)),
  field('TaskTemplate.Resources.Reservations.NanoCPUs', converted('task.resources.reserve.cpus', cpus)),
  field('TaskTemplate.Resources.Reservations.MemoryBytes', same('task.resources.reserve.memoryBytes')),
  field('TaskTemplate.Resources.Reservations.GenericResources', policy.genericResources),
  field('TaskTemplate.Resources.SwapBytes', noSwap),
  field('TaskTemplate.Resources.MemorySwappiness', noSwap),

  field('TaskTemplate.Placement.Constraints', policy.constraints),
  field('TaskTemplate.Placement.Preferences', policy.preferences),
  field('TaskTemplate.Placement.MaxReplicas', same('placement.maxPerNode')),
  // The route warns if a node has another platform.
  field(
    'TaskTemplate.Placement.Platforms',
    unsupportedField(() => undefined),
  ),
  field('TaskTemplate.RestartPolicy', policy.restartPolicy),

  field('TaskTemplate.Networks', networks),
  field('EndpointSpec.Ports', ports),
  field('EndpointSpec.Mode', endpointMode),
  field('UpdateConfig', policy.updateConfig('update')),
  field('RollbackConfig', policy.updateConfig('rollback')),
]
