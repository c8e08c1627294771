import { releaseLevel } from '../../../lib/base/version.js'
import type { Task } from '../../../lib/model/tasks/task.js'
import { resolveServiceOps } from '../../../lib/protocol/store/resources/service/decide.js'
import { summaryOf } from '../../../lib/scheduler/index.js'
import { BenchCluster, type NodeShape, type ServiceShape, specOf } from '../control/orchestrator/bench-cluster.js'
import { planPlacement } from './plan-placement.js'

/**
 * A simulated cluster for placement tests, with the real store and planners at the current feature level. Service specs are
 * resolved as on the leader.
 */
export class PlacementSimulation extends BenchCluster {
  /** Each argument adds a node: a name, or a name with its resources and labels. */
  constructor(...nodes: readonly (string | readonly [string, NodeShape])[]) {
    super()
    for (const each of nodes) this.join(...((typeof each === 'string' ? [each] : each) as [string]))
  }

  join(name: string, shape: NodeShape = {}): string {
    return this.node(name, { supports: releaseLevel, ...shape })
  }

  /** Creates or updates a service, and lets a minute pass unless `waits` is false. */
  put(name: string, shape: ServiceShape = {}, { waits = true } = {}): string {
    const [id, spec] = [idOf(name), specOf(name, shape)]
    this.apply(
      ...resolveServiceOps(this.tables, [{ op: this.tables.service(id) ? 'service.update' : 'service.create', id, spec }]),
    )
    if (waits) this.pause(60_000)
    return id
  }

  /** Advances the simulated time by exactly `ms`, running the planners and moving tasks to their desired states. */
  pause(ms: number): void {
    const endMs = this.nowMs + ms
    this.settleWithin(ms)
    this.nowMs = endMs
    this.settle()
  }

  nodeOf({ node = '' }: Task): string {
    return this.tables.node(node)?.name ?? ''
  }

  /** The nodes of the running tasks, sorted: `a a b`. */
  where(name: string): string {
    return this.running(idOf(name))
      .map((task) => this.nodeOf(task))
      .sort()
      .join(' ')
  }

  /** The scheduler's explanation of why the service has unplaced tasks, or '' if it has none. */
  pendingReason(name: string): string {
    const reports = [...planPlacement(this.tables, this.nowMs).explanations.values()]
    const report = reports.find(({ group }) => group.startsWith(idOf(name)))
    return report === undefined ? '' : summaryOf(report)
  }

  events(form: RegExp): readonly string[] {
    const found = [...this.tables.events.values()].filter(({ action }) => form.test(action))
    return found.map(({ name, action, detail }) => `${name} ${action}${detail && `: ${detail}`}`)
  }
}

export function idOf(name: string): string {
  return name.padEnd(12, '0')
}

/** Service settings whose tasks reserve these resources. Another `command` makes a new version. */
export function reserving(
  reserve: NonNullable<NonNullable<NonNullable<ServiceShape['task']>['resources']>['reserve']>,
  command = 'v1',
) {
  return { task: { command: [command], resources: { reserve } } }
}
