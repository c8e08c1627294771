/**
 * The flags of `skein service create` and `update` for health checks, rollouts, dependencies, snapshots and jobs.
 *
 * Each entry gives the flag, its path in the service spec and its help text. `fallback` is the default as the help shows it.
 * `none` lists the values that unset the setting in an update, which then removes the whole path in `removes`, if there is one.
 * `clears` lists the paths that setting it removes. With `isKeyed`, a new list item replaces one of the same name.
 */
import type { HealthCheck } from '../../../model/spec/health.js'
import { type Dependency, resolveDependency } from '../../../model/spec/order.js'
import { percent, ratio } from '../flags.js'
import { asCommand, asCount, asDuration, asOptionalText, asText, list, type SpecSetting, toggle, value } from './setting.js'

const healthPath = 'task.health'
const portIn = (text: string) => (text === '' ? {} : { port: /^\d+$/.test(text) ? Number(text) : text })
const dependency = (item: unknown) => resolveDependency(item as Dependency)

export const healthSettings: readonly SpecSetting[] = [
  ...checkSettings('health'),
  value('health-retries <n>', `${healthPath}.retries`, 'consecutive failed checks before a task is replaced', asCount),
  value(
    'health-start-period <duration>',
    `${healthPath}.startPeriodMs`,
    'startup period during which failed checks do not count',
    asDuration,
  ),
  value(
    'health-start-interval <duration>',
    `${healthPath}.startIntervalMs`,
    'time between checks until the first success',
    asDuration,
  ),
  toggle('health-report-only', `${healthPath}.reportOnly`, 'report unhealthy tasks without replacing them'),
  { ...toggle('no-healthcheck', `${healthPath}.disabled`, "disable health checks, including the image's"), clears: [healthPath] },
  ...checkSettings('ready'),
  value('ready-retries <n>', 'task.ready.retries', 'consecutive failed checks before a task stops receiving traffic', asCount),
]

export const rolloutSettings: readonly SpecSetting[] = [
  ...policySettings('update', ['rollback', 'pause', 'continue']),
  toggle('update-skip-port-check', 'update.skipPortCheck', 'accept a new version even if it does not listen on its routed port'),
  value('canary-replicas <n>', 'update.canary.replicas', 'number of canary tasks that run a new version first, or all', {
    parse: (text) => (text === 'all' ? text : asCount.parse(text)),
    show: String,
    none: ['', '0'],
    removes: 'update.canary',
  }),
  value('canary-percent <n>', 'update.canary.percent', 'percentage of requests sent to the canary; 0 for blue/green', {
    parse: percent,
    show: String,
    none: [''],
  }),
  value('canary-promote <when>', 'update.canary.promote', 'time before the canary is promoted automatically, or manual', {
    parse: (text) => (text === 'manual' ? text : asDuration.parse(text)),
    show: (when) => (when === 'manual' ? when : asDuration.show(when)),
    none: [''],
  }),
  value(
    'canary-max-error-rate <ratio>',
    'update.canary.maxErrorRate',
    'fraction of canary requests that may get a 5xx response',
    {
      parse: ratio,
      show: String,
      none: [''],
    },
  ),
  ...policySettings('rollback', ['pause', 'continue']),
  value('min-running <n>', 'availability.minRunning', 'minimum number of running tasks during updates and drains', {
    ...asCount,
    none: [''],
  }),
  value('member-of <group>', 'group', 'group of clustered software, whose members stop one at a time', { ...asText, none: [''] }),
  list('depends-on <service[:condition]>', 'dependsOn', 'start after this service, such as db or db:service_healthy', {
    parse: (text) => {
      const [service, condition] = text.split(':')
      return condition === undefined ? service : { service, condition }
    },
    nameOf: (item) => dependency(item).service,
    show: (item) => `${dependency(item).service}:${dependency(item).condition}`,
    isKeyed: true,
  }),
  value('pre-deploy <command>', 'preDeploy.command', 'command to run once before the first task of each version', {
    ...asCommand,
    none: [''],
  }),
  value('pre-deploy-timeout <duration>', 'preDeploy.timeoutMs', 'timeout for the pre-deploy command', {
    ...asDuration,
    none: ['0'],
  }),
  value(
    'backup-cron <cron>',
    'backup.cron',
    'cron schedule for snapshots of bound data on another node, such as "0 3 * * *"',
    asOptionalText,
  ),
  value('backup-timezone <zone>', 'backup.timezone', 'time zone of the snapshot schedule, such as Europe/Berlin', {
    ...asOptionalText,
    fallback: 'UTC',
  }),
  value('backup-keep <n>', 'backup.keep', 'number of snapshots to retain', { ...asCount, none: [''] }),
  value('backup-before <command>', 'backup.before', 'shell command to run in the task before each snapshot', {
    ...asCommand,
    parse: (text) => ['/bin/sh', '-c', text],
    none: [''],
  }),
  value('backup-timeout <duration>', 'backup.timeoutMs', 'timeout for the pre-snapshot command', { ...asDuration, none: ['0'] }),
]

export const jobSettings: readonly SpecSetting[] = [
  value('max-concurrent <n>', 'mode.job.parallel', 'maximum number of job tasks to run concurrently', asCount),
  value('schedule <cron>', 'mode.schedule.cron', 'cron schedule for a job, such as "0 3 * * *"', asOptionalText),
  value('schedule-timezone <zone>', 'mode.schedule.timezone', 'time zone of the job schedule, such as Europe/Berlin', {
    ...asOptionalText,
    fallback: 'UTC',
  }),
  value(
    'schedule-overlap <action>',
    'mode.schedule.overlap',
    'what to do if the previous run is still in progress: skip or replace',
    {
      ...asOptionalText,
      fallback: 'skip',
    },
  ),
  toggle('schedule-suspended', 'mode.schedule.suspended', 'suspend scheduled runs'),
  toggle('job-skip-on-rollback', 'mode.skipOnRollback', 'do not run a finished job again in a stack rollback (the default)'),
  value('job-deadline <duration>', 'mode.deadlineMs', 'maximum duration of a job run before it is stopped and fails', {
    ...asDuration,
    none: ['0', '0s'],
  }),
]

function checkSettings(check: 'health' | 'ready'): readonly SpecSetting[] {
  const path = `task.${check}`
  // A check is of one kind, so choosing a kind removes the others.
  const clears = ['command', 'http', 'tcp', 'disabled'].map((kind) => `${path}.${kind}`)
  const kind = { clears, ...(check === 'ready' && { none: [''], removes: path }) }
  return [
    value(
      `${check}-cmd <command>`,
      `${path}.command`,
      `a shell command that succeeds while the task is ${check === 'ready' ? check : 'healthy'}`,
      {
        ...asCommand,
        parse: (text) => ['/bin/sh', '-c', text],
        none: [''],
        ...kind,
      },
    ),
    value(`${check}-http <path>`, `${path}.http`, `HTTP path to check, such as /${check} on the first port, or 8080/${check}`, {
      parse: (text) => ({ path: text.replace(/^[^/]*/, '') || '/', ...portIn(text.replace(/\/.*/, '')) }),
      show: probeText,
      ...kind,
    }),
    value(`${check}-tcp <port>`, `${path}.tcp`, 'port number or name that must accept TCP connections', {
      parse: portIn,
      show: probeText,
      ...kind,
    }),
    value(`${check}-interval <duration>`, `${path}.intervalMs`, 'time between checks', asDuration),
    value(`${check}-timeout <duration>`, `${path}.timeoutMs`, 'timeout for each check', asDuration),
  ]
}

function policySettings(kind: 'update' | 'rollback', actions: readonly string[]): readonly SpecSetting[] {
  return [
    value(`${kind}-parallelism <n>`, `${kind}.parallelism`, 'maximum number of tasks replaced at once, 0 for all', {
      ...asCount,
      none: [''],
    }),
    value(`${kind}-delay <duration>`, `${kind}.delayMs`, 'delay between batches', asDuration),
    value(`${kind}-order <order>`, `${kind}.order`, 'whether a new task starts before the old one stops', {
      ...asText,
      choices: ['start-first', 'stop-first'],
    }),
    value(`${kind}-failure-action <action>`, `${kind}.onFailure`, `action to take if the ${kind} fails`, {
      ...asText,
      choices: actions,
    }),
    value(`${kind}-monitor <duration>`, `${kind}.monitorMs`, 'how long to monitor each new task for failure', asDuration),
    value(`${kind}-max-failure-ratio <ratio>`, `${kind}.maxFailureRatio`, 'fraction of tasks that may fail', {
      parse: ratio,
      show: String,
    }),
    value(
      `${kind}-progress-deadline <duration>`,
      `${kind}.progressDeadlineMs`,
      'time allowed for a new task to become healthy and listen',
      asDuration,
    ),
  ]
}

function probeText(probe: unknown): string {
  const { port = '', path = '' } = probe as Partial<NonNullable<HealthCheck['http']>>
  return `${port}${path}` || 'the first port'
}
