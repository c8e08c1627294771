/**
 * A table with one row for each field of `spec.task`: what one container or process runs with, like the options of `docker run`.
 * - `level`: the feature level that managers and workers must support for the field.
 * - `change`: always `replace`, because a running task cannot change these settings.
 * - `tenant`: whether namespaces other than `default` may set the field. True allows it, a string names the permission that the
 * namespace needs, and an entry of `rules` decides by the value.
 * - `fields`: the rows of a nested object. A `schema` function wraps that object's schema.
 */
import { levelFor } from '../capabilities.js'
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
import { genericNeedsSchema } from '../nodes/generic.js'
import { grantedHostForm } from '../tenants/grants.js'
import { tenantRules as rules } from '../tenants/tenant-rules.js'
import { networkNamesSchema } from '../traffic/network.js'
import { anything, flag, integerInRange, listOf, oneOf, openObject, type Schema, text, textOr } from '../validate.js'
import type { ContainerSettings } from './container.js'
import { defaultRetries, type HealthCheck, type ReadyCheck, readyDefaults } from './health.js'
import type { TaskTemplate } from './service.js'
import type { SpecFields, SpecFieldTable } from './spec-field.js'
import {
  absolutePath,
  aliases,
  bytesFrom,
  capabilities,
  cdiDevices,
  commandArgs,
  cpus,
  devices,
  filePath,
  image,
  imageIds,
  milliseconds,
  nameSchema,
  pairs,
  platform,
  probedPort,
  securityOptions,
  selfFence,
  signal,
  someMilliseconds,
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

const commonMountFields = {
  type: { level: 3, change: 'replace', tenant: rules.mountType, isRequired: true, schema: anything() },
  target: { level: 3, change: 'replace', tenant: true, isRequired: true, schema: absolutePath },
  readOnly: { level: 3, change: 'replace', tenant: true, schema: flag() },
} as const

const volume = {
  ...commonMountFields,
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
  ...commonMountFields,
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
  ...commonMountFields,
  sizeBytes: { level: 3, change: 'replace', tenant: true, schema: bytesFrom(1) },
  mode: { level: 3, change: 'replace', tenant: true, schema: integerInRange(0, 0o7777, 'permission bits, such as 0o1777') },
  options: { level: 5, change: 'replace', tenant: rules.tmpfsOptions, schema: tmpfsOptions },
} as const satisfies SpecFieldTable<TmpfsMount>

const localPath = text(/^[^\0]{1,4096}$/, 'a path on this machine')

const files = {
  ...commonMountFields,
  source: { level: 3, change: 'replace', tenant: true, isRequired: true, schema: localPath },
  digest: { level: 5, change: 'replace', tenant: true, schema: text(blobDigestForm, expectedBlobDigest) },
  copy: { level: 5, change: 'replace', tenant: true, schema: text(copyForm, 'a name such as shop/data') },
  // A task can create a symlink at this path, which Docker would follow on the host.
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

const certifiedHost = text(grantedHostForm, 'the host of a route, such as mail.example.com or *.example.com')

const reserve = {
  cpus: { level: 1, change: 'replace', tenant: true, schema: cpus, default: 0 },
  memoryBytes: { level: 1, change: 'replace', tenant: true, schema: bytesFrom(0), default: 0 },
  // Quotas do not cover generic resources such as GPUs, so a tenant could take them all.
  generic: { level: 5, change: 'replace', tenant: 'devices', schema: genericNeedsSchema },
} as const

const limit = {
  cpus: { level: 1, change: 'replace', tenant: true, schema: cpus },
  memoryBytes: { level: 1, change: 'replace', tenant: true, schema: bytesFrom(4 * 1024 * 1024) },
  pids: { level: 3, change: 'replace', tenant: true, schema: integerInRange(1, 2 ** 22, 'processes and threads') },
} as const

const terminalDimension = {
  level: 8,
  change: 'replace',
  tenant: true,
  isRequired: true,
  schema: integerInRange(1, 65_535, 'characters'),
} as const

const attach = {
  terminal: { level: 8, change: 'replace', tenant: true, fields: { columns: terminalDimension, rows: terminalDimension } },
} as const

export const taskFields = {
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
  // `checkFiles` checks which paths are allowed.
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
      // Validated later, because the valid targets depend on the kind of task.
      target: { level: 1, change: 'replace', tenant: true, schema: anything() },
      ...fileAccessFields,
    },
  },
  certificates: {
    level: levelFor('mountedCertificates'),
    change: 'replace',
    tenant: true,
    schema: (use: Schema) => listOf(textOr(certifiedHost, use), 16, 'certificates, each a host or { host, target }'),
    fields: {
      host: { level: 1, change: 'replace', tenant: true, isRequired: true, schema: certifiedHost },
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
