/**
 * The caller and the handler of the `agent.task` RPC, by which a manager sends a request, such as for stats, to a task on any
 * node and streams the responses. Requests for a local task go straight to this node's agent, which runs its tasks.
 */
import * as v from 'valibot'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { LinkPool, RpcHandler } from '../../overlay/transport/index.js'
import { type TaskCaller, taskRequestSchema, taskResponseSchema } from '../../protocol/contract/peers/task-access.js'
import type { Agent } from '../../runtime/agent/index.js'
import { waitForLink } from './manager-calls.js'
import { readParameters } from './read-parameters.js'

type OwnAgent = () => Agent | undefined

const callSchema = v.object({ task: v.pipe(v.string(), v.maxLength(255)), request: taskRequestSchema })
/** The largest response, stats, has ten fields. */
const responseValuesMax = 64

export function taskHandler(agent: OwnAgent): RpcHandler {
  return (value, { signal }) => {
    const { task, request } = readParameters(callSchema, value)
    return accessOf(agent).handle(task, request, signal)
  }
}

export function taskCaller(self: string, agent: OwnAgent, pool: LinkPool, clock: Clock): TaskCaller {
  return async function* (node, task, request, signal) {
    if (node === self) return yield* accessOf(agent).handle(task, request, signal)
    await waitForLink(pool, clock, node, signal)
    for await (const response of pool.stream(node, 'agent.task', { task, request }, { signal, itemValuesMax: responseValuesMax }))
      yield readParameters(taskResponseSchema, response)
  }
}

function accessOf(agent: OwnAgent): Agent['access'] {
  const access = agent()?.access
  if (access !== undefined) return access
  throw new SkeinError('ERR_SKEIN_PRECONDITION', "the task's node is still starting; try again", {
    what: 'task is not running',
    reason: 'starting',
  })
}
