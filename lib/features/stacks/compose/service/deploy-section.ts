/**
 * Reads `deploy:` of a Compose service, including skein's `x-skein-` keys. Errors and warnings are recorded in `diagnostics`. A
 * service runs as a container (`runsContainer`) or as a plain process, and a few keys differ between the two.
 */

import type { Placement, RestartPolicy, ServiceSpec } from '../../../../model/spec/service.js'
import type { CanaryPolicy } from '../../../../model/tasks/canary.js'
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
import {
  choiceOf,
  type FieldReader,
  fieldAt,
  listOf,
  mapOf,
  omitUndefined,
  oneOrListOf,
  readInteger,
  readLabels,
} from '../readers.js'
import { readAutoscale } from './autoscale.js'
import { readDeviceRequests, readGenericResources } from './generic.js'

export type DeployValues = ReturnType<ReturnType<typeof deployReader>>

export function deployReader(driver: { readonly runsContainer: boolean }) {
  const amounts = { cpus: readCpus, memory: readMemory }
  const pids: FieldReader<number> = driver.runsContainer
    ? readInteger
    : (field, diagnostics) => reportNoEffect(field, 'it applies to containers only', diagnostics)
  return mapOf({
    mode: choiceOf('replicated', 'global', 'replicated-job', 'global-job'),
    replicas: readCount,
    labels: readLabels,
    endpoint_mode: readEndpointMode,
    restart_policy: (field, diagnostics) =>
      readRestart(field, driver.runsContainer ? readComposeCondition : readCondition, diagnostics),
    placement: (field, diagnostics) => {
      const placement = readPlacement(field, diagnostics)
      return driver.runsContainer ? withNodeLabels(placement, field, diagnostics) : placement
    },
    resources: mapOf({
      limits: mapOf({ ...amounts, pids }),
      reservations: mapOf({ ...amounts, generic_resources: readGenericResources, devices: readDeviceRequests }),
    }),
    update_config: policyReader(choiceOf('rollback', 'pause', 'continue'), readCanary),
    rollback_config: policyReader<'pause' | 'continue', never>(readRollbackAction, (field, diagnostics) =>
      reportNoEffect(field, 'a rollback has no canary', diagnostics),
    ),
    'x-skein-autoscale': readAutoscale,
    'x-skein-deadline': readDuration,
    'x-skein-min-running': readCount,
    'x-skein-parallel': readCount,
    'x-skein-priority': readInteger,
    'x-skein-schedule': readSchedule,
    'x-skein-skip-on-rollback': readFlag,
  })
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

const readCondition = choiceOf('any', 'on-failure', 'none')

/** Compose also accepts the values of `restart` as a condition. */
const readComposeCondition: typeof readCondition = (field, diagnostics) => {
  const text = field.source.kind === 'scalar' ? field.source.text : ''
  if (text === 'always' || text === 'unless-stopped') return 'any'
  return text === 'no' ? 'none' : readCondition(field, diagnostics)
}

function readRestart(field: YamlField, condition: typeof readCondition, diagnostics: Diagnostics): RestartPolicy {
  const declared = mapOf({
    condition,
    delay: readDuration,
    max_attempts: readCount,
    window: readDuration,
  })(field, diagnostics)
  return omitUndefined({
    when: declared.condition,
    delayMs: declared.delay,
    attemptsMax: declared.max_attempts,
    windowMs: declared.window,
  })
}

function readPlacement(field: YamlField, diagnostics: Diagnostics): Placement {
  const declared = mapOf({
    constraints: readTexts,
    preferences: listOf((item) => mapOf({ spread: readText })(item, diagnostics).spread, 'a list of `spread: node.labels.NAME`'),
    max_replicas_per_node: readCount,
    'x-skein-strategy': choiceOf('spread', 'binpack'),
    'x-skein-rebalance': readFlag,
    'x-skein-with': oneOrListOf(readText),
    'x-skein-apart-from': oneOrListOf(readText),
  })(field, diagnostics)
  return omitUndefined({
    constraints: declared.constraints,
    spread: declared.preferences,
    maxPerNode: declared.max_replicas_per_node,
    strategy: declared['x-skein-strategy'],
    rebalance: declared['x-skein-rebalance'] || undefined,
    with: declared['x-skein-with'],
    apartFrom: declared['x-skein-apart-from'],
  })
}

/** Nodes do not report the labels of their engines, so a node label of the same name takes their place. */
function withNodeLabels(placement: Placement, field: YamlField, diagnostics: Diagnostics): Placement {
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

function policyReader<Action extends string, Canary>(readAction: FieldReader<Action>, readOwnCanary: FieldReader<Canary>) {
  const readKeys = mapOf({
    parallelism: readCount,
    delay: readDuration,
    order: choiceOf('start-first', 'stop-first'),
    failure_action: readAction,
    monitor: readDuration,
    max_failure_ratio: readRatio,
    'x-skein-progress-deadline': readDuration,
    'x-skein-skip-port-check': readFlag,
    'x-skein-canary': readOwnCanary,
  })
  return (field: YamlField, diagnostics: Diagnostics) => {
    const declared = readKeys(field, diagnostics)
    return omitUndefined({
      parallelism: declared.parallelism,
      delayMs: declared.delay,
      order: declared.order,
      onFailure: declared.failure_action,
      monitorMs: declared.monitor,
      maxFailureRatio: declared.max_failure_ratio,
      progressDeadlineMs: declared['x-skein-progress-deadline'],
      skipPortCheck: declared['x-skein-skip-port-check'],
      canary: declared['x-skein-canary'],
    })
  }
}

const isWord = ({ source }: YamlField, word: string): boolean => source.kind === 'scalar' && source.text === word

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

const readScheduleKeys = mapOf({ cron: readText, timezone: readText, overlap: choiceOf('skip', 'replace'), suspended: readFlag })

function readSchedule(field: YamlField, diagnostics: Diagnostics) {
  const { cron, ...rest } = field.source.kind === 'scalar' ? { cron: field.source.text } : readScheduleKeys(field, diagnostics)
  return cron === undefined ? recordError(field, 'missing `cron`, as "0 3 * * *"', diagnostics) : { cron, ...rest }
}
