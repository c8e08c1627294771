/**
 * Derives cluster events by comparing a service's record before and after a change: updates, scaling, rollouts, rebalances and
 * job runs. Every manager derives the same events when it applies a command. Pure.
 */

import { supports } from '../../../../model/capabilities.js'
import { declaredReplicas, type Service, type ServiceSpec } from '../../../../model/spec/service.js'
import { tasksText } from '../../../../model/tasks/rebalance.js'
import { abandonedVersionOf } from '../../../../model/tasks/rollout.js'
import { shortageText } from '../../../../model/tasks/shortage.js'
import { changedKeys } from '../../changed-keys.js'
import type { EmitEvent } from '../../resource.js'

export function emitServiceEvents(was: Service | undefined, now: Service | undefined, emit: EmitEvent, level: number): void {
  if (was === undefined || now === undefined) {
    if (now !== undefined) emit('service', 'created', now.spec.name)
    // A `shortage` is the node capacity that pending tasks lack. Removing the service resolves it.
    if (was?.shortage !== undefined) emit('service', 'has-nodes', was.spec.name)
    if (was !== undefined) emit('service', 'removed', was.spec.name)
    return
  }
  const { name } = now.spec
  const fields = was.spec === now.spec ? [] : changedFields(was.spec, now.spec)
  const [from, to] = [replicasOf(was), replicasOf(now)]
  const isScaled = from !== undefined && to !== undefined && from !== to
  const others = isScaled || now.autoscaled ? fields.filter((field) => field !== 'mode') : fields
  if (isScaled && now.autoscaled) emit('service', 'autoscaled', name, `${from} to ${to}: ${now.autoscaled.reason}`)
  else if (isScaled) emit('service', 'scaled', name, `${from} to ${to}`)
  const { obstacle } = now.autoscaled ?? {}
  if (obstacle !== undefined && obstacle.text !== was.autoscaled?.obstacle?.text) emit('service', 'limited', name, obstacle.text)
  const isScheduledRun = now.runs !== was.runs && now.specVersion !== was.specVersion
  if (others.length > 0) emit('service', 'updated', name, others.join(', '))
  else if (now.specVersion !== was.specVersion && now.restartedVersion === now.specVersion && !isScheduledRun)
    emit('service', 'restarted', name)
  if (!was.stopped !== !now.stopped) emit('service', now.stopped ? 'stopped' : 'started', name)
  emitJobRunEvents(was, now, emit)
  emitPlacementEvents(was, now, emit)
  emitRolloutEvents(was, now, emit, level)
}

function emitRolloutEvents(
  was: Service,
  { spec: { name }, specVersion, rollout }: Service,
  emit: EmitEvent,
  level: number,
): void {
  if (rollout === undefined) return
  const { phase, reason, rollback, canary } = rollout
  // A retry raises the version within a rollout. Tasks and the history have that later number.
  const [current, abandoned] = supports(level, 'retryNumbers')
    ? [specVersion, abandonedVersionOf(rollout)]
    : [rollout.specVersion, rollback?.from]
  if (phase !== was.rollout?.phase || rollout.specVersion !== was.rollout.specVersion) {
    const versions = rollback === undefined ? `version ${current}` : `version ${abandoned} back to ${rollback.to}`
    const explanation = phase === 'paused' ? reason : rollback?.failure
    emit('rollout', phase, name, explanation ? `${versions}: ${explanation}` : versions)
  }
  if (canary === undefined || canary.stage === was.rollout?.canary?.stage) return
  if (canary.stage === 'watching')
    emit('rollout', 'canary', name, `version ${current}: ${canary.reason ?? 'the canaries are ready'}`)
  if (canary.stage === 'promoted') emit('rollout', 'promoted', name, `version ${current}: ${canary.reason}`)
}

function replicasOf({ autoscaled, spec }: Service): number | undefined {
  return autoscaled?.replicas ?? declaredReplicas(spec)
}

function emitPlacementEvents(was: Service, { spec: { name }, rebalance, shortage }: Service, emit: EmitEvent): void {
  if (shortage !== was.shortage) {
    if (shortage === undefined) emit('service', 'has-nodes', name)
    else emit('service', 'lacks-nodes', name, shortageText(shortage), { shortage })
  }
  if (rebalance === undefined || rebalance.state === was.rebalance?.state) return
  const moved = `${tasksText(rebalance.moved)} moved`
  if (rebalance.state === 'moving') emit('service', 'rebalancing', name)
  else if (rebalance.state === 'done') emit('service', 'rebalanced', name, moved)
  else emit('service', 'rebalance-stopped', name, `${moved}; ${rebalance.reason}`)
}

function emitJobRunEvents(was: Service, { spec: { name }, runs = [], skipped }: Service, emit: EmitEvent): void {
  const time = (ms: number): string => new Date(ms).toISOString()
  // Comparing by identity is enough, because applying a command keeps the objects that it does not change.
  const changed = runs.filter((run) => !was.runs?.includes(run))
  for (const { state, why } of changed) if (state !== 'running') emit('job', state === 'timed-out' ? 'failed' : state, name, why)
  if (skipped !== undefined && skipped !== was.skipped) {
    const { fromMs, toMs, why } = skipped
    emit('job', 'skipped', name, `${time(fromMs)}${toMs > fromMs ? ` to ${time(toMs)}` : ''}: ${why}`)
  }
  for (const { state, scheduledForMs } of changed)
    if (state === 'running') emit('job', 'started', name, scheduledForMs === undefined ? '' : `for ${time(scheduledForMs)}`)
}

function changedFields({ task: oldTask, ...was }: ServiceSpec, { task, ...now }: ServiceSpec): readonly string[] {
  return [...changedKeys(oldTask, task).map((key) => `task.${key}`), ...changedKeys(was, now).filter((key) => key !== 'note')]
}
