/** The simulated cluster, by default at level 3, with the planner of job runs. */

import { presentService } from '../../../lib/control/manager/api/present/present.js'
import { planJobRuns } from '../../../lib/control/orchestrator/index.js'
import type { Availability } from '../../../lib/model/nodes/node.js'
import type { TaskState } from '../../../lib/model/tasks/task.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import type { Op } from '../../../lib/protocol/store/command.js'
import { BenchCluster } from './bench-cluster.js'

export class JobCluster extends BenchCluster {
  /** How far the wall clock is behind the leader's time. */
  behindMs = 0

  constructor(nodes = 3, level = 3) {
    super()
    this.apply({ op: 'cluster.level', level })
    this.nodes(nodes)
  }

  override pass(): readonly Op[] {
    const ops = [...planJobRuns(this.tables, { nowMs: this.nowMs, wallMs: this.nowMs - this.behindMs })].flatMap(
      (step) => step.ops,
    )
    if (ops.length > 0) this.apply(...ops)
    return [...ops, ...super.pass()]
  }

  /** Lets time pass without a leader, then settles. */
  after(ms: number): void {
    this.nowMs += ms
    this.settle()
  }

  /** Ends the service's running tasks, then settles. */
  end(service: string, state: TaskState): void {
    for (const task of this.running(service)) this.observe(task, state)
    this.settle()
  }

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

  present(service: string): Service {
    return presentService(this.tables, this.tables.service(service)!)
  }
}
