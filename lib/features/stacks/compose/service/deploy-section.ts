/** Reads `deploy:` of a service. */

import type { Placement, RestartPolicy, ServiceSpec } from '../../../../model/spec/service.js'
import type { CanaryPolicy } from '../../../../model/tasks/canary.js'
import { type Findings, recordError, report, warn } from '../diagnostics.js'
import { type Field, readCount, readCpus, readDuration, readFlag, readMemory, readText, readTexts, wrong } from '../fields.js'
import { choiceOf, defined, fieldAt, listOf, mapOf, oneOrListOf, type Reader, readInteger, readLabels } from '../readers.js'
import { readAutoscale } from './autoscale.js'
import { readDeviceRequests, readGenericResources } from './generic.js'

export type DeployValues = ReturnType<ReturnType<typeof deployReader>>

export function deployReader(driver: { readonly runsContainer: boolean }) {
  const amounts = { cpus: readCpus, memory: readMemory }
  const pids: Reader<number> = driver.runsContainer
    ? readInteger
    : (field, findings) => report(field, 'it applies to containers only', findings)
  return mapOf({
    mode: choiceOf('replicated', 'global', 'replicated-job', 'global-job'),
    replicas: readCount,
    labels: readLabels,
    endpoint_mode: readEndpointMode,
    restart_policy: (field, findings) =>
      readRestart(field, driver.runsContainer ? readComposeCondition : readCondition, findings),
    placement: (field, findings) => {
      const placement = readPlacement(field, findings)
      return driver.runsContainer ? withNodeLabels(placement, field, findings) : placement
    },
    resources: mapOf({
      limits: mapOf({ ...amounts, pids }),
      reservations: mapOf({ ...amounts, generic_resources: readGenericResources, devices: readDeviceRequests }),
    }),
    update_config: policyReader(choiceOf('rollback', 'pause', 'continue'), readCanary),
    rollback_config: policyReader<'pause' | 'continue', never>(readRollbackAction, (field, findings) =>
      report(field, 'a rollback has no canary', findings),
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
function readEndpointMode(field: Field, findings: Findings): 'dnsrr' | undefined {
  const mode = field.source.kind === 'scalar' ? field.source.text.toLowerCase() : undefined
  if (mode !== 'vip' && mode !== 'dnsrr') warn(field, 'ignored, because it is neither vip nor dnsrr', findings)
  return mode === 'dnsrr' ? mode : undefined
}

/** @param field The `deploy` section. */
export function modeOf(deploy: DeployValues, field: Field, findings: Findings): ServiceSpec['mode'] {
  const { replicas, 'x-skein-schedule': schedule, 'x-skein-parallel': parallel, 'x-skein-deadline': deadlineMs } = deploy
  const { mode = schedule === undefined ? 'replicated' : 'replicated-job' } = deploy
  if (replicas !== undefined && mode.startsWith('global'))
    recordError(fieldAt(field, 'replicas'), `mode ${mode} runs one task on each node; remove one of the two keys`, findings)
  if (parallel !== undefined && mode !== 'replicated-job')
    recordError(fieldAt(field, 'x-skein-parallel'), 'needs `mode: replicated-job`', findings)
  for (const key of ['x-skein-schedule', 'x-skein-deadline', 'x-skein-skip-on-rollback'] as const)
    if (deploy[key] !== undefined && !mode.endsWith('-job'))
      recordError(fieldAt(field, key), 'needs `mode: replicated-job` or `mode: global-job`', findings)
  if (mode === 'global') return mode
  if (mode === 'replicated') return replicas === undefined ? undefined : { replicas }
  if (replicas === 0) {
    report(fieldAt(field, 'mode'), 'a job needs a task, so this becomes a service without replicas', findings)
    return { replicas }
  }
  // As in Swarm, `replicas` of a job is both the number of completions and the number that run at once.
  const job = mode === 'global-job' ? 'global' : defined({ completions: replicas, parallel: parallel ?? replicas })
  return { job, ...defined({ schedule, deadlineMs, skipOnRollback: deploy['x-skein-skip-on-rollback'] }) }
}

const readCondition = choiceOf('any', 'on-failure', 'none')

/** Compose also accepts the values of `restart` as a condition. */
const readComposeCondition: typeof readCondition = (field, findings) => {
  const text = field.source.kind === 'scalar' ? field.source.text : ''
  if (text === 'always' || text === 'unless-stopped') return 'any'
  return text === 'no' ? 'none' : readCondition(field, findings)
}

function readRestart(field: Field, condition: typeof readCondition, findings: Findings): RestartPolicy {
  const declared = mapOf({
    condition,
    delay: readDuration,
    max_attempts: readCount,
    window: readDuration,
  })(field, findings)
  return defined({
    when: declared.condition,
    delayMs: declared.delay,
    attemptsMax: declared.max_attempts,
    windowMs: declared.window,
  })
}

function readPlacement(field: Field, findings: Findings): Placement {
  const declared = mapOf({
    constraints: readTexts,
    preferences: listOf((item) => mapOf({ spread: readText })(item, findings).spread, 'a list of `spread: node.labels.NAME`'),
    max_replicas_per_node: readCount,
    'x-skein-strategy': choiceOf('spread', 'binpack'),
    'x-skein-rebalance': readFlag,
    'x-skein-with': oneOrListOf(readText),
    'x-skein-apart-from': oneOrListOf(readText),
  })(field, findings)
  return defined({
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
function withNodeLabels(placement: Placement, field: Field, findings: Findings): Placement {
  const mapped = (text: string): string => {
    const replaced = text.replace(/^\s*engine\.labels\./, 'node.labels.')
    if (replaced !== text) warn(field, `\`${text}\` is read as \`${replaced}\`; give the nodes that label`, findings)
    return replaced
  }
  return { ...placement, ...defined({ constraints: placement.constraints?.map(mapped), spread: placement.spread?.map(mapped) }) }
}

function policyReader<Action extends string, Canary>(readAction: Reader<Action>, readOwnCanary: Reader<Canary>) {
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
  return (field: Field, findings: Findings) => {
    const declared = readKeys(field, findings)
    return defined({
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

const isWord = ({ source }: Field, word: string): boolean => source.kind === 'scalar' && source.text === word

const readCanaryKeys = mapOf({
  replicas: (field, findings) => (isWord(field, 'all') ? ('all' as const) : readCount(field, findings)),
  percent: readPercent,
  promote: (field, findings) => (isWord(field, 'manual') ? ('manual' as const) : readDuration(field, findings)),
  max_error_rate: readRatio,
})

function readCanary(field: Field, findings: Findings): CanaryPolicy {
  const { max_error_rate: maxErrorRate, ...rest } = readCanaryKeys(field, findings)
  return { ...rest, ...defined({ maxErrorRate }) }
}

function readPercent(field: Field, findings: Findings): number | undefined {
  const text = field.source.kind === 'scalar' ? field.source.text : ''
  const percent = /^\d{1,3}(?:\.\d{1,9})?%?$/.test(text) ? Number.parseFloat(text) : Number.NaN
  return percent <= 100 ? percent : wrong(field, 'a number from 0 to 100', findings)
}

/** Files often share one anchor between `update_config` and `rollback_config`, so `rollback` is not an error. */
function readRollbackAction(field: Field, findings: Findings): 'pause' | 'continue' | undefined {
  const action = choiceOf('pause', 'continue', 'rollback')(field, findings)
  return action === 'rollback' ? report(field, 'a rollback never rolls back; it pauses', findings) : action
}

function readRatio(field: Field, findings: Findings): number | undefined {
  const ratio = field.source.kind === 'scalar' ? Number(field.source.text) : Number.NaN
  return ratio >= 0 && ratio <= 1 ? ratio : wrong(field, 'a number from 0 to 1', findings)
}

const readScheduleKeys = mapOf({ cron: readText, timezone: readText, overlap: choiceOf('skip', 'replace'), suspended: readFlag })

function readSchedule(field: Field, findings: Findings) {
  const { cron, ...rest } = field.source.kind === 'scalar' ? { cron: field.source.text } : readScheduleKeys(field, findings)
  return cron === undefined ? recordError(field, 'missing `cron`, as "0 3 * * *"', findings) : { cron, ...rest }
}
