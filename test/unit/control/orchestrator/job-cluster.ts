/**
 * The harness for tests of jobs and global services: a simulated cluster that also runs the planner
 * which starts job runs. To "settle" is to run the planners and move tasks to their desired states until nothing changes.
 */

import { presentService } from '../../../../lib/control/manager/api/present/present.js'
import { planJobRuns } from '../../../../lib/control/orchestrator/index.js'
import type { Availability } from '../../../../lib/model/nodes/node.js'
import type { TaskState } from '../../../../lib/model/tasks/task.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { BenchCluster } from './bench-cluster.js'

export class JobCluster extends BenchCluster {
  /** How far the wall clock is behind the leader's time. */
  behindMs = 0

  constructor(nodes = 3) {
    super()
    this.nodes(nodes)
  }

  override pass(): readonly Op[] {
    const ops = [...planJobRuns(this.tables, { nowMs: this.nowMs, wallMs: this.nowMs - this.behindMs })].flatMap(
      (step) => step.ops,
    )
    if (ops.length > 0) this.apply(...ops)
    return [...ops, ...super.pass()]
  }

  /** Advances time without planning, as if there were no leader, then settles. */
  after(ms: number): void {
    this.nowMs += ms
    this.settle()
  }

  /** Ends the service's running tasks, then settles. */
  end(service: string, state: TaskState): void {
    for (const task of this.running(service)) this.observe(task, state)
    this.settle()
  }

  /** Sets a node's availability, then settles. */
  make(name: string, availability: Availability): void {
    this.apply({ op: 'node.update', id: name.padEnd(12, '0'), availability })
    this.settle()
  }

  /** The names of the nodes that run the service, sorted and joined. */
  where(service: string): string {
    return this.running(service)
      .map(({ node }) => this.tables.node(node!)!.name)
      .sort()
      .join(' ')
  }

  /** The service as the API shows it. */
  present(service: string): Service {
    return presentService(this.tables, this.tables.service(service)!)
  }
}
