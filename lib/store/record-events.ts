/**
 * Derives events from a command that was applied, so that a change and its event are stored together. All replicas must derive
 * the same events: a change to these rules or words needs a new level. Pure.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Cluster } from '../model/cluster.js'
import type { StoreCommand } from '../model/command.js'
import { clipped, type EventFacts, type EventKind } from '../model/event.js'
import { levelOf } from '../model/level.js'
import { type Node, stoppedNodeMessage } from '../model/node.js'
import type { Rollout } from '../model/rollout.js'
import type { Service, ServiceSpec } from '../model/service.js'
import { givenReplicas } from '../model/service.js'
import type { Draft } from './draft.js'
import type { Row } from './rows.js'

type Note = (kind: EventKind, action: string, name: string, detail?: string) => void

export function recordEvents(draft: Draft, command: StoreCommand): void {
  const { tables } = draft
  if (levelOf(tables.cluster) < 3) return
  for (const op of command.ops) if (op.op === 'events.add') for (const facts of op.events) add(draft, command, facts)
  for (const was of draft.previous) {
    if (was.kind === 'kv' || was.kind === 'task' || was.kind === 'slot' || was.kind === 'slots') continue
    describe(draft, was, (kind, action, name, detail = '') => add(draft, command, { kind, action, name, detail }))
  }
}

function add({ tables }: Draft, { who = '', atMs }: StoreCommand, { kind, action, name, detail, lines }: EventFacts): void {
  const [id, by] = [tables.events.newest + 1, tables.node(who)?.name ?? who]
  // The command can no longer be refused, so the write needs no undo.
  tables.write({
    kind: 'event',
    key: String(id),
    record: { id, atMs, by, kind, action, name, detail: clipped(detail), ...(lines && { lines }) },
  })
}

function describe({ tables }: Draft, was: Row, note: Note): void {
  if (was.kind === 'service') describeService(was.record, tables.service(was.key), note)
  else if (was.kind === 'node') describeNode(was.record, tables.node(was.key), note)
  else if (was.kind === 'cluster') describeCluster(was.record, tables.cluster as Cluster, note)
  else if (was.kind === 'secret' || was.kind === 'config' || was.kind === 'network') {
    const now = tables[was.kind](was.key)
    if (now !== undefined) note(was.kind, was.record === undefined ? 'created' : 'updated', now.name)
    else if (was.record !== undefined) note(was.kind, 'removed', was.record.name)
  }
}

function describeService(was: Service | undefined, now: Service | undefined, note: Note): void {
  if (was === undefined || now === undefined) {
    if (now !== undefined) note('service', 'created', now.spec.name)
    if (was !== undefined) note('service', 'removed', was.spec.name)
    return
  }
  const { name } = now.spec
  const fields = was.spec === now.spec ? [] : changedFields(was.spec, now.spec)
  const [from, to] = [givenReplicas(was.spec), givenReplicas(now.spec)]
  const isScaled = from !== undefined && to !== undefined && from !== to
  const others = isScaled ? fields.filter((field) => field !== 'mode') : fields
  if (isScaled) note('service', 'scaled', name, `${from} to ${to}`)
  const isScheduledRun = now.runs !== was.runs && now.specVersion !== was.specVersion
  if (others.length > 0) note('service', 'updated', name, others.join(', '))
  else if (now.specVersion !== was.specVersion && now.restartedVersion === now.specVersion && !isScheduledRun)
    note('service', 'restarted', name)
  describeRuns(was, now, note)
  const { rollout } = now
  if (rollout !== undefined && (rollout.phase !== was.rollout?.phase || rollout.specVersion !== was.rollout.specVersion))
    note('rollout', rollout.phase, name, rolloutDetail(rollout))
}

function describeRuns(was: Service, { spec: { name }, runs = [], skipped }: Service, note: Note): void {
  const time = (ms: number): string => new Date(ms).toISOString()
  // Apply keeps the objects that it does not change.
  const changed = runs.filter((run) => !was.runs?.includes(run))
  for (const { state, why } of changed) if (state !== 'running') note('job', state === 'timed-out' ? 'failed' : state, name, why)
  if (skipped !== undefined && skipped !== was.skipped) {
    const { fromMs, toMs, why } = skipped
    note('job', 'skipped', name, `${time(fromMs)}${toMs > fromMs ? ` to ${time(toMs)}` : ''}: ${why}`)
  }
  for (const { state, scheduledForMs } of changed)
    if (state === 'running') note('job', 'started', name, scheduledForMs === undefined ? '' : `for ${time(scheduledForMs)}`)
}

function rolloutDetail({ specVersion, phase, reason, rollback }: Rollout): string {
  const versions = rollback === undefined ? `version ${specVersion}` : `version ${rollback.from} back to ${rollback.to}`
  const why = phase === 'paused' ? reason : rollback?.failure
  return why ? `${versions}: ${why}` : versions
}

function changedFields({ task: oldTask, ...was }: ServiceSpec, { task, ...now }: ServiceSpec): readonly string[] {
  return [...changedKeys(oldTask, task).map((key) => `task.${key}`), ...changedKeys(was, now)]
}

function changedKeys<T extends object>(was: T, now: T): readonly string[] {
  const keys = Object.keys({ ...was, ...now }) as (keyof T & string)[]
  return keys.filter((key) => !isDeepStrictEqual(was[key], now[key])).sort()
}

function describeNode(was: Node | undefined, now: Node | undefined, note: Note): void {
  if (was === undefined || now === undefined) {
    if (now !== undefined) note('node', 'joined', now.name, now.role)
    if (was !== undefined) note('node', 'removed', was.name)
    return
  }
  const { name, state, message, role, becoming, availability } = now
  if (state === 'down' && was.state !== 'down') note('node', message === stoppedNodeMessage ? 'left' : 'lost', name, message)
  if (state !== 'down' && was.state === 'down') note('node', 'found', name)
  if (becoming !== undefined && becoming !== was.becoming) note('node', 'updated', name, `becoming ${becoming}`)
  if (role !== was.role) note('node', role === 'manager' ? 'promoted' : 'demoted', name)
  if (availability !== was.availability) note('node', 'updated', name, `availability ${availability}`)
  const labels = changedKeys(was.labels, now.labels)
  if (labels.length > 0) note('node', 'updated', name, `labels ${labels.join(', ')}`)
}

function describeCluster(was: Cluster | undefined, now: Cluster, note: Note): void {
  if (was === undefined) note('cluster', 'created', now.id)
  else if (levelOf(was) !== levelOf(now)) note('cluster', 'updated', now.id, `level ${levelOf(now)}`)
  else if (now.access.revoked[0] !== was.access.revoked[0]) note('cluster', 'rotated', now.id, 'join token')
}
