/**
 * Translates a service's mode and its placement, restart and update policies between Docker's spec and skein's. `show` and
 * `write` produce Docker's form; `apply` and `read` convert a client's value to skein's. Pure.
 */

import { dayMs } from '../../../base/clock.js'
import { readConstraints, readSpread } from '../../../model/spec/constraints.js'
import { constraintMeaning } from '../../../model/spec/new-spec.js'
import { jobRestart, resolveMode } from '../../../model/spec/resolve-mode.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { specFields } from '../../../model/spec/spec-fields.js'
import { defaultMonitorMs } from '../../../model/tasks/rollout.js'
import { hasRollouts, type UpdateOrder, type UpdatePolicy } from '../../../model/tasks/rollout-policy.js'
import { updateOrderOf } from '../../../model/tasks/update-order.js'
import { converted, dropUndefined, type FieldReporter, type Lens, type TypeAtPath, toMs, toNanos, withValue } from './field.js'
import type { DockerSpec, DockerTemplate, DockerUpdateConfig } from './shape.js'

/** With `autoscale`, the caller puts the present count into `mode`. */
export const mode: Lens<TypeAtPath<DockerSpec, 'Mode'>> = {
  show(spec) {
    const { replicas, isGlobal, job } = resolveMode(spec.mode)
    if (isGlobal) return job ? { GlobalJob: {} } : { Global: {} }
    return job
      ? { ReplicatedJob: { MaxConcurrent: job.parallel, TotalCompletions: replicas } }
      : { Replicated: { Replicas: replicas } }
  },
  apply(spec, sent = {}, { warn, reject }) {
    if (Object.keys(sent).length > 1) reject('must specify only one service mode')
    const timing = dropUndefined({
      schedule: spec.mode?.schedule,
      deadlineMs: spec.mode?.deadlineMs,
      skipOnRollback: spec.mode?.skipOnRollback,
    })
    if (sent.Global) return { ...spec, mode: 'global' }
    if (sent.GlobalJob) return { ...spec, mode: { job: 'global', ...timing } }
    if (sent.ReplicatedJob) {
      const { MaxConcurrent = 1, TotalCompletions: completions = MaxConcurrent } = sent.ReplicatedJob
      // For Swarm, zero means all at once.
      return { ...spec, mode: { job: { completions, parallel: MaxConcurrent || completions }, ...timing } }
    }
    const replicas = sent.Replicated?.Replicas ?? 1
    if (spec.autoscale === undefined) return { ...spec, mode: { replicas } }
    if (replicas !== spec.mode?.replicas)
      warn(
        `${spec.name} uses autoscaling, so Replicas is ignored; to set the count, run skein service autoscale ${spec.name} --off`,
      )
    return spec
  },
}

const restartDefaults = { when: 'any', delayMs: specFields.restart.fields.delayMs.default, attemptsMax: 0, windowMs: 0 } as const
const attemptsMost = 1_000

export const restartPolicy: Lens<TypeAtPath<DockerTemplate, 'RestartPolicy'>> = {
  show({ restart = {}, mode }) {
    const { when, delayMs, attemptsMax, windowMs } = { ...restartDefaults, ...restart }
    const MaxAttempts = mode?.job ? jobRestart(restart).attemptsMax : attemptsMax
    return dropUndefined({ Condition: when, Delay: toNanos(delayMs), MaxAttempts, Window: toNanos(windowMs) || undefined })
  },
  apply(spec, { Condition: when = 'any', Delay, MaxAttempts = 0, Window = 0 } = {}, reporter) {
    const delayMs = Delay === undefined ? restartDefaults.delayMs : toMs(Delay, reporter, 365 * dayMs)
    const windowMs = toMs(Window, reporter, 365 * dayMs)
    if (MaxAttempts > attemptsMost) reporter.warn(`MaxAttempts is lowered to ${attemptsMost}, the most that skein counts`)
    const attempts = Math.min(MaxAttempts, attemptsMost)
    // skein refuses a limit that can never be reached. Swarm accepts such a limit, and restarts for ever.
    const isOutOfReach = windowMs > 0 && windowMs <= attempts * delayMs
    if (isOutOfReach) reporter.warn(`${attempts} restarts and their delays never fit into Window, so restarts are not limited`)
    const attemptsMax = isOutOfReach ? 0 : attempts
    const policy = dropUndefined({
      when: when === 'any' ? undefined : when,
      delayMs: delayMs === restartDefaults.delayMs ? undefined : delayMs,
      // skein's jobs give up by default, and Swarm's do not.
      attemptsMax: attemptsMax === 0 && hasRollouts(spec) ? undefined : attemptsMax,
      windowMs: windowMs || undefined,
    })
    return withValue(spec, 'restart', policy)
  },
}

/** What Swarm does without an `UpdateConfig` or a `RollbackConfig`. */
export const swarmDefaultUpdateConfig = {
  Parallelism: 1,
  FailureAction: 'pause',
  Monitor: toNanos(5_000),
  MaxFailureRatio: 0,
  Order: 'stop-first',
} as const satisfies DockerUpdateConfig

/**
 * Every setting is stored explicitly, because skein's defaults differ from Swarm's. Existing canary and deadline settings are
 * kept.
 */
export function updateConfig(key: 'update' | 'rollback'): Lens<DockerUpdateConfig> {
  return {
    show(spec) {
      if (!hasRollouts(spec)) return undefined
      const policy: UpdatePolicy = spec[key] ?? {}
      return dropUndefined({
        Parallelism: policy.parallelism ?? 1,
        Delay: toNanos(policy.delayMs ?? 0) || undefined,
        FailureAction: policy.onFailure ?? specFields[key].fields.onFailure.default,
        // Swarm takes zero for its default, so one nanosecond stands for no time.
        Monitor: toNanos(policy.monitorMs ?? spec.update?.monitorMs ?? defaultMonitorMs) || 1,
        MaxFailureRatio: policy.maxFailureRatio ?? 0,
        Order: policy.order ?? orderOf(spec),
      })
    },
    apply(spec, sent, reporter) {
      if (!hasRollouts(spec)) {
        if (sent !== undefined) reporter.warn('ignored, because a job has no rollouts')
        return spec
      }
      const {
        Parallelism,
        Delay = 0,
        FailureAction,
        Monitor = swarmDefaultUpdateConfig.Monitor,
        MaxFailureRatio,
        Order,
      }: DockerUpdateConfig = sent ?? swarmDefaultUpdateConfig
      const isCircular = key === 'rollback' && FailureAction === 'rollback'
      if (isCircular) reporter.warn('a rollback never rolls back; it pauses')
      const policy = dropUndefined({
        ...spec[key],
        parallelism: Parallelism,
        delayMs: toMs(Delay, reporter) || undefined,
        onFailure: isCircular ? 'pause' : FailureAction,
        monitorMs: Monitor === 1 ? 0 : toMs(Monitor, reporter),
        maxFailureRatio: MaxFailureRatio || undefined,
        order: Order,
      })
      return withValue(spec, key, policy)
    },
  }
}

function orderOf(spec: ServiceSpec): UpdateOrder {
  if (spec.update?.order !== undefined) return spec.update.order
  const { name, task, ports, routes } = spec
  try {
    return updateOrderOf(spec, resolveServiceSpec({ name, task: { ...task, env: {} }, ports, routes }).resolved)
  } catch {
    return 'stop-first' // an earlier release has stored a spec that this release refuses
  }
}

/** Nodes do not report the labels of their engines, so a node label of the same name takes their place. */
function toNodeLabel(text: string, { warn }: FieldReporter): string {
  const replaced = text.replace(/^\s*engine\.labels\./i, 'node.labels.')
  if (replaced !== text) warn(`${text} is read as ${replaced}; give the nodes that label`)
  return replaced
}

export const constraints = converted('placement.constraints', {
  isSet: true,
  read(sent: readonly string[], reporter) {
    const texts = sent.map((text) => toNodeLabel(text, reporter))
    for (const [index, constraint] of readConstraints(texts).entries())
      if (typeof constraint === 'string') reporter.reject(`${sent[index]}: ${constraint}`)
    return texts
  },
  write: (texts) => texts,
  // See `withNodeNames`.
  meaningOf: (text) => constraintMeaning(String(text).replace(/^\s*node\.hostname\b/i, 'node.name')),
})

export const preferences = converted('placement.spread', {
  read: (sent: TypeAtPath<DockerTemplate, 'Placement.Preferences'>, reporter) =>
    sent.flatMap(({ Spread: { SpreadDescriptor = '' } = {} }) => {
      const key = toNodeLabel(SpreadDescriptor, reporter)
      if (readSpread([key]).length > 0) return key
      reporter.warn(`"${key}" is ignored, because it is not a node attribute`)
      return []
    }),
  write: (keys) => keys.map((SpreadDescriptor) => ({ Spread: { SpreadDescriptor } })),
})

export const genericResources = converted('task.resources.reserve.generic', {
  isSet: true,
  read(sent: TypeAtPath<DockerTemplate, 'Resources.Reservations.GenericResources'>, { warn }) {
    const counts = new Map<string, number>()
    for (const { DiscreteResourceSpec: counted, NamedResourceSpec: named } of sent) {
      const kind = (counted ?? named)?.Kind?.toLowerCase() ?? ''
      if (counted === undefined) warn(`the node chooses the ids, so the task gets any one ${kind} instead of ${named?.Value}`)
      const count = counted === undefined ? 1 : (counted.Value ?? 0)
      if (count !== 0) counts.set(kind, (counts.get(kind) ?? 0) + count)
    }
    return Object.fromEntries(counts)
  },
  write: (needs) =>
    Object.entries(needs).map(([Kind, need]) => ({ DiscreteResourceSpec: { Kind, Value: need === 'all' ? 1 : need } })),
})
