/**
 * The level of every field of a spec: the first level at which managers store it and workers obey it. A field that is missing
 * from these tables does not compile. At run time an unlisted field counts as this release's level.
 */
import { releaseLevel } from '../base/version.js'
import type { ContainerSettings } from './container.js'
import type { HealthCheck } from './health.js'
import type { Mount } from './mount.js'
import type { TaskPort } from './port.js'
import type { UpdatePolicy } from './rollout-policy.js'
import type { ResolvedServiceSpec, ServiceSpec } from './service.js'

/** The objects that a value may be or list. Text, numbers, maps and `unknown` have no fields of their own. */
type Objects<Value> = Value extends readonly (infer Item)[]
  ? Objects<Item>
  : Value extends string | number | boolean | undefined
    ? never
    : string extends keyof Value
      ? never
      : Extract<Value, object>
type Names<Union> = Union extends unknown ? keyof Union : never
type Field<Union, Name> = Union extends unknown ? (Name extends keyof Union ? Union[Name] : never) : never

/** A field's level. A field that holds objects also has the levels of their fields. */
type Row<Value> = [Objects<Value>] extends [never] ? number : readonly [level: number, fields: Table<Objects<Value>>]
type Table<Union> = { readonly [Name in Names<Union>]: Row<Field<Union, Name>> }
interface AnyTable {
  readonly [name: string]: number | readonly [number, AnyTable]
}

const container: Table<ContainerSettings> = {
  entrypoint: 3,
  user: 3,
  groups: 3,
  hostname: 3,
  labels: 3,
  platform: 3,
  init: 3,
  tty: 3,
  openStdin: 3,
  readOnly: 3,
  privileged: 3,
  capAdd: 3,
  capDrop: 3,
  securityOptions: 3,
  sysctls: 3,
  ulimits: 3,
  hosts: 3,
  dns: [3, { servers: 3, search: 3, options: 3 }],
  devices: 3,
  cdiDevices: 5,
  shmBytes: 3,
  oomScoreAdj: 3,
  logging: [3, { driver: 3, options: 3 }],
  aliases: 3,
  networkMode: 3,
  pidMode: 3,
  ipcMode: 3,
}

const mount: Table<Mount> = {
  type: 3,
  source: 3,
  target: 3,
  readOnly: 3,
  noCopy: 3,
  labels: 3,
  driver: 3,
  driverOptions: 3,
  createSource: 3,
  propagation: 3,
  sizeBytes: 3,
  mode: 3,
  shared: 5,
  options: 5,
}

const health: Table<HealthCheck> = {
  command: 3,
  http: [3, { path: 3, port: 3 }],
  tcp: [3, { port: 3 }],
  disabled: 3,
  intervalMs: 3,
  timeoutMs: 3,
  retries: 3,
  startPeriodMs: 3,
  startIntervalMs: 3,
}

const taskPort: Table<TaskPort> = { name: 3, target: 3, published: 3, protocol: 3, address: 3 }

const fileAccess = { uid: 3, gid: 3, mode: 3 }

const policy: Table<UpdatePolicy> = {
  parallelism: 3,
  delayMs: 3,
  order: 3,
  onFailure: 3,
  monitorMs: 3,
  maxFailureRatio: 3,
  progressDeadlineMs: 3,
}

/** The fields that a task's template and its resolved form have in common. */
const task = {
  driver: 1,
  image: 3,
  localImage: [3, { name: 3, ids: 3 }],
  container: [3, container],
  mounts: [3, mount],
  health: [3, health],
  command: 1,
  env: 1,
  payload: 3,
  workingDir: 1,
  stopSignal: 1,
  stopGraceMs: 1,
  selfFenceAfterMs: 1,
  options: 1,
} as const

const specTable: Table<ServiceSpec> = {
  name: 1,
  drainMs: 5,
  labels: 1,
  task: [
    1,
    {
      ...task,
      secrets: [1, { secret: 1, target: 1, ...fileAccess }],
      configs: [1, { config: 1, target: 1, ...fileAccess }],
      networks: 1,
      resources: [1, { reserve: [1, { cpus: 1, memoryBytes: 1 }], limit: [1, { cpus: 1, memoryBytes: 1, pids: 3 }] }],
    },
  ],
  mode: [
    1,
    {
      replicas: 1,
      job: [3, { completions: 3, parallel: 3 }],
      schedule: [3, { cron: 3, timezone: 3, overlap: 3, suspended: 5 }],
      deadlineMs: 5,
    },
  ],
  dependsOn: [3, { service: 3, condition: 3, required: 3 }],
  preDeploy: [3, { command: 3, env: 3, timeoutMs: 3 }],
  placement: [1, { constraints: 1, spread: 1, maxPerNode: 1 }],
  restart: [1, { when: 1, delayMs: 1, attemptsMax: 1, windowMs: 1 }],
  ports: [3, { ...taskPort, mode: 3, balance: 3 }],
  routes: [3, { host: 3, path: 3, port: 3, stripPath: 3, tls: [3, { secret: 3, keySecret: 3 }], redirect: 3, bodyBytesMax: 3 }],
  update: [3, policy],
  rollback: [3, policy],
  availability: [3, { minRunning: 3 }],
}

/**
 * What a worker must understand. The fields of level 3 inside `limit`, `secrets`, `configs` and `networks` concern only
 * containers, whose `image` already asks for that level. So they stand here as 1, and a process may still run on any worker.
 */
const resolvedTaskTable: Table<ResolvedServiceSpec['task']> = {
  ...task,
  ports: [3, taskPort],
  usesImageStopSignal: 3,
  reserve: [1, { cpuNanos: 1, memoryBytes: 1 }],
  limit: [1, { cpuNanos: 1, memoryBytes: 1, pids: 1 }],
  secrets: [1, { id: 1, target: 1, uid: 1, gid: 1, mode: 1 }],
  configs: [1, { id: 1, target: 1, uid: 1, gid: 1, mode: 1 }],
  networks: [1, { id: 1, name: 1, engine: [1, { internal: 1, subnet: 1, driverOptions: 1, existing: 1 }] }],
}

/** The field that needs the highest level, such as `task.mounts.shared`. */
export interface NewestField {
  readonly path: string
  readonly level: number
}

export function newestFieldOf(spec: ServiceSpec): NewestField {
  // Older managers refuse mounts without an image.
  if (spec.task?.image === undefined && spec.task?.mounts?.length) return { path: 'task.mounts', level: 5 }
  const newest = newestIn(spec, specTable)
  // The mode 'global' has a level of its own.
  return typeof spec.mode === 'string' && newest.level < 3 ? { path: 'mode', level: 3 } : newest
}

/** The level that all managers must understand before this spec is stored. */
export function levelOfSpec(spec: ServiceSpec): number {
  return newestFieldOf(spec).level
}

/** A worker below this level would ignore a field of the task. */
export function levelOfTaskFields(resolved: ResolvedServiceSpec['task']): number {
  return newestIn(resolved, resolvedTaskTable).level
}

function newestIn(value: unknown, table: AnyTable): NewestField {
  let newest: NewestField = { path: '', level: 1 }
  for (const item of Array.isArray(value) ? value : [value]) {
    if (typeof item !== 'object' || item === null) continue
    for (const [name, field] of Object.entries(item)) {
      if (field === undefined) continue
      const row = (Object.hasOwn(table, name) ? table[name] : undefined) ?? releaseLevel
      const level = typeof row === 'number' ? row : row[0]
      if (level > newest.level) newest = { path: name, level }
      const inner = typeof row === 'number' ? undefined : newestIn(field, row[1])
      if (inner !== undefined && inner.level > newest.level) newest = { path: `${name}.${inner.path}`, level: inner.level }
    }
  }
  return newest
}
