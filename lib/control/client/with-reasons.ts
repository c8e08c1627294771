/**
 * Completes responses on the client. Every task and node gets `reason`, a machine-readable explanation of its state, and `why`,
 * the same explanation as text. A stored task may have only one of them.
 */

import { copyResult } from '../../base/copy.js'
import { nodeReason } from '../../model/nodes/node-status.js'
import { describeNodeReason } from '../../model/reasons/node.js'
import { readTaskReason } from '../../model/reasons/read-task.js'
import { describeTaskReason } from '../../model/reasons/task.js'
import { taskReason } from '../../model/tasks/task-status.js'
import type { ControlCaller, MethodResult, StreamMethod, UnaryMethod } from '../../protocol/contract/control.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { Task } from '../../protocol/contract/tasks.js'
import type { Change } from '../../protocol/contract/watch.js'

const completions: { readonly [M in UnaryMethod | StreamMethod]?: (result: MethodResult<M>) => MethodResult<M> } = {
  'tasks.get': completeTask,
  'tasks.list': (page) => ({ ...page, items: page.items.map(completeTask) }),
  'tasks.why': (explanation) => ({
    ...explanation,
    task: completeTask(explanation.task),
    history: explanation.history.map(completeTask),
  }),
  'nodes.get': completeNode,
  'nodes.list': (list) => ({ ...list, items: list.items.map(completeNode) }),
  watch: completeChange,
}

export function withReasons(caller: ControlCaller): ControlCaller {
  return {
    ...(caller.stopping && { stopping: caller.stopping }),
    call(method, params, head) {
      const [result, complete] = [caller.call(method, params, head), completions[method]]
      return complete === undefined ? result : result.then(complete)
    },
    stream(method, params, signal, head) {
      const [items, complete] = [caller.stream(method, params, signal, head), completions[method]]
      return complete === undefined ? items : completeEach(items, complete)
    },
  }
}

function completeTask(task: Task): Task {
  // Equal reasons are shared and frozen, but a result belongs to its caller.
  const reason = copyResult(task.reason === undefined ? taskReason(task) : readTaskReason(task.reason, task.why))
  // On Node 20, a spread with a further key would give every task a hidden class of its own.
  return Object.assign({}, task, { why: describeTaskReason(reason), reason })
}

/** For the writes that return a node. */
export function completeNode(node: Node): Node {
  const reason = copyResult(nodeReason(node))
  return { ...node, why: describeNodeReason(reason), reason }
}

async function* completeEach<T>(items: AsyncIterable<T>, complete: (item: T) => T): AsyncGenerator<T> {
  for await (const item of items) yield complete(item)
}

function completeChange(change: Change): Change {
  if (!('kind' in change) || (change.kind !== 'task' && change.kind !== 'node')) return change
  const complete = (object: unknown) => (change.kind === 'task' ? completeTask(object as Task) : completeNode(object as Node))
  const was = change.was && complete(change.was)
  return (change.type === 'set' ? { ...change, object: complete(change.object), was } : { ...change, was }) as Change
}
