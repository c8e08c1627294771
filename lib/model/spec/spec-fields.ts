/**
 * A table with one row for each field of a service spec, like the options of `docker service create`. Validation, defaults and
 * these rules all come from the rows, so that they cannot disagree:
 * - `level`: the feature level that all managers must support for the field.
 * - `change`: a new value can `replace` the tasks, `keep` them, or start a new spec `version` and keep the tasks that still fit
 * the placement. With `ports`, tasks are replaced only if the ports that they listen on change.
 * - `tenant`: true if namespaces other than `default` may set the field, or a rule that decides by the value.
 * - `fields`: the rows of a nested object. A `schema` function wraps that object's schema.
 * `service` documents the fields, `task-fields` has the rows of `spec.task`, and `resolve-service` the cross-field rules.
 */

import { dayMs } from '../../base/clock.js'
import { defaultTimezone } from '../apps/cron.js'
import { levelFor } from '../capabilities.js'
import { backupModes, defaultCommandTimeoutMs, type MountBackup } from '../data/backup-mode.js'
import { payloadNameSchema } from '../data/payload.js'
import { backupDefaults, type VolumeBackup } from '../data/volume-backup.js'
import { serviceNoteSchema } from '../object-note.js'
import { type CanaryPolicy, canaryDefaults } from '../tasks/canary.js'
import { defaultMonitorMs } from '../tasks/rollout.js'
import type { AvailabilityBudget, RollbackPolicy, UpdatePolicy } from '../tasks/rollout-policy.js'
import { tenantRules as rules } from '../tenants/tenant-rules.js'
import { hostForm, pathForm, type Route } from '../traffic/http-route.js'
import { defaultDrainMs, type Port } from '../traffic/port.js'
import { routeOptionFields } from '../traffic/route-option-fields.js'
import { portsMax } from '../traffic/short-ports.js'
import { anything, flag, integerInRange, listOf, number, oneOf, type Schema, text, textOr } from '../validate.js'
import { type Autoscale, type AutoscaleMetric, type AutoscaleQueue, autoscaleDefaults, wakeTimeoutMsMax } from './autoscale.js'
import { replicasMax } from './mode.js'
import { type Dependency, defaultDependency, dependencyConditions, type PreDeploy } from './order.js'
import type { Placement, RestartPolicy, ServiceSpec } from './service.js'
import type { SpecFieldTable } from './spec-field.js'
import {
  absolutePath,
  bytesFrom,
  commandArgs,
  constraints,
  filePath,
  listeningPort,
  milliseconds,
  nameSchema,
  priority,
  probedPort,
  serviceName,
  someMilliseconds,
  spread,
  variables,
} from './spec-values.js'
import { taskFields } from './task-fields.js'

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
  path: {
    level: 5,
    change: 'keep',
    tenant: true,
    schema: taskFields.health.fields.http.fields.path.schema,
    default: autoscaleDefaults.metricPath,
  },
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

const rolloutFields = {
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
  ...rolloutFields,
  skipPortCheck: { level: 6, change: 'keep', tenant: true, schema: flag() },
  canary: { level: 5, change: 'keep', tenant: true, fields: canary },
} as const satisfies SpecFieldTable<UpdatePolicy>

const rollback = {
  ...rolloutFields,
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
  // Bounded because the store may have to keep this many exited tasks per replica to count the attempts.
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
  // An item may be a string that expands to several ports, so `resolvePorts` checks the items.
  ports: { level: 3, change: 'ports', tenant: true, schema: listOf(anything(), portsMax, 'ports'), fields: port },
  routes: { level: 3, change: 'ports', tenant: true, schema: (each: Schema) => listOf(each, 100, 'routes'), fields: route },
  drainMs: { level: 5, change: 'keep', tenant: true, schema: milliseconds, default: defaultDrainMs },
  endpointMode: { level: 9, change: 'keep', tenant: true, schema: oneOf(['vip', 'dnsrr']), default: 'vip' },
  group: { level: levelFor('declaredGroups'), change: 'keep', tenant: true, schema: nameSchema },
  priority: { level: 5, change: 'keep', tenant: true, schema: priority, default: 0 },
  task: { level: 1, change: 'replace', tenant: true, isRequired: true, fields: taskFields },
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
