/**
 * Every field of a service's spec is one row here. Validation, defaults, levels, what a tenant may set and the decision to replace
 * tasks are derived from these rows.
 * `spec-field` explains the columns, and the types of `service` explain the fields.
 * Rules that relate several fields are in `resolve-service`.
 */

import { defaultTimezone } from '../apps/cron.js'
import { backupModes, defaultCommandTimeoutMs, type MountBackup } from '../data/backup-mode.js'
import { blobDigestForm, expectedBlobDigest } from '../data/blob.js'
import { copyForm } from '../data/files.js'
import {
  type BindMount,
  expectedVolumeName,
  type FilesMount,
  type Mount,
  type TmpfsMount,
  type VolumeMount,
} from '../data/mount.js'
import { type FileAccess, payloadNameSchema } from '../data/payload.js'
import { backupDefaults, type VolumeBackup } from '../data/volume-backup.js'
import { genericNeedsSchema } from '../nodes/generic.js'
import { serviceNoteSchema } from '../object-note.js'
import { type CanaryPolicy, canaryDefaults } from '../tasks/canary.js'
import { defaultMonitorMs } from '../tasks/rollout.js'
import type { AvailabilityBudget, RollbackPolicy, UpdatePolicy } from '../tasks/rollout-policy.js'
import { tenantRules as rules } from '../tenants/tenant-rules.js'
import { hostForm, pathForm, type Route } from '../traffic/http-route.js'
import { networkNamesSchema } from '../traffic/network.js'
import { defaultDrainMs, type Port } from '../traffic/port.js'
import { routeOptionFields } from '../traffic/route-option-fields.js'
import { portsMax } from '../traffic/short-ports.js'
import { anything, flag, integerInRange, listOf, number, oneOf, openObject, type Schema, text, textOr } from '../validate.js'
import { type Autoscale, type AutoscaleMetric, type AutoscaleQueue, autoscaleDefaults, wakeTimeoutMsMax } from './autoscale.js'
import type { ContainerSettings } from './container.js'
import { defaultRetries, type HealthCheck, type ReadyCheck, readyDefaults } from './health.js'
import { replicasMax } from './mode.js'
import { type Dependency, defaultDependency, dependencyConditions, type PreDeploy } from './order.js'
import type { Placement, RestartPolicy, ServiceSpec, TaskTemplate } from './service.js'
import type { SpecFields, SpecFieldTable } from './spec-field.js'
import {
  absolutePath,
  aliases,
  bytesFrom,
  capabilities,
  cdiDevices,
  commandArgs,
  constraints,
  cpus,
  dayMs,
  devices,
  filePath,
  image,
  imageIds,
  listeningPort,
  milliseconds,
  nameSchema,
  pairs,
  platform,
  priority,
  probedPort,
  securityOptions,
  selfFence,
  serviceName,
  signal,
  someMilliseconds,
  spread,
  textList,
  texts,
  tmpfsOptions,
  ulimits,
  variables,
  wordForm,
} from './spec-values.js'

const container = {
  entrypoint: { level: 3, change: 'replace', tenant: true, schema: commandArgs },
  user: { level: 3, change: 'replace', tenant: true, schema: text(wordForm, 'a user name, uid or uid:gid, as text') },
  groups: { level: 3, change: 'replace', tenant: true, schema: textList(wordForm, 'a group name or id, as text', 'groups') },
  hostname: { level: 3, change: 'replace', tenant: true, schema: text(/^[^\0\n]{1,255}$/, 'a host name') },
  labels: { level: 3, change: 'replace', tenant: rules.engineLabels, schema: texts },
  platform: { level: 3, change: 'replace', tenant: true, schema: platform },
  init: { level: 3, change: 'replace', tenant: true, schema: flag() },
  tty: { level: 3, change: 'replace', tenant: true, schema: flag() },
  openStdin: { level: 3, change: 'replace', tenant: true, schema: flag() },
  readOnly: { level: 3, change: 'replace', tenant: true, schema: flag() },
  privileged: { level: 3, change: 'replace', tenant: 'privileged', schema: flag() },
  capAdd: { level: 3, change: 'replace', tenant: rules.capAdd, schema: capabilities },
  capDrop: { level: 3, change: 'replace', tenant: true, schema: capabilities },
  securityOptions: { level: 3, change: 'replace', tenant: rules.securityOptions, schema: securityOptions },
  sysctls: { level: 3, change: 'replace', tenant: rules.sysctls, schema: texts },
  ulimits: { level: 3, change: 'replace', tenant: rules.ulimits, schema: ulimits },
  hosts: {
    level: 3,
    change: 'replace',
    tenant: rules.hosts,
    schema: textList(/^[^\s:\0]{1,255}:[^\s\0]{1,64}$/, 'name:address', 'hosts'),
  },
  dns: {
    level: 3,
    change: 'replace',
    tenant: true,
    fields: {
      servers: {
        level: 3,
        change: 'replace',
        tenant: rules.dnsServers,
        schema: textList(/^[\dA-Fa-f.:]{2,45}$/, 'an IP address', 'DNS servers'),
      },
      search: { level: 3, change: 'replace', tenant: true, schema: textList(wordForm, 'a domain', 'domains') },
      options: {
        level: 3,
        change: 'replace',
        tenant: true,
        schema: textList(wordForm, 'a resolver option such as ndots:2', 'resolver options'),
      },
    },
  },
  devices: { level: 3, change: 'replace', tenant: 'devices', schema: devices },
  cdiDevices: { level: 5, change: 'replace', tenant: 'devices', schema: cdiDevices },
  shmBytes: { level: 3, change: 'replace', tenant: true, schema: bytesFrom(1) },
  oomScoreAdj: {
    level: 3,
    change: 'replace',
    tenant: rules.oomScoreAdj,
    schema: integerInRange(-1000, 1000, 'higher is killed first'),
  },
  logging: {
    level: 3,
    change: 'replace',
    tenant: true,
    fields: {
      driver: {
        level: 3,
        change: 'replace',
        tenant: rules.loggingDriver,
        schema: text(wordForm, 'a logging driver such as local'),
      },
      options: { level: 3, change: 'replace', tenant: rules.loggingOptions, schema: texts },
    },
  },
  aliases: { level: 3, change: 'replace', tenant: true, schema: aliases },
  networkMode: { level: 3, change: 'replace', tenant: rules.networkMode, schema: oneOf(['host', 'none']) },
  pidMode: { level: 3, change: 'replace', tenant: 'host-pid', schema: oneOf(['host']) },
  ipcMode: { level: 3, change: 'replace', tenant: 'host-ipc', schema: oneOf(['host']) },
} as const satisfies SpecFieldTable<ContainerSettings>

const anyMount = {
  type: { level: 3, change: 'replace', tenant: rules.mountType, isRequired: true, schema: anything() },
  target: { level: 3, change: 'replace', tenant: true, isRequired: true, schema: absolutePath },
  readOnly: { level: 3, change: 'replace', tenant: true, schema: flag() },
} as const

const volume = {
  ...anyMount,
  source: { level: 3, change: 'replace', tenant: true, schema: text(/^[^\0]{1,512}$/, expectedVolumeName) },
  noCopy: { level: 3, change: 'replace', tenant: true, schema: flag() },
  labels: { level: 3, change: 'replace', tenant: rules.engineLabels, schema: pairs },
  driver: {
    level: 3,
    change: 'replace',
    tenant: rules.volumeDriver,
    schema: text(/^\w[-\w./:]{0,254}$/, 'the name of a volume driver'),
  },
  driverOptions: { level: 3, change: 'replace', tenant: rules.volumeOptions, schema: pairs },
  shared: { level: 5, change: 'replace', tenant: true, schema: flag() },
  external: { level: 5, change: 'replace', tenant: 'foreign-volumes', schema: flag() },
} as const satisfies SpecFieldTable<VolumeMount>

const bind = {
  ...anyMount,
  source: { level: 3, change: 'replace', tenant: true, isRequired: true, schema: absolutePath },
  createSource: { level: 3, change: 'replace', tenant: true, schema: flag() },
  shared: { level: 5, change: 'replace', tenant: true, schema: flag() },
  propagation: {
    level: 3,
    change: 'replace',
    tenant: true,
    schema: oneOf(['private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave']),
  },
} as const satisfies SpecFieldTable<BindMount>

const tmpfs = {
  ...anyMount,
  sizeBytes: { level: 3, change: 'replace', tenant: true, schema: bytesFrom(1) },
  mode: { level: 3, change: 'replace', tenant: true, schema: integerInRange(0, 0o7777, 'permission bits, such as 0o1777') },
  options: { level: 5, change: 'replace', tenant: rules.tmpfsOptions, schema: tmpfsOptions },
} as const satisfies SpecFieldTable<TmpfsMount>

const localPath = text(/^[^\0]{1,4096}$/, 'a path on this machine')

const files = {
  ...anyMount,
  source: { level: 3, change: 'replace', tenant: true, isRequired: true, schema: localPath },
  digest: { level: 5, change: 'replace', tenant: true, schema: text(blobDigestForm, expectedBlobDigest) },
  copy: { level: 5, change: 'replace', tenant: true, schema: text(copyForm, 'a name such as shop/data') },
  // A task can put a link there, which the engine would follow on the host.
  subpath: { level: 5, change: 'replace', tenant: 'host-paths', schema: text(/^[^\0:]{1,4096}$/, 'a path without a colon') },
  shared: { level: 5, change: 'replace', tenant: true, schema: flag() },
} as const satisfies SpecFieldTable<FilesMount>

/** The rows of each type of mount. */
export const mountFields: Readonly<Record<Mount['type'], SpecFields>> = { volume, bind, tmpfs, files }

const http = {
  path: {
    level: 3,
    change: 'replace',
    tenant: true,
    isRequired: true,
    schema: text(/^\/[!-~]{0,2047}$/, 'a URL-encoded path like "/health"'),
  },
  port: { level: 3, change: 'replace', tenant: true, schema: probedPort },
} as const

const health = {
  command: { level: 3, change: 'replace', tenant: true, schema: commandArgs },
  http: { level: 3, change: 'replace', tenant: true, fields: http },
  tcp: { level: 3, change: 'replace', tenant: true, fields: { port: http.port } },
  disabled: { level: 3, change: 'replace', tenant: true, schema: flag() },
  intervalMs: { level: 3, change: 'replace', tenant: true, schema: someMilliseconds },
  timeoutMs: { level: 3, change: 'replace', tenant: true, schema: someMilliseconds },
  retries: {
    level: 3,
    change: 'replace',
    tenant: true,
    schema: integerInRange(1, 1_000_000, 'failed probes in a row'),
    default: defaultRetries,
  },
  startPeriodMs: { level: 3, change: 'replace', tenant: true, schema: milliseconds },
  startIntervalMs: { level: 3, change: 'replace', tenant: true, schema: someMilliseconds },
  reportOnly: { level: 7, change: 'replace', tenant: true, schema: flag() },
} as const satisfies SpecFieldTable<HealthCheck>

const ready = {
  command: health.command,
  http: health.http,
  tcp: health.tcp,
  intervalMs: { ...health.intervalMs, default: readyDefaults.intervalMs },
  timeoutMs: { ...health.timeoutMs, default: readyDefaults.timeoutMs },
  retries: { ...health.retries, default: readyDefaults.retries },
} as const satisfies SpecFieldTable<ReadyCheck>

export const fileAccessFields = {
  uid: { level: 3, change: 'replace', tenant: true, schema: integerInRange(0, 2 ** 32 - 2, 'user id') },
  gid: { level: 3, change: 'replace', tenant: true, schema: integerInRange(0, 2 ** 32 - 2, 'group id') },
  mode: { level: 3, change: 'replace', tenant: true, schema: integerInRange(0, 0o777, 'permission bits such as 0o440') },
} as const satisfies SpecFieldTable<FileAccess>

const reserve = {
  cpus: { level: 1, change: 'replace', tenant: true, schema: cpus, default: 0 },
  memoryBytes: { level: 1, change: 'replace', tenant: true, schema: bytesFrom(0), default: 0 },
  // No quota counts these, so a tenant could take them all.
  generic: { level: 5, change: 'replace', tenant: 'devices', schema: genericNeedsSchema },
} as const

const limit = {
  cpus: { level: 1, change: 'replace', tenant: true, schema: cpus },
  memoryBytes: { level: 1, change: 'replace', tenant: true, schema: bytesFrom(4 * 1024 * 1024) },
  pids: { level: 3, change: 'replace', tenant: true, schema: integerInRange(1, 2 ** 22, 'processes and threads') },
} as const

const side = {
  level: 8,
  change: 'replace',
  tenant: true,
  isRequired: true,
  schema: integerInRange(1, 65_535, 'characters'),
} as const

const attach = { terminal: { level: 8, change: 'replace', tenant: true, fields: { columns: side, rows: side } } } as const

const task = {
  driver: { level: 1, change: 'replace', tenant: rules.driver, schema: nameSchema },
  image: { level: 3, change: 'replace', tenant: true, schema: image },
  localImage: {
    level: 3,
    change: 'replace',
    tenant: true,
    fields: {
      name: { level: 3, change: 'replace', tenant: true, isRequired: true, schema: text(/^.{1,512}$/, 'an image') },
      ids: { level: 3, change: 'replace', tenant: true, isRequired: true, schema: imageIds },
      stored: { level: 5, change: 'replace', tenant: true, schema: text(blobDigestForm, expectedBlobDigest) },
      platform: { level: 5, change: 'replace', tenant: true, schema: platform },
    },
  },
  mounts: {
    level: 3,
    change: 'replace',
    tenant: true,
    // `checkMounts` checks each mount by the rows of its type.
    schema: listOf(openObject({ type: oneOf(['volume', 'bind', 'tmpfs', 'files']) }), 128, 'mounts'),
    fields: { ...files, ...bind, ...volume, ...tmpfs },
  },
  container: { level: 3, change: 'replace', tenant: true, fields: container },
  command: { level: 1, change: 'replace', tenant: true, schema: commandArgs, default: [] },
  env: { level: 1, change: 'replace', tenant: true, schema: variables, default: {} },
  health: { level: 3, change: 'replace', tenant: true, fields: health },
  ready: { level: 5, change: 'replace', tenant: true, fields: ready },
  payload: {
    level: 3,
    change: 'replace',
    tenant: true,
    schema: text(/^[^\0]{0,65536}$/, 'text without NUL, of at most 65536 characters'),
  },
  attach: { level: 8, change: 'replace', tenant: true, fields: attach },
  files: { level: 5, change: 'replace', tenant: true, schema: localPath },
  // `checkFiles` checks where it may lead.
  workingDir: { level: 1, change: 'replace', tenant: true, schema: text(/^[^\0]+$/, 'an absolute path') },
  stopSignal: { level: 1, change: 'replace', tenant: true, schema: signal, default: 'SIGTERM' },
  stopGraceMs: { level: 1, change: 'replace', tenant: true, schema: milliseconds, default: 10_000 },
  selfFenceAfterMs: { level: 1, change: 'replace', tenant: true, schema: selfFence },
  secrets: {
    level: 1,
    change: 'replace',
    tenant: true,
    schema: (use: Schema) => listOf(textOr(payloadNameSchema, use), 64, 'secrets, each a name or { secret, target }'),
    fields: {
      secret: { level: 1, change: 'replace', tenant: true, isRequired: true, schema: payloadNameSchema },
      // Checked once the kind of task is known, as are the service's labels.
      target: { level: 1, change: 'replace', tenant: true, schema: anything() },
      ...fileAccessFields,
    },
  },
  configs: {
    level: 1,
    change: 'replace',
    tenant: true,
    schema: (use: Schema) => listOf(textOr(payloadNameSchema, use), 64, 'configs, each a name or { config, target }'),
    fields: {
      config: { level: 1, change: 'replace', tenant: true, isRequired: true, schema: payloadNameSchema },
      target: { level: 1, change: 'replace', tenant: true, schema: filePath },
      ...fileAccessFields,
    },
  },
  networks: { level: 1, change: 'replace', tenant: true, schema: networkNamesSchema },
  resources: {
    level: 1,
    change: 'replace',
    tenant: true,
    fields: {
      reserve: { level: 1, change: 'replace', tenant: true, fields: reserve },
      limit: { level: 1, change: 'replace', tenant: true, fields: limit },
    },
  },
  options: { level: 1, change: 'replace', tenant: 'drivers', schema: anything() },
} as const satisfies SpecFieldTable<TaskTemplate>

const port = {
  name: {
    level: 3,
    change: 'ports',
    tenant: true,
    schema: text(/^[A-Za-z0-9][-_A-Za-z0-9]{0,62}$/, 'a name of 1 to 63 letters, digits, - and _'),
  },
  target: { level: 3, change: 'ports', tenant: true, schema: listeningPort },
  published: {
    level: 3,
    change: 'ports',
    tenant: true,
    schema: integerInRange(0, 65_535, 'the port on which nodes listen, 0 for a free one'),
  },
  protocol: { level: 3, change: 'ports', tenant: true, schema: oneOf(['tcp', 'udp']), default: 'tcp' },
  mode: { level: 3, change: 'ports', tenant: rules.portMode, schema: oneOf(['ingress', 'host']), default: 'ingress' },
  address: { level: 3, change: 'ports', tenant: true, schema: text(/^[0-9A-Fa-f.:]{2,45}$/, 'an IP address') },
  balance: { level: 3, change: 'keep', tenant: true, schema: oneOf(['least-busy', 'round-robin', 'source']) },
  proxyProtocol: { level: 5, change: 'keep', tenant: true, schema: oneOf(['v1', 'v2']) },
} as const satisfies SpecFieldTable<Port>

const route = {
  host: {
    level: 3,
    change: 'keep',
    tenant: true,
    schema: text(hostForm, 'an ASCII host name such as example.com or *.example.com, without scheme or port'),
    default: '*',
  },
  path: {
    level: 3,
    change: 'keep',
    tenant: true,
    schema: text(pathForm, 'a path prefix such as /api, without query, wildcard or dot segment'),
    default: '/',
  },
  port: { level: 3, change: 'ports', tenant: true, schema: textOr(text(/^[-\w]{1,63}$/, 'the name of a port'), listeningPort) },
  stripPath: { level: 3, change: 'keep', tenant: true, schema: flag() },
  tls: {
    level: 3,
    change: 'keep',
    tenant: true,
    schema: (secrets: Schema) => textOr(oneOf(['acme']), secrets),
    fields: {
      secret: { level: 3, change: 'keep', tenant: true, isRequired: true, schema: payloadNameSchema },
      keySecret: { level: 3, change: 'keep', tenant: true, schema: payloadNameSchema },
    },
  },
  redirect: { level: 3, change: 'keep', tenant: true, schema: flag() },
  bodyBytesMax: { level: 3, change: 'keep', tenant: true, schema: bytesFrom(0) },
  h2c: { level: 5, change: 'keep', tenant: true, schema: flag() },
  ...routeOptionFields,
} as const satisfies SpecFieldTable<Route>

const mode = {
  replicas: {
    level: 1,
    change: 'keep',
    tenant: true,
    schema: integerInRange(0, replicasMax, 'tasks to keep running'),
    default: 1,
  },
  job: {
    level: 3,
    change: 'keep',
    tenant: true,
    schema: (size: Schema) => textOr(text(/^global$/, '"global" or { completions, parallel }'), size),
    fields: {
      completions: { level: 3, change: 'keep', tenant: true, schema: integerInRange(1, replicasMax, 'tasks that must succeed') },
      parallel: {
        level: 3,
        change: 'keep',
        tenant: true,
        schema: integerInRange(1, replicasMax, 'tasks that run at once'),
        default: 1,
      },
    },
  },
  schedule: {
    level: 3,
    change: 'keep',
    tenant: true,
    fields: {
      cron: {
        level: 3,
        change: 'keep',
        tenant: true,
        isRequired: true,
        schema: text(/\S/, 'a cron expression like "30 3 * * *"'),
      },
      timezone: {
        level: 3,
        change: 'keep',
        tenant: true,
        schema: text(/\S/, 'a time zone like "Europe/Berlin"'),
        default: defaultTimezone,
      },
      overlap: { level: 3, change: 'keep', tenant: true, schema: oneOf(['skip', 'replace']), default: 'skip' },
      suspended: { level: 5, change: 'keep', tenant: true, schema: flag() },
    },
  },
  deadlineMs: {
    level: 5,
    change: 'keep',
    tenant: true,
    schema: integerInRange(1, 365 * dayMs, 'milliseconds that a run may take; leave it out for no limit'),
  },
  skipOnRollback: { level: 7, change: 'keep', tenant: true, schema: flag() },
} as const

const metric = {
  name: {
    level: 5,
    change: 'keep',
    tenant: true,
    isRequired: true,
    schema: text(/^[A-Za-z_:][\w:]{0,199}$/, 'the name of a gauge, such as jobs_waiting'),
  },
  target: { level: 5, change: 'keep', tenant: true, isRequired: true, schema: number(0.001, 1e15, 'for each replica') },
  path: { level: 5, change: 'keep', tenant: true, schema: http.path.schema, default: autoscaleDefaults.metricPath },
  port: { level: 5, change: 'keep', tenant: true, schema: probedPort },
} as const satisfies SpecFieldTable<AutoscaleMetric>

const queue = {
  name: { level: 5, change: 'keep', tenant: true, isRequired: true, schema: text(/^\P{Cc}{1,256}$/u, 'the name of a queue') },
  target: {
    level: 5,
    change: 'keep',
    tenant: true,
    schema: number(0.001, 1_000_000, 'jobs for each replica'),
    default: autoscaleDefaults.queueTarget,
  },
} as const satisfies SpecFieldTable<AutoscaleQueue>

const autoscale = {
  min: {
    level: 5,
    change: 'keep',
    tenant: true,
    isRequired: true,
    schema: integerInRange(0, replicasMax, 'the fewest replicas'),
  },
  max: { level: 5, change: 'keep', tenant: true, isRequired: true, schema: integerInRange(1, replicasMax, 'the most replicas') },
  cpu: { level: 5, change: 'keep', tenant: true, schema: number(1, 10_000, 'percent of the reserved CPUs, such as 70') },
  memory: { level: 5, change: 'keep', tenant: true, schema: number(1, 10_000, 'percent of the reserved memory, such as 70') },
  requestsPerSecond: { level: 5, change: 'keep', tenant: true, schema: number(0.001, 10_000_000, 'for each replica') },
  metric: { level: 5, change: 'keep', tenant: true, fields: metric },
  queue: { level: 5, change: 'keep', tenant: true, fields: queue },
  downAfterMs: {
    level: 5,
    change: 'keep',
    tenant: true,
    schema: integerInRange(1_000, dayMs, 'milliseconds'),
    default: autoscaleDefaults.downAfterMs,
  },
  wakeTimeoutMs: {
    level: 5,
    change: 'keep',
    tenant: true,
    schema: integerInRange(1, wakeTimeoutMsMax, 'milliseconds'),
    default: autoscaleDefaults.wakeTimeoutMs,
  },
} as const satisfies SpecFieldTable<Autoscale>

const dependency = {
  service: { level: 3, change: 'keep', tenant: true, isRequired: true, schema: serviceName },
  condition: {
    level: 3,
    change: 'keep',
    tenant: true,
    schema: oneOf(dependencyConditions),
    default: defaultDependency.condition,
  },
  required: { level: 3, change: 'keep', tenant: true, schema: flag(), default: defaultDependency.required },
} as const satisfies SpecFieldTable<Dependency>

const preDeploy = {
  command: { level: 3, change: 'keep', tenant: true, isRequired: true, schema: commandArgs },
  env: { level: 3, change: 'keep', tenant: true, schema: variables },
  timeoutMs: { level: 3, change: 'keep', tenant: true, schema: someMilliseconds, default: 300_000 },
} as const satisfies SpecFieldTable<PreDeploy>

const backup = {
  cron: { level: 5, change: 'keep', tenant: true, isRequired: true, schema: text(/\S/, 'a cron expression like "30 3 * * *"') },
  timezone: {
    level: 5,
    change: 'keep',
    tenant: true,
    schema: text(/\S/, 'a time zone like "Europe/Berlin"'),
    default: defaultTimezone,
  },
  keep: {
    level: 5,
    change: 'keep',
    tenant: true,
    schema: integerInRange(1, 100, 'copies to keep'),
    default: backupDefaults.keep,
  },
  before: { level: 5, change: 'keep', tenant: true, schema: commandArgs },
  timeoutMs: { level: 5, change: 'keep', tenant: true, schema: someMilliseconds, default: backupDefaults.timeoutMs },
} as const satisfies SpecFieldTable<VolumeBackup>

const mountBackup = {
  target: { level: 7, change: 'keep', tenant: true, isRequired: true, schema: absolutePath },
  mode: { level: 7, change: 'keep', tenant: true, isRequired: true, schema: oneOf(backupModes) },
  command: { level: 7, change: 'keep', tenant: true, schema: commandArgs },
  path: { level: 7, change: 'keep', tenant: true, schema: filePath },
  file: { level: 7, change: 'keep', tenant: true, schema: filePath },
  timeoutMs: { level: 7, change: 'keep', tenant: true, schema: someMilliseconds, default: defaultCommandTimeoutMs },
} as const satisfies SpecFieldTable<MountBackup>

const canary = {
  replicas: {
    level: 5,
    change: 'keep',
    tenant: true,
    schema: textOr(text(/^all$/, '"all" or a number of tasks'), integerInRange(1, replicasMax, 'tasks of the new version')),
    default: canaryDefaults.replicas,
  },
  percent: { level: 5, change: 'keep', tenant: true, schema: number(0, 100, 'percent of the requests') },
  promote: {
    level: 5,
    change: 'keep',
    tenant: true,
    schema: textOr(text(/^manual$/, '"manual" or milliseconds'), milliseconds),
    default: canaryDefaults.promote,
  },
  maxErrorRate: {
    level: 5,
    change: 'keep',
    tenant: true,
    schema: number(0, 1, 'the part of the requests that may fail'),
    default: canaryDefaults.maxErrorRate,
  },
} as const satisfies SpecFieldTable<CanaryPolicy>

const pace = {
  parallelism: { level: 3, change: 'keep', tenant: true, schema: integerInRange(0, replicasMax, 'slots at a time, 0 for all') },
  delayMs: { level: 3, change: 'keep', tenant: true, schema: milliseconds, default: 0 },
  order: { level: 3, change: 'keep', tenant: true, schema: oneOf(['stop-first', 'start-first']) },
  onFailure: { level: 3, change: 'keep', tenant: true, schema: oneOf(['rollback', 'pause', 'continue']), default: 'rollback' },
  monitorMs: { level: 3, change: 'keep', tenant: true, schema: milliseconds, default: defaultMonitorMs },
  maxFailureRatio: {
    level: 3,
    change: 'keep',
    tenant: true,
    schema: number(0, 1, 'the part of all slots that may fail'),
    default: 0,
  },
  progressDeadlineMs: { level: 3, change: 'keep', tenant: true, schema: someMilliseconds },
} as const

const update = {
  ...pace,
  skipPortCheck: { level: 6, change: 'keep', tenant: true, schema: flag() },
  canary: { level: 5, change: 'keep', tenant: true, fields: canary },
} as const satisfies SpecFieldTable<UpdatePolicy>

const rollback = {
  ...pace,
  onFailure: { level: 3, change: 'keep', tenant: true, schema: oneOf(['pause', 'continue']), default: 'pause' },
  monitorMs: { level: 3, change: 'keep', tenant: true, schema: milliseconds },
} as const satisfies SpecFieldTable<RollbackPolicy>

const availability = {
  minRunning: {
    level: 3,
    change: 'keep',
    tenant: true,
    isRequired: true,
    schema: integerInRange(0, replicasMax, 'tasks that keep running'),
  },
} as const satisfies SpecFieldTable<AvailabilityBudget>

const placement = {
  constraints: { level: 1, change: 'version', tenant: true, schema: constraints, default: [] },
  spread: { level: 1, change: 'version', tenant: true, schema: spread, default: [] },
  maxPerNode: {
    level: 1,
    change: 'version',
    tenant: true,
    schema: integerInRange(0, replicasMax, 'tasks on one node, 0 for no bound'),
    default: 0,
  },
  strategy: { level: 5, change: 'version', tenant: true, schema: oneOf(['spread', 'binpack']), default: 'spread' },
  with: { level: 5, change: 'version', tenant: true, schema: listOf(serviceName, 16, 'services') },
  apartFrom: { level: 5, change: 'version', tenant: true, schema: listOf(serviceName, 16, 'services') },
  rebalance: { level: 5, change: 'keep', tenant: true, schema: flag() },
} as const satisfies SpecFieldTable<Placement>

const restart = {
  when: { level: 1, change: 'version', tenant: true, schema: oneOf(['any', 'on-failure', 'none']), default: 'any' },
  delayMs: { level: 1, change: 'version', tenant: true, schema: integerInRange(0, 365 * dayMs, 'milliseconds'), default: 5_000 },
  // Bounded because the store may have to keep this many ended tasks per slot to count the attempts.
  attemptsMax: {
    level: 1,
    change: 'version',
    tenant: true,
    schema: integerInRange(0, 1000, 'restarts, 0 for no bound'),
    default: 0,
  },
  windowMs: {
    level: 1,
    change: 'version',
    tenant: true,
    schema: integerInRange(0, 365 * dayMs, 'milliseconds, 0 for all time'),
    default: 0,
  },
} as const satisfies SpecFieldTable<RestartPolicy>

export const specFields = {
  name: { level: 1, change: 'keep', tenant: true, isRequired: true, schema: nameSchema },
  labels: { level: 1, change: 'keep', tenant: true, schema: anything(), default: {} },
  note: { level: 5, change: 'keep', tenant: true, schema: serviceNoteSchema },
  // A port may be a short form that stands for several, so `resolvePorts` checks the items.
  ports: { level: 3, change: 'ports', tenant: true, schema: listOf(anything(), portsMax, 'ports'), fields: port },
  routes: { level: 3, change: 'ports', tenant: true, schema: (each: Schema) => listOf(each, 100, 'routes'), fields: route },
  drainMs: { level: 5, change: 'keep', tenant: true, schema: milliseconds, default: defaultDrainMs },
  endpointMode: { level: 9, change: 'keep', tenant: true, schema: oneOf(['vip', 'dnsrr']), default: 'vip' },
  priority: { level: 5, change: 'keep', tenant: true, schema: priority, default: 0 },
  task: { level: 1, change: 'replace', tenant: true, isRequired: true, fields: task },
  mode: {
    level: 1,
    change: 'keep',
    tenant: true,
    schema: (form: Schema) => textOr(text(/^global$/, '"global", { replicas } or { job }'), form),
    fields: mode,
  },
  dependsOn: {
    level: 3,
    change: 'keep',
    tenant: true,
    schema: (each: Schema) => listOf(textOr(serviceName, each), 64, 'services, each a name or { service, condition }'),
    fields: dependency,
  },
  autoscale: { level: 5, change: 'keep', tenant: true, fields: autoscale },
  preDeploy: { level: 3, change: 'keep', tenant: true, fields: preDeploy },
  backup: { level: 5, change: 'keep', tenant: true, fields: backup },
  backupModes: {
    level: 7,
    change: 'keep',
    tenant: true,
    schema: (each: Schema) => listOf(each, 100, 'modes'),
    fields: mountBackup,
  },
  placement: { level: 1, change: 'version', tenant: true, fields: placement },
  update: { level: 3, change: 'keep', tenant: true, fields: update },
  rollback: { level: 3, change: 'keep', tenant: true, fields: rollback },
  availability: { level: 3, change: 'keep', tenant: true, fields: availability },
  restart: { level: 1, change: 'version', tenant: true, fields: restart },
} as const satisfies SpecFieldTable<ServiceSpec>
