/**
 * The fields that a bug report may hold: names, ids, numbers, times and codes. Never add a text for people, such as `why`, `detail`
 * or `message`: each can quote an argument, an error or a task's output. Pure.
 */

import { driverOf } from '../../../model/nodes/driver-abilities.js'
import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'
import type { ClusterEvent } from '../../../protocol/contract/insight/events.js'
import type { Problem } from '../../../protocol/contract/insight/problems.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Status } from '../../../protocol/contract/status.js'
import type { Task } from '../../../protocol/contract/tasks.js'

export const allowedFields = {
  status: (status: Status) => ({
    ...pick(status, 'cluster', 'name', 'role', 'term', 'leaderName', 'commitIndex', 'appliedIndex', 'stale', 'level'),
    quorum: pick(status.quorum, 'voters', 'reachable', 'mayLose'),
  }),
  node: ({ description, load, reason, ...node }: Node) => ({
    ...pick(node, 'id', 'name', 'role', 'becoming', 'raft', 'availability', 'state', 'address', 'tasks'),
    reason: reason?.code,
    ...pick(description?.software, 'version', 'level'),
    ...pick(description, 'os', 'arch'),
    ...pick(description?.resources, 'cpuNanos', 'memoryBytes'),
    drivers: description?.drivers,
    engine: description?.driverStatus?.[engineDriverOf({ description }) ?? '']?.runtime,
    load: pick(
      load,
      'cpu',
      'memoryFreeBytes',
      'lagMs',
      'sustainedLagMs',
      'syncMs',
      'writeAgeMs',
      'diskFreeBytes',
      'engineDiskFreeBytes',
      'datagrams',
      'clockAheadMs',
    ),
  }),
  service: (service: Service) => ({
    ...pick(service, 'id', 'namespace', 'name', 'specVersion', 'updatedAt', 'desired', 'running', 'ready', 'completed', 'asleep'),
    driver: driverOf(service.spec.task),
    rollout: pick(service.rollout, 'phase', 'done', 'failed', 'total', 'startedAt', 'endedAt', 'failedTask'),
    job: pick(service.job, 'state', 'completed', 'exitCode'),
    gate: service.gate?.state,
    portCheck: service.portCheck?.state,
  }),
  task: (task: Task) => ({
    ...pick(task, 'id', 'namespace', 'name', 'nodeName', 'specVersion', 'createdAt', 'updatedAt'),
    ...pick(task, 'desired', 'observed', 'exitCode', 'ready', 'away'),
    reason: task.reason?.code,
    obstacles: task.reason?.code === 'unschedulable' ? task.reason.obstacles : undefined,
  }),
  problem: (problem: Problem) => ({
    ...pick(problem, 'id', 'kind', 'severity', 'since', 'namespace', 'service', 'node', 'stale'),
    affects: problem.affects,
    task: problem.crash?.task,
  }),
  finding: (finding: Finding) => ({
    ...pick(finding, 'check', 'state', 'unknown'),
    reasons: finding.reasons?.map((reason) => ({ code: reason.code, nodes: 'nodes' in reason ? reason.nodes : undefined })),
  }),
  event: (event: ClusterEvent) => pick(event, 'at', 'kind', 'action', 'namespace', 'name'),
}

/** A nested object cannot be picked, because it would bring along the fields that it gains later. */
type ScalarKey<T> = { [K in keyof T]-?: T[K] extends string | number | boolean | Date | undefined ? K : never }[keyof T]

function pick<T extends object>(from: T | undefined, ...keys: readonly ScalarKey<T>[]): Record<string, unknown> | undefined {
  return from && Object.fromEntries(keys.map((key) => [key, from[key]]))
}
