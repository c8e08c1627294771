/**
 * The operator commands and faults ("disturbances") that the orchestrator's model checker tries in each state. A name is an
 * action and at most one argument, such as `lose n1`. A deploy's argument is how the new version behaves: `good`, `hangs` or
 * `crashes`. A version's "program" is its command, such as `good2`.
 *
 * `s` is the simulated cluster. `apply` writes to its store, `observe` reports a task's state, and `mark` sets a node's state.
 * `recordFact` and `set` change `s.environment`, the facts outside the store, such as since when a host has been lost.
 */
import {
  countOp,
  drainOps,
  promotionOps,
  redeployOps,
  rejectDrainOverBudget,
  requestedRollback,
  startOps,
  wakeOps,
} from '../../../lib/control/orchestrator/index.js'
import { isServing } from '../../../lib/control/orchestrator/task-predicates.js'
import { levelOf, ownSoftware } from '../../../lib/model/level.js'
import type { Node } from '../../../lib/model/nodes/node.js'
import { openCanaryOf } from '../../../lib/model/tasks/canary.js'
import { isMeantToRun, type Task, taskId } from '../../../lib/model/tasks/task.js'
import { downSlots } from './outages.js'
import { migrationId, type State, webId } from './state.js'
import { engineLost, hasStarted, ms, nextReport, peerRestarted, report } from './workers.js'

/** The effect of each action on the state. A node argument arrives as the node's id. */
export const disturbances = {
  deploy(s, kind) {
    s.set({ downAtDeploy: downSlots(s) })
    const command = [`${kind}${s.service.specVersion + 1}`]
    // A host that is lost, but not yet marked as down, may get a task of the new version.
    const unnoticed = [...s.tables.nodes()].filter(({ id, state }) => s.environment.lost[id] !== undefined && state !== 'down')
    s.set({ blamed: [...s.environment.blamed, ...unnoticed.flatMap(() => command)] })
    for (const { id, spec: was } of [...s.tables.services()]) {
      const spec = { ...was, task: { ...was.task, command } }
      s.apply({ op: 'service.update', id, spec }, ...redeployOps(s.tables, id, spec))
    }
  },
  scale(s, count) {
    const { service } = s
    const spec = { ...service.spec, mode: { replicas: Number(count) } }
    s.apply(service.autoscaled ? countOp(service, Number(count), 'load') : { op: 'service.update', id: webId, spec })
  },
  rollback: (s) => s.apply(requestedRollback(s.tables, s.service, undefined)),
  pause: (s) => s.apply({ op: 'rollout.steer', id: webId, action: 'pause' }),
  promote: (s) => s.apply(...promotionOps(s.service)),
  /** Stops every service, which cancels an unfinished migration job. */
  stop(s) {
    const job = s.tables.service(migrationId)
    const program = job && s.programOf({ ...job, service: migrationId })
    if (program !== undefined && s.environment.migrations[program] === undefined) s.recordFact('migrations', program, 'cancelled')
    for (const { id } of [...s.tables.services()]) s.apply({ op: 'service.stop', id, by: 'test' })
  },
  start: (s) => s.apply(...startOps(s.tables, [s.service])),
  /** The autoscaler scales the idle service to zero. `wake` reverses that. */
  sleep: (s) => s.apply(countOp(s.service, 0, 'idle')),
  wake: (s) => s.apply(...wakeOps(s.service, undefined)),
  upgrade: (s) => s.apply({ op: 'cluster.level', level: ownSoftware.level }),
  elect: (s) => s.set({ electedAtMs: s.nowMs }),
  drain(s, id) {
    const node = s.tables.node(id) as Node
    rejectDrainOverBudget(s.tables, node)
    s.apply({ op: 'node.update', id, availability: 'drain' }, ...drainOps(node, undefined, undefined))
  },
  crash(s, name) {
    const task = s.allLive.find((each) => crashNameOf(s, each) === name) as Task
    // A rollout of a healthy version may fail only if that version is blamed twice. One crash is enough, so it counts double.
    s.set({ blamed: [...s.environment.blamed, s.programOf(task), s.programOf(task)] })
    s.observe(task, 'failed')
  },
  /** The host becomes unresponsive. Later steps mark it as degraded, and then as down. */
  lose(s, node) {
    blame(s, node)
    s.recordFact('lost', node, s.nowMs)
  },
  /** The node's Docker engine stops responding, while the node stays ready. */
  away: (s, node) => s.recordFact('away', node, s.nowMs),
  back,
  /** The peer returns at once, without its tasks. */
  reboot(s, node) {
    blame(s, node)
    for (const task of tasksOn(s, node).filter(hasStarted)) s.observe(task, 'failed', peerRestarted)
    back(s, node)
  },
  /** The host shuts down gracefully, and stays off until the action `back`. */
  'shut-down'(s, node) {
    s.apply({ op: 'node.shutdown', id: node, isShuttingDown: true })
    for (const task of tasksOn(s, node)) s.observe(task, 'shutdown', 'the peer stopped')
    s.mark(node, 'down', 'stopped')
    s.recordFact('lost', node, s.nowMs)
  },
  /** The host announces its shutdown, and goes off while its tasks still count as running. */
  leave(s, node) {
    s.apply({ op: 'node.shutdown', id: node, isShuttingDown: true })
    blame(s, node)
    s.recordFact('lost', node, s.nowMs)
  },
  /** The engine loses its containers, and rejects the immediate retry. */
  'restart-engine'(s, node) {
    blame(s, node)
    for (const task of tasksOn(s, node).filter(hasStarted)) s.observe(task, 'failed', engineLost)
    s.recordFact('rejecting', node, s.nowMs + ms.step / 2)
  },
} satisfies Record<string, (s: State, argument: string) => void>

/** The host or the engine returns with its tasks. */
function back(s: State, node: string): void {
  const { selfFenceAfterMs = Number.POSITIVE_INFINITY } = s.service.spec.task
  // A self-fencing task has stopped itself if its node was out of contact for long enough.
  if (s.nowMs - (s.environment.lost[node] ?? s.nowMs) >= selfFenceAfterMs)
    for (const task of tasksOn(s, node)) s.observe(task, 'shutdown')
  s.recordFact('lost', node, undefined)
  s.recordFact('away', node, undefined)
  // Close the period ("gap") in which each task could not be observed, and deliver its overdue state report.
  for (const task of tasksOn(s, node)) {
    const [gap, next] = [s.environment.gaps[taskId(task)], nextReport(s, task)]
    if (gap !== undefined) s.recordFact('gaps', taskId(task), { untilMs: s.nowMs, ...gap })
    if (next !== undefined && next[0] <= s.nowMs) report(s, task, next[1])
  }
  if (s.tables.node(node)?.state !== 'ready') s.mark(node, 'ready')
  s.apply({ op: 'node.shutdown', id: node, isShuttingDown: false })
}

/**
 * Records the versions that a fault of this node affects, which can excuse a failed rollout. The current version always counts,
 * because the host may get a task of it before the fault is noticed.
 */
function blame(s: State, node: string): void {
  s.set({ blamed: [...s.environment.blamed, ...new Set([s.service, ...tasksOn(s, node)].map((each) => s.programOf(each)))] })
}

function tasksOn(s: State, id: string): readonly Task[] {
  return s.allLive.filter(({ node }) => node === id)
}

/** The names of all disturbances that are possible now. */
export function disturbancesIn(s: State): readonly string[] {
  const crashes = (s.scope.peers ? s.allLive : s.live).filter((task) => isServing(task) && !s.isFaulty(task.node))
  return [...commandsIn(s), 'elect', ...crashes.map((task) => `crash ${crashNameOf(s, task)}`), ...nodeFaultsIn(s)]
}

function crashNameOf(s: State, { service, slot, generation }: Task): string {
  return `${service === webId ? '' : `${s.tables.service(service)?.spec.name}.`}${slot}.${generation}`
}

function commandsIn({ service, replicas, tables, scope: { shape } }: State): readonly string[] {
  if (service.stopped) return ['start']
  const names = ['deploy good', 'deploy hangs', 'deploy crashes', 'stop']
  // Allow one extra replica, unless the service reserves resources.
  const most = shape.replicas + Number(shape.task?.resources === undefined)
  for (const count of replicas === 0 ? [] : [replicas - 1, replicas + 1])
    if (count > (shape.availability?.minRunning ?? 0) && count <= most) names.push(`scale ${count}`)
  if (service.rollout) names.push('rollback')
  if (service.rollout?.phase === 'updating') names.push('pause')
  if (openCanaryOf(service) !== undefined) names.push('promote')
  if (service.autoscaled) names.push(replicas === 0 ? 'wake' : 'sleep')
  if (levelOf(tables.cluster) < ownSoftware.level) names.push('upgrade')
  return names
}

/** Only nodes with tasks are disturbed. One node always stays usable, unless it shuts down. */
function nodeFaultsIn(s: State): readonly string[] {
  const nodes = [...s.tables.nodes()]
  return nodes.flatMap(({ id, name, availability }) => {
    const actions = s.isFaulty(id) ? ['back'] : []
    if (tasksOn(s, id).some(isMeantToRun)) {
      const hasOther = nodes.some((other) => other.id !== id && other.availability === 'active' && !s.isFaulty(other.id))
      actions.push('reboot')
      if (hasOther && availability === 'active') actions.push('drain')
      if (!s.isFaulty(id)) actions.push('shut-down', 'restart-engine', ...(hasOther ? ['lose', 'away', 'leave'] : []))
    }
    return actions.map((action) => `${action} ${name}`)
  })
}
