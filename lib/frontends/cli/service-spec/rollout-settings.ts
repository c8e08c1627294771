/** The flags for health checks, rollouts, jobs and the order between services. */
import type { HealthCheck } from '../../../model/spec/health.js'
import { type Dependency, resolveDependency } from '../../../model/spec/order.js'
import { percent, ratio } from '../flags.js'
import { asCommand, asCount, asDuration, asOptionalText, asText, list, type Setting, toggle, value } from './setting.js'

const at = 'task.health'
const portIn = (text: string) => (text === '' ? {} : { port: /^\d+$/.test(text) ? Number(text) : text })
const dependency = (item: unknown) => resolveDependency(item as Dependency)

export const healthSettings: readonly Setting[] = [
  ...checkSettings('health'),
  value('health-retries <n>', `${at}.retries`, 'failed probes in a row that replace a task', asCount),
  value(
    'health-start-period <duration>',
    `${at}.startPeriodMs`,
    'failed probes do not count this long after the start',
    asDuration,
  ),
  value('health-start-interval <duration>', `${at}.startIntervalMs`, 'between probes until the first success', asDuration),
  toggle('health-report-only', `${at}.reportOnly`, 'report an unhealthy task, and keep it running'),
  { ...toggle('no-healthcheck', `${at}.disabled`, "run no check, not even the image's"), clears: [at] },
  ...checkSettings('ready'),
  value('ready-retries <n>', 'task.ready.retries', 'failed probes in a row that take a task out of the traffic', asCount),
]

export const rolloutSettings: readonly Setting[] = [
  ...policySettings('update', ['rollback', 'pause', 'continue']),
  toggle('update-skip-port-check', 'update.skipPortCheck', 'accept a version whose routed port does not listen'),
  value('canary-replicas <n>', 'update.canary.replicas', 'tasks that try a new version first, or all', {
    parse: (text) => (text === 'all' ? text : asCount.parse(text)),
    show: String,
    none: ['', '0'],
    removes: 'update.canary',
  }),
  value('canary-percent <n>', 'update.canary.percent', 'their share of the requests; 0 for blue/green', {
    parse: percent,
    show: String,
    none: [''],
  }),
  value('canary-promote <when>', 'update.canary.promote', 'manual, or how long they serve before the update goes on', {
    parse: (text) => (text === 'manual' ? text : asDuration.parse(text)),
    show: (when) => (when === 'manual' ? when : asDuration.show(when)),
    none: [''],
  }),
  value('canary-max-error-rate <ratio>', 'update.canary.maxErrorRate', 'share of their requests that may get a 5xx answer', {
    parse: ratio,
    show: String,
    none: [''],
  }),
  ...policySettings('rollback', ['pause', 'continue']),
  value('min-running <n>', 'availability.minRunning', 'tasks that keep running during updates and drains', {
    ...asCount,
    none: [''],
  }),
  list('depends-on <service[:condition]>', 'dependsOn', 'start after it, as db or db:service_healthy', {
    parse: (text) => {
      const [service, condition] = text.split(':')
      return condition === undefined ? service : { service, condition }
    },
    nameOf: (item) => dependency(item).service,
    show: (item) => `${dependency(item).service}:${dependency(item).condition}`,
    isKeyed: true,
  }),
  value('pre-deploy <command>', 'preDeploy.command', 'runs once before the first task of each version', {
    ...asCommand,
    none: [''],
  }),
  value('pre-deploy-timeout <duration>', 'preDeploy.timeoutMs', 'how long that command may run', { ...asDuration, none: ['0'] }),
  value(
    'backup-cron <cron>',
    'backup.cron',
    'copy the bound data to another node at these times, as "0 3 * * *"',
    asOptionalText,
  ),
  value('backup-timezone <zone>', 'backup.timezone', 'as Europe/Berlin', { ...asOptionalText, fallback: 'UTC' }),
  value('backup-keep <n>', 'backup.keep', 'copies to keep', { ...asCount, none: [''] }),
  value('backup-before <command>', 'backup.before', 'a shell command that runs in the task before each copy', {
    ...asCommand,
    parse: (text) => ['/bin/sh', '-c', text],
    none: [''],
  }),
  value('backup-timeout <duration>', 'backup.timeoutMs', 'how long that command may run', { ...asDuration, none: ['0'] }),
]

export const jobSettings: readonly Setting[] = [
  value('max-concurrent <n>', 'mode.job.parallel', 'tasks of a job that run at once', asCount),
  value('schedule <cron>', 'mode.schedule.cron', 'run a job at these times, as "0 3 * * *"', asOptionalText),
  value('schedule-timezone <zone>', 'mode.schedule.timezone', 'as Europe/Berlin', { ...asOptionalText, fallback: 'UTC' }),
  value('schedule-overlap <action>', 'mode.schedule.overlap', 'skip or replace, when the last run has not ended', {
    ...asOptionalText,
    fallback: 'skip',
  }),
  toggle('schedule-suspended', 'mode.schedule.suspended', 'start no scheduled run'),
  toggle('job-skip-on-rollback', 'mode.skipOnRollback', 'do not run the job again in a stack rollback'),
  value('job-deadline <duration>', 'mode.deadlineMs', 'stop and fail a run of a job that takes longer', {
    ...asDuration,
    none: ['0', '0s'],
  }),
]

function checkSettings(check: 'health' | 'ready'): readonly Setting[] {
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
    value(`${check}-http <path>`, `${path}.http`, `as /${check} on the first port, or 8080/${check}`, {
      parse: (text) => ({ path: text.replace(/^[^/]*/, '') || '/', ...portIn(text.replace(/\/.*/, '')) }),
      show: probeText,
      ...kind,
    }),
    value(`${check}-tcp <port>`, `${path}.tcp`, 'a port, by number or name, that must accept connections', {
      parse: portIn,
      show: probeText,
      ...kind,
    }),
    value(`${check}-interval <duration>`, `${path}.intervalMs`, 'between probes', asDuration),
    value(`${check}-timeout <duration>`, `${path}.timeoutMs`, 'for one probe', asDuration),
  ]
}

function policySettings(kind: 'update' | 'rollback', actions: readonly string[]): readonly Setting[] {
  return [
    value(`${kind}-parallelism <n>`, `${kind}.parallelism`, 'tasks replaced at once, 0 for all', { ...asCount, none: [''] }),
    value(`${kind}-delay <duration>`, `${kind}.delayMs`, 'between two steps', asDuration),
    value(`${kind}-order <order>`, `${kind}.order`, 'whether a new task starts before the old one stops', {
      ...asText,
      choices: ['start-first', 'stop-first'],
    }),
    value(`${kind}-failure-action <action>`, `${kind}.onFailure`, `when the ${kind} fails`, { ...asText, choices: actions }),
    value(`${kind}-monitor <duration>`, `${kind}.monitorMs`, 'how long each new task is watched', asDuration),
    value(`${kind}-max-failure-ratio <ratio>`, `${kind}.maxFailureRatio`, 'share of the tasks that may fail', {
      parse: ratio,
      show: String,
    }),
    value(
      `${kind}-progress-deadline <duration>`,
      `${kind}.progressDeadlineMs`,
      'for a new task to get healthy and listen',
      asDuration,
    ),
  ]
}

function probeText(probe: unknown): string {
  const { port = '', path = '' } = probe as Partial<NonNullable<HealthCheck['http']>>
  return `${port}${path}` || 'the first port'
}
