/**
 * The caller and the handler of the `agent.usage` RPC. A manager uses it to fetch task metrics from a node ('tasks'), or the last
 * hour of usage history from another manager ('hour').
 */
import * as v from 'valibot'
import type { FullManager } from '../../features/manager-list.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import type { TaskUsageRow, UsageCaller, UsageRequest } from '../../protocol/contract/peers/usage-rows.js'
import { readParameters } from './read-parameters.js'

export interface OwnUsage {
  manager(): FullManager | undefined
  taskUsage(services: readonly string[]): readonly TaskUsageRow[]
}

const id = v.pipe(v.string(), v.maxLength(64))
const requestSchema = v.object({
  type: v.picklist(['tasks', 'hour']),
  services: v.array(id),
  node: v.optional(id),
  removed: v.optional(v.object({ owner: v.optional(id), stack: v.optional(v.string()) })),
})

export function handleUsageRequest(own: OwnUsage, value: unknown): unknown {
  const request: UsageRequest = readParameters(requestSchema, value)
  return request.type === 'tasks' ? own.taskUsage(request.services) : (own.manager()?.offers.usage.hour(request) ?? [])
}

export function usageCaller(self: string, own: OwnUsage, pool: Pick<LinkPool, 'call'>): UsageCaller {
  return async (node, request, deadlineMs) =>
    node === self ? handleUsageRequest(own, request) : await pool.call(node, 'agent.usage', request, { deadlineMs })
}
