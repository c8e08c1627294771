/**
 * Reports a migration (a service that others wait for to complete) that has run for so long that it may be hanging. Nothing stops
 * it automatically, so `skein status` asks an operator to decide. Pure.
 */

import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { policyOf, startedTasksOf } from '../../control/orchestrator/index.js'
import type { Service } from '../../model/spec/service.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'
import { dependentsOf, isMigration } from '../../protocol/store/resources/service/migrations.js'

/** The default of `progressDeadlineMs`. A dependent service with a longer one expects a longer migration. */
const defaultProgressDeadlineMs = 60_000

export function slowMigrationProblem({ view, nowMs }: ProblemContext, service: Service): FoundProblem | undefined {
  if (!isMigration(view, service)) return undefined
  // Deploys also wait for a task whose start hangs.
  const tasks = startedTasksOf(view, service)
  if (tasks.length === 0) return undefined
  const sinceMs = Math.min(...tasks.map(({ observedAtMs }) => observedAtMs))
  const deadlines = dependentsOf(view, service).flatMap((other) => {
    const spec = view.spec(other.id, other.specVersion)
    return spec === undefined ? [] : policyOf(view, other, spec).progressDeadlineMs
  })
  if (nowMs - sinceMs < (deadlines.length > 0 ? Math.max(...deadlines) : defaultProgressDeadlineMs)) return undefined
  const { id, spec } = service
  return {
    id: `job/${id}`,
    kind: 'job',
    severity: 'warning',
    scope: namespaceOf(service),
    service: id,
    title: `Migration ${qualifiedName(service, spec.name)} is still ${view.runningOfService(id).size > 0 ? 'running' : 'starting'}`,
    detail: 'deploys wait for it, and nothing stops it',
    remedy: `see skein service logs ${spec.name}; if it hangs, skein service restart ${spec.name} stops it and runs the current version`,
    sinceMs,
  }
}
