/**
 * Reads `deploy:` of a Compose service, including skein's `x-skein-` keys. Errors and warnings are recorded in `diagnostics`. A
 * service runs as a container (`runsContainer`) or as a plain process, and a few keys differ between the two.
 * A new key needs one row in one of the tables below; `key-table.ts` explains the columns.
 */

import type { Placement, RestartPolicy, ServiceSpec } from '../../../../model/spec/service.js'
import type { CanaryPolicy } from '../../../../model/tasks/canary.js'
import type { UpdatePolicy } from '../../../../model/tasks/rollout-policy.js'
import { type Diagnostics, recordError, reportNoEffect, warnAt } from '../diagnostics.js'
import {
  readCount,
  readCpus,
  readDuration,
  readFlag,
  readMemory,
  readText,
  readTexts,
  reportUnexpected,
  type YamlField,
} from '../fields.js'
import { fieldsFrom, groupOf, type KeyTable, objectOf, pathsOf } from '../key-table.js'
import { choiceOf, fieldAt, listOf, mapOf, omitUndefined, oneOrListOf, readInteger, readLabels, unlessEmpty } from '../readers.js'
import { readAutoscale } from './autoscale.js'
import { readDeviceRequests, readGenericResources } from './generic.js'

export type DeployValues = ReturnType<ReturnType<typeof deployReader>>

const noEffect = (reason: string) => (field: YamlField, diagnostics: Diagnostics) => reportNoEffect(field, reason, diagnostics)

/**
 * @composeKeys services.deploy.placement
 * - `constraints`, `preferences`, `max_replicas_per_node`: These decide on which nodes tasks run. For containers,
 *   `engine.labels.X` is read as `node.labels.X`.
 * - `x-skein-strategy`: The [placement](docs/guides/placement.md) strategy is `spread` or `binpack`.
 * - `x-skein-rebalance`: With `true`, running tasks are moved to even the service out, for example after a node has joined.
 * - `x-skein-with`, `x-skein-apart-from`: Tasks run only on nodes that have a task of each listed service, or only on nodes that
 *   have none.
 *
 * @composeKeys services.deploy.placement.preferences
 * - `spread`: Tasks are spread evenly over the values of this label.
 */
const placementKeys = {
  constraints: { field: 'constraints', read: readTexts },
  preferences: { field: 'spread', read: listOf(readPreference, 'a list of `spread: node.labels.NAME`') },
  max_replicas_per_node: { field: 'maxPerNode', read: readCount },
  'x-skein-strategy': { field: 'strategy', read: choiceOf('spread', 'binpack') },
  'x-skein-rebalance': { field: 'rebalance', read: (field, diagnostics) => readFlag(field, diagnostics) || undefined },
  'x-skein-with': { field: 'with', read: oneOrListOf(readText) },
  'x-skein-apart-from': { field: 'apartFrom', read: oneOrListOf(readText) },
} as const satisfies KeyTable<Placement>

const readCondition = choiceOf('any', 'on-failure', 'none')

/**
 * @composeKeys services.deploy.restart_policy
 * - `condition`, `delay`, `max_attempts`, `window`: These say when a task is restarted, after what delay, and how often within a
 *   period.
 */
const restartKeys = (runsContainer: boolean) =>
  ({
    condition: { field: 'when', read: runsContainer ? readComposeCondition : readCondition },
    delay: { field: 'delayMs', read: readDuration },
    max_attempts: { field: 'attemptsMax', read: readCount },
    window: { field: 'windowMs', read: readDuration },
  }) as const satisfies KeyTable<RestartPolicy>

/**
 * @composeKeys services.deploy.update_config services.deploy.rollback_config
 * - `parallelism`, `delay`, `order`, `failure_action`, `monitor`, `max_failure_ratio`: These define how tasks are replaced. An
 *   omitted key has skein's default.
 * - `x-skein-progress-deadline`: A new task has this long to become healthy.
 */
const rolloutKeys = {
  parallelism: { field: 'parallelism', read: readCount },
  delay: { field: 'delayMs', read: readDuration },
  order: { field: 'order', read: choiceOf('start-first', 'stop-first') },
  failure_action: { field: 'onFailure', read: choiceOf('rollback', 'pause', 'continue') },
  monitor: { field: 'monitorMs', read: readDuration },
  max_failure_ratio: { field: 'maxFailureRatio', read: readRatio },
  'x-skein-progress-deadline': { field: 'progressDeadlineMs', read: readDuration },
} as const satisfies KeyTable<UpdatePolicy>

/**
 * @composeKeys services.deploy.update_config
 * - `x-skein-skip-port-check`: With `true`, a [rollout](docs/guides/rollouts.md#update-policy) accepts a version that does not
 *   listen on its routed port.
 * - `x-skein-canary`: The new version first runs as a [canary](docs/guides/canaries.md).
 */
const updateKeys = {
  ...rolloutKeys,
  'x-skein-skip-port-check': { field: 'skipPortCheck', read: readFlag },
  'x-skein-canary': { field: 'canary', read: readCanary },
} as const satisfies KeyTable<UpdatePolicy>

/**
 * The cluster rejects the fields that only an update has.
 *
 * @composeKeys services.deploy.rollback_config
 * - `x-skein-skip-port-check`: Only `update_config` may have this key. Here it fails the deploy.
 * - `x-skein-canary` (reported): A rollback has no canary.
 */
const rollbackKeys = {
  ...rolloutKeys,
  failure_action: { field: 'onFailure', read: readRollbackAction },
  'x-skein-skip-port-check': updateKeys['x-skein-skip-port-check'],
  'x-skein-canary': { read: noEffect('a rollback has no canary') },
} as const satisfies KeyTable<UpdatePolicy>

const amountKeys = { cpus: { feeds: ['cpus'], read: readCpus }, memory: { feeds: ['memoryBytes'], read: readMemory } }

/**
 * @composeKeys services.deploy.resources
 * - `limits`, `reservations`: These hold the most that a task may use, and what is set aside for it on its node.
 *
 * @composeKeys services.deploy.resources.limits
 * - `cpus`, `memory`, `pids`: Limits are enforced only for containers.
 *
 * @composeKeys services.deploy.resources.reservations
 * - `cpus`, `memory`: A task is placed only on a node that has this much capacity left.
 * - `generic_resources`: This reserves countable resources. Their kinds are converted to lower case.
 * - `devices` (mapped): A request for GPUs reserves the generic resource `gpu`, and only the number of its `device_ids` is used.
 *   Other devices are reported.
 */
function resourceKeys(runsContainer: boolean) {
  const pids = { feeds: ['pids'], read: runsContainer ? readInteger : noEffect('it applies to containers only') }
  const countable = { generic_resources: { read: readGenericResources }, devices: { read: readDeviceRequests } }
  return {
    limits: { feeds: ['limit'], ...groupOf({ ...amountKeys, pids }) },
    reservations: { feeds: ['reserve'], ...groupOf({ ...amountKeys, ...countable }) },
  }
}

/**
 * @composeKeys services.deploy
 * - `mode`, `replicas`: These set how many tasks run. For a job, `replicas` is its number of completions.
 * - `labels`: These are the labels of the service.
 * - `placement`, `resources`, `restart_policy`, `update_config`, `rollback_config`: The keys of each of these sections are listed
 *   below.
 * - `endpoint_mode` (mapped): With `dnsrr`, a service's name resolves to its tasks' own addresses on a [routed
 *   network](docs/guides/clustered-software.md). On other networks it has no effect.
 * - `x-skein-autoscale`: The number of replicas follows the load. See [autoscaling](docs/guides/autoscaling.md).
 * - `x-skein-deadline`: A run of a job that takes longer than this is stopped, and fails.
 * - `x-skein-group`: Services with the same name here are [members of one
 *   group](docs/guides/clustered-software.md#update-the-members), and stop one at a time.
 * - `x-skein-min-running`: At least this many tasks keep running during updates and drains.
 * - `x-skein-parallel`: This many tasks of a job run at once. The default is `replicas`.
 * - `x-skein-priority`: This sets the [priority](docs/guides/namespaces.md#priorities-and-fair-shares) of pending tasks.
 * - `x-skein-schedule`: The service is a job that runs on a schedule. The value is a cron expression, or a map.
 * - `x-skein-skip-on-rollback`: With `false`, a stack rollback [reruns this job](docs/guides/migrations.md#rollbacks).
 */
const deployKeys = (runsContainer: boolean) =>
  ({
    mode: { read: choiceOf('replicated', 'global', 'replicated-job', 'global-job') },
    replicas: { feeds: ['mode.replicas', 'mode.job.completions'], read: readCount },
    labels: { feeds: ['labels'], read: readLabels },
    endpoint_mode: { field: 'endpointMode', read: readEndpointMode },
    restart_policy: { feeds: ['restart'], ...objectOf(restartKeys(runsContainer)) },
    placement: { feeds: ['placement'], ...objectOf(placementKeys), ...(runsContainer && { read: readContainerPlacement }) },
    resources: { feeds: ['task.resources'], ...groupOf(resourceKeys(runsContainer)) },
    update_config: { field: 'update', ...objectOf(updateKeys) },
    rollback_config: { field: 'rollback', ...objectOf(rollbackKeys) },
    'x-skein-autoscale': { read: readAutoscale },
    'x-skein-deadline': { read: readDuration },
    'x-skein-group': { field: 'group', read: readText },
    'x-skein-min-running': { feeds: ['availability.minRunning', 'availability'], read: readCount },
    'x-skein-parallel': { feeds: ['mode.job.parallel'], read: readCount },
    'x-skein-priority': { field: 'priority', read: readInteger },
    'x-skein-schedule': { feeds: ['mode.schedule'], read: readSchedule },
    'x-skein-skip-on-rollback': { read: readFlag },
  }) as const satisfies KeyTable<ServiceSpec>

/** Each field's path in a spec, and its key. Neither depends on the driver. */
export const deployPaths = pathsOf(deployKeys(false), '', 'deploy.')

export const deployReader = (driver: { readonly runsContainer: boolean }) => groupOf(deployKeys(driver.runsContainer)).read

/** The fields of the spec that come from one key each. An empty policy stays out of the spec. */
export function plainDeployFields(deploy: DeployValues) {
  const { update, rollback, ...fields } = fieldsFrom(deployKeys(false), deploy)
  return { ...fields, update: unlessEmpty(update), rollback: unlessEmpty(rollback) }
}

/** `vip` is the default, so it adds nothing to the spec. */
function readEndpointMode(field: YamlField, diagnostics: Diagnostics): 'dnsrr' | undefined {
  const mode = field.source.kind === 'scalar' ? field.source.text.toLowerCase() : undefined
  if (mode !== 'vip' && mode !== 'dnsrr') warnAt(field, 'ignored, because it is neither vip nor dnsrr', diagnostics)
  return mode === 'dnsrr' ? mode : undefined
}

/** @param field The `deploy` section. */
export function modeOf(deploy: DeployValues, field: YamlField, diagnostics: Diagnostics): ServiceSpec['mode'] {
  const { replicas, 'x-skein-schedule': schedule, 'x-skein-parallel': parallel, 'x-skein-deadline': deadlineMs } = deploy
  const { mode = schedule === undefined ? 'replicated' : 'replicated-job' } = deploy
  if (replicas !== undefined && mode.startsWith('global'))
    recordError(fieldAt(field, 'replicas'), `mode ${mode} runs one task on each node; remove one of the two keys`, diagnostics)
  if (parallel !== undefined && mode !== 'replicated-job')
    recordError(fieldAt(field, 'x-skein-parallel'), 'needs `mode: replicated-job`', diagnostics)
  for (const key of ['x-skein-schedule', 'x-skein-deadline', 'x-skein-skip-on-rollback'] as const)
    if (deploy[key] !== undefined && !mode.endsWith('-job'))
      recordError(fieldAt(field, key), 'needs `mode: replicated-job` or `mode: global-job`', diagnostics)
  if (mode === 'global') return mode
  if (mode === 'replicated') return replicas === undefined ? undefined : { replicas }
  if (replicas === 0) {
    reportNoEffect(fieldAt(field, 'mode'), 'a job needs a task, so this becomes a service without replicas', diagnostics)
    return { replicas }
  }
  // As in Swarm, `replicas` of a job is both the number of completions and the number that run at once.
  const job = mode === 'global-job' ? 'global' : omitUndefined({ completions: replicas, parallel: parallel ?? replicas })
  return { job, ...omitUndefined({ schedule, deadlineMs, skipOnRollback: deploy['x-skein-skip-on-rollback'] }) }
}

/** Compose also accepts the values of `restart` as a condition. */
function readComposeCondition(field: YamlField, diagnostics: Diagnostics): RestartPolicy['when'] {
  const text = field.source.kind === 'scalar' ? field.source.text : ''
  if (text === 'always' || text === 'unless-stopped') return 'any'
  return text === 'no' ? 'none' : readCondition(field, diagnostics)
}

function readPreference(field: YamlField, diagnostics: Diagnostics): string | undefined {
  return mapOf({ spread: readText })(field, diagnostics).spread
}

/** Nodes do not report the labels of their engines, so a node label of the same name takes their place. */
function readContainerPlacement(field: YamlField, diagnostics: Diagnostics): Placement {
  const placement = objectOf(placementKeys).read(field, diagnostics)
  const mapped = (text: string): string => {
    const replaced = text.replace(/^\s*engine\.labels\./, 'node.labels.')
    if (replaced !== text) warnAt(field, `\`${text}\` is read as \`${replaced}\`; give the nodes that label`, diagnostics)
    return replaced
  }
  return {
    ...placement,
    ...omitUndefined({ constraints: placement.constraints?.map(mapped), spread: placement.spread?.map(mapped) }),
  }
}

const isWord = ({ source }: YamlField, word: string): boolean => source.kind === 'scalar' && source.text === word

/**
 * @composeKeys services.deploy.update_config.x-skein-canary
 * - `replicas`, `percent`: These give the number of canary tasks or `all`, and their share of the requests.
 * - `promote`: The rollout continues after this duration. With `manual`, it waits until you promote it.
 * - `max_error_rate`: This fraction of the canaries' requests, from 0 to 1, may get a 5xx response.
 */
const readCanaryKeys = mapOf({
  replicas: (field, diagnostics) => (isWord(field, 'all') ? ('all' as const) : readCount(field, diagnostics)),
  percent: readPercent,
  promote: (field, diagnostics) => (isWord(field, 'manual') ? ('manual' as const) : readDuration(field, diagnostics)),
  max_error_rate: readRatio,
})

function readCanary(field: YamlField, diagnostics: Diagnostics): CanaryPolicy {
  const { max_error_rate: maxErrorRate, ...rest } = readCanaryKeys(field, diagnostics)
  return { ...rest, ...omitUndefined({ maxErrorRate }) }
}

function readPercent(field: YamlField, diagnostics: Diagnostics): number | undefined {
  const text = field.source.kind === 'scalar' ? field.source.text : ''
  const percent = /^\d{1,3}(?:\.\d{1,9})?%?$/.test(text) ? Number.parseFloat(text) : Number.NaN
  return percent <= 100 ? percent : reportUnexpected(field, 'a number from 0 to 100', diagnostics)
}

/** Files often share one anchor between `update_config` and `rollback_config`, so `rollback` is not an error. */
function readRollbackAction(field: YamlField, diagnostics: Diagnostics): 'pause' | 'continue' | undefined {
  const action = choiceOf('pause', 'continue', 'rollback')(field, diagnostics)
  return action === 'rollback' ? reportNoEffect(field, 'a rollback never rolls back; it pauses', diagnostics) : action
}

function readRatio(field: YamlField, diagnostics: Diagnostics): number | undefined {
  const ratio = field.source.kind === 'scalar' ? Number(field.source.text) : Number.NaN
  return ratio >= 0 && ratio <= 1 ? ratio : reportUnexpected(field, 'a number from 0 to 1', diagnostics)
}

/**
 * @composeKeys services.deploy.x-skein-schedule
 * - `cron`, `timezone`: These give the cron expression and its time zone.
 * - `overlap`: This says what happens when a run is due before the previous one has finished: `skip` or `replace`.
 * - `suspended`: With `true`, the schedule starts no run.
 */
const readScheduleKeys = mapOf({ cron: readText, timezone: readText, overlap: choiceOf('skip', 'replace'), suspended: readFlag })

function readSchedule(field: YamlField, diagnostics: Diagnostics) {
  const { cron, ...rest } = field.source.kind === 'scalar' ? { cron: field.source.text } : readScheduleKeys(field, diagnostics)
  return cron === undefined ? recordError(field, 'missing `cron`, as "0 3 * * *"', diagnostics) : { cron, ...rest }
}
