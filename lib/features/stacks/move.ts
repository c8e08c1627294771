/**
 * The client side of `stacks.move`, which moves a stack in Compose mode, with its data, to another node. The leader does the
 * work. The client waits for the data transfer, and then for the services to run on the new node.
 */

import { SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import type { ClientDeps } from '../../control/client/calls.js'
import { rejectNonBooleans } from '../../control/client/workflow.js'
import { warnerOf } from '../../model/call-warnings.js'
import { listenerOf } from '../../model/options.js'
import { isTerminal } from '../../model/tasks/task.js'
import { headOf, signalOf } from '../../protocol/contract/call-options.js'
import type { BegunStackMove, StackMove, StackMoveOptions } from '../../protocol/contract/data/stack-moves.js'
import { awaitTransfer, containerFilesWarning } from '../volumes/transfers.js'

/** Long, because the first call copies the project files before it returns. */
const beginWithinMs = 600_000
const pollMs = 200

export async function moveStack(deps: ClientDeps, stack: string, node: string, o: StackMoveOptions = {}): Promise<StackMove> {
  const { call, clock, cluster } = deps
  const { requestId } = headOf('stacks.move', o, ['force', 'wait', 'onProgress'])
  const { force = false, wait = true, deadlineMs } = o
  rejectNonBooleans('stacks.move', { force, wait })
  const endMs = clock.now() + (deadlineMs ?? Number.POSITIVE_INFINITY)
  const rest = () => ({
    ...signalOf(o),
    ...(deadlineMs !== undefined && { deadlineMs: Math.max(1, Math.ceil(endMs - clock.now())) }),
  })
  const warn = warnerOf(o, 'volume')
  warn(containerFilesWarning)
  const begun = await call('stacks.move', { stack, node, force }, { requestId, deadlineMs: beginWithinMs, ...rest() })
  const { services, transfer: id, ...move } = begun
  move.warnings.forEach(warn)
  const first = id === undefined ? undefined : await call('volumes.transfer', { id }, signalOf(o))
  if (!wait) return { ...move, ...(first && { transfer: first }) }
  const transfer = first && (await awaitTransfer(deps, first, { ...rest(), onProgress: o.onProgress }))
  while (await hasTasksElsewhere(deps, begun, o)) {
    const message = `stack ${stack} is still leaving ${move.from}, and continues in the background`
    if (clock.now() >= endMs) throw new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'move', timeoutMs: deadlineMs ?? 0 })
    await pause(clock, pollMs, o.signal)
  }
  const goals = services.map(({ id, name }) => ({ name, goal: { type: 'converged', service: id, acceptsPause: true } as const }))
  await cluster.waitFor(goals, { ...rest(), ...listenerOf(o) })
  return { ...move, ...(transfer && { transfer }) }
}

/** Until the leader has noticed the change, a task on the old node would make its service look converged. */
async function hasTasksElsewhere({ cluster }: ClientDeps, { services, to }: BegunStackMove, o: StackMoveOptions) {
  if (services.length === 0) return false
  const { id: node } = await cluster.nodes.get(to, signalOf(o))
  const lists = await Promise.all(services.map(({ id }) => cluster.tasks.list({ service: id }, signalOf(o))))
  return lists.some(({ items }) =>
    items.some((task) => (task.node ?? node) !== node && task.desired === 'running' && !isTerminal(task.observed)),
  )
}
