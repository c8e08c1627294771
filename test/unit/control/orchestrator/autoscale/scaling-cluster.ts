/**
 * The harness for autoscaling tests: a simulated cluster with two nodes and the service `web`, for which the real autoscaler
 * decides once a second. The inherited `settle` runs the planners and moves tasks to their desired states.
 */
import { presentService } from '../../../../../lib/control/manager/api/present/present.js'
import {
  countOp,
  decideCount,
  type ScalingHistory,
  type ServiceLoad,
  scalableOf,
} from '../../../../../lib/control/orchestrator/index.js'
import type { Autoscale } from '../../../../../lib/model/spec/autoscale.js'
import type { Service, ServiceSpec } from '../../../../../lib/model/spec/service.js'
import { TenantCluster } from '../../../protocol/store/tenant-cluster.js'

const task = { image: 'app', resources: { reserve: { cpus: 0.1, memoryBytes: 1_000 } } }

export class ScalingCluster extends TenantCluster {
  readonly id: string
  /** What the leader keeps in memory between decisions. Clear it to simulate a new leader. */
  history: ScalingHistory | undefined
  /** Whether the last decision allowed scaling to zero. */
  maySleep = false
  readonly #path: string

  /** With a quota of tasks, the service lives in the namespace `team`. */
  constructor(autoscale: Autoscale | undefined, more: Partial<ServiceSpec> = {}, tasks?: number) {
    super(tasks === undefined ? {} : { team: { quota: { tasks } } })
    this.#path = tasks === undefined ? 'default/web' : 'team/web'
    this.nodes(2)
    this.id = this.write(this.#path, {
      task,
      ...(tasks === undefined && { ports: [{ target: 80 }] }),
      ...(autoscale && { autoscale }),
      ...more,
    })
    this.settleWithin(20_000)
    this.nowMs += 20_000
  }

  get record(): Service {
    return this.tables.service(this.id) as Service
  }

  /** The service as the API shows it. */
  get presented() {
    return presentService(this.tables, this.record)
  }

  /** The details of the service's events with this action. */
  events(action: string): readonly string[] {
    return [...this.tables.events.values()].filter((event) => event.action === action).map(({ detail }) => detail)
  }

  edit(more: Partial<ServiceSpec>): void {
    this.write(this.#path, { ...this.record.spec, ...more })
  }

  /**
   * Makes and applies one scaling decision a second. Returns the final replica count.
   * @param load Returns the measured load, given the number of running tasks.
   */
  run(seconds: number, load: (tasks: number) => Partial<ServiceLoad>): number {
    for (let second = 0; second < seconds; second++) {
      const scalable = scalableOf(this.tables, this.record, this.nowMs)
      if (scalable === undefined) throw new Error('the service does not scale')
      const metrics = { requestsPerSecond: 0, ...load(scalable.running) }
      const { replicas, reason, obstacle, maySleep, history } = decideCount(scalable, metrics, this.history, this.nowMs)
      Object.assign(this, { history, maySleep })
      if (replicas !== scalable.count.replicas || obstacle?.text !== scalable.count.obstacle?.text)
        this.apply(countOp(this.record, replicas, reason, obstacle))
      this.settle()
      this.nowMs += 1_000
    }
    return this.presented.desired
  }

  /** Scales the service to zero. */
  sleep(): void {
    this.apply(countOp(this.record, 0, 'idle'))
    this.settle()
  }
}

export const requests = (requestsPerSecond: number) => () => ({ requestsPerSecond })
