/**
 * Checks the consistency of the replicated tables: that indexes match their records, and that references such as a task's spec
 * and node exist. These invariants must hold after every command. They are checked after a restore and by the tests.
 */

import { setImmediate } from '../../base/timers.js'
import { supports } from '../../model/capabilities.js'
import { isTerminal, type Task, taskId, taskStateRank } from '../../model/tasks/task.js'
import type { Tables } from './tables.js'

const brokenMax = 10
/** Tasks checked between two pauses, which takes a few milliseconds. */
const tasksPerPause = 2_000

/** Describes the first ten violated invariants. Empty if all invariants hold. */
export function brokenInvariants(tables: Tables): readonly string[] {
  const broken: string[] = []
  for (const message of violations(tables)) {
    if (message !== undefined) broken.push(message)
    if (broken.length === brokenMax) break
  }
  return broken
}

/** Like `brokenInvariants`, but yields to the event loop. The tables must not change while it runs. */
export async function brokenInvariantsAsync(tables: Tables): Promise<readonly string[]> {
  const broken: string[] = []
  for (const message of violations(tables)) {
    if (message === undefined) await setImmediate()
    else broken.push(message)
    if (broken.length === brokenMax) break
  }
  return broken
}

/** Yields a message for each violation, and undefined where the caller may pause. */
function* violations(tables: Tables): Generator<string | undefined> {
  let byService = 0
  let placed = 0
  let visited = 0
  let byNode = 0
  let previous: Task | undefined
  for (const service of tables.services()) {
    if (tables.serviceByName(service.spec.name, service.namespace) !== service)
      yield `service ${service.id}: its name does not lead to it`
    if (tables.spec(service.id, service.specVersion) === undefined) yield `service ${service.id}: its spec is gone`
    for (const { specVersion } of service.kept ?? [])
      if (tables.spec(service.id, specVersion)?.source === undefined)
        yield `service ${service.id}: version ${specVersion} is gone`
  }
  for (const secret of tables.secrets())
    if (tables.secretByName(secret.name, secret.namespace) !== secret) yield `secret ${secret.id}: its name does not lead to it`
  for (const config of tables.configs())
    if (tables.configByName(config.name, config.namespace) !== config) yield `config ${config.id}: its name does not lead to it`
  for (const network of tables.networks())
    if (tables.networkByName(network.name, network.namespace) !== network)
      yield `network ${network.id}: its name does not lead to it`
  yield* stateMachineViolations(tables)
  const nodes = new Set<string>()
  let running = 0
  for (const task of tables.tasks()) {
    if (++visited % tasksPerPause === 0) yield undefined
    yield* taskViolations(tables, task)
    if (task.node !== undefined) {
      placed++
      nodes.add(task.node)
    }
    if (previous?.service !== task.service) {
      byService += tables.taskCountOfService(task.service)
      for (const number of tables.runningOfService(task.service).values()) running -= number
    }
    if (task.node !== undefined && task.observed === 'running' && task.desired === 'running') running++
    if (previous !== undefined && !comesBefore(previous, task)) yield `task ${taskId(task)}: out of order, or twice`
    previous = task
  }
  for (const node of nodes) {
    for (const task of tables.tasksOfNode(node)) {
      if (++visited % tasksPerPause === 0) yield undefined
      byNode++
      if (task.node !== node) yield `task ${taskId(task)}: listed on node ${node}, lives on ${task.node}`
    }
  }
  if (running !== 0) yield `${Math.abs(running)} running tasks too ${running > 0 ? 'few' : 'many'} are counted by service`
  if (byNode !== placed) yield `${placed} placed tasks, but ${byNode} listed by node`
  if (byService !== tables.taskCount()) yield `${tables.taskCount()} tasks, but ${byService} listed by service`
}

/**
 * An app's replicated state machine owns 'piece' and 'page' rows. Each row that a machine refers to must exist, and no other may.
 */
function* stateMachineViolations({ machines }: Tables): Generator<string> {
  let unused = machines.count('machine') + machines.count('piece') + machines.count('page')
  for (const { kind, key, record } of machines.rows()) {
    if (record === undefined) yield `${kind} ${key} of a machine is gone`
    else unused--
  }
  if (unused > 0) yield `${unused} pieces or pages belong to no machine`
}

/** A task's handle is its numeric key, its slot is its replica number, and its generation counts the attempts in that slot. */
function* taskViolations(tables: Tables, task: Task): Generator<string> {
  const id = taskId(task)
  if (tables.task(task.handle) !== task) yield `task ${id}: its handle ${task.handle} does not lead to it`
  if (tables.taskById(id) !== task) yield `task ${id}: its id does not lead to it`
  if (task.handle >= tables.counters.nextHandle) yield `task ${id}: its handle ${task.handle} is still to be given`
  if (tables.spec(task.service, task.specVersion) === undefined) yield `task ${id}: its spec is gone`
  if (task.generation > tables.lastGeneration(task.service, task.slot)) yield `task ${id}: its generation was never counted`
  // From feature level 3 on, removing a service (`service.retire`) leaves its tasks to later commands.
  if (tables.service(task.service) === undefined && task.desired !== 'remove' && !supports(tables.cluster, 'gradualRemoval'))
    yield `task ${id}: outlives its service`
  if (task.node === undefined && taskStateRank(task.observed) >= taskStateRank('assigned') && !isTerminal(task.observed))
    yield `task ${id}: runs nowhere`
  if (task.node !== undefined && taskStateRank(task.observed) < taskStateRank('assigned'))
    yield `task ${id}: waits, but has a node`
  if (task.node !== undefined && tables.node(task.node) === undefined && !isTerminal(task.observed))
    yield `task ${id}: outlives its node`
}

function comesBefore(a: Task, b: Task): boolean {
  if (a.service !== b.service) return a.service < b.service
  return a.slot < b.slot || (a.slot === b.slot && a.generation < b.generation)
}
