/**
 * A simulated cluster with namespaces. `BenchCluster` supplies the store's real tables and the real orchestration logic, with
 * nodes and time under the test's control. Service specs are validated and resolved before they are applied, as on a real leader.
 */

import { releaseLevel } from '../../../../lib/base/version.js'
import type { ResolvedServiceSpec, Service, ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { SettingsChange } from '../../../../lib/model/tenants/namespace-settings.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { resolveServiceOps } from '../../../../lib/protocol/store/resources/service/decide.js'
import { BenchCluster, type NodeShape } from '../../control/orchestrator/bench-cluster.js'

export const gib = 2 ** 30

export class TenantCluster extends BenchCluster {
  /** Creates each namespace with its settings. Only tests of the store's old rules set `level`. */
  constructor(namespaces: Readonly<Record<string, SettingsChange>>, level = releaseLevel) {
    super({ level })
    for (const [name, settings] of Object.entries(namespaces))
      this.apply({ op: 'namespace.create', id: `ns-${name}`, name, labels: {}, settings })
  }

  override apply(...ops: readonly Op[]): void {
    super.apply(...resolveServiceOps(this.tables, ops))
  }

  override node(name: string, shape: NodeShape = {}): string {
    return super.node(name, { drivers: ['docker', 'process'], ...shape })
  }

  change(name: string, settings: SettingsChange): void {
    this.apply({ op: 'namespace.update', name, labels: {}, settings })
  }

  /** Creates or replaces the service `NAMESPACE/NAME`, and returns its id. */
  write(path: string, more: Partial<ServiceSpec> = {}): string {
    const [namespace, name] = path.split('/') as [string, string]
    const [id, spec] = [`${namespace}-${name}`.padEnd(12, '0'), { name, task: { image: 'app' }, ...more }]
    if (this.tables.service(id) !== undefined) this.apply({ op: 'service.update', id, spec })
    else this.apply({ op: 'service.create', id, spec, ...(namespace !== 'default' && { namespace }) })
    return id
  }

  resolved(id: string): ResolvedServiceSpec {
    return this.tables.spec(id, (this.tables.service(id) as Service).specVersion) as ResolvedServiceSpec
  }
}

/** The spec fields for `replicas` tasks that each reserve this much CPU and memory. */
export function reserving(replicas: number, cpus: number, gibibytes = 0): Pick<ServiceSpec, 'mode' | 'task'> {
  return { mode: { replicas }, task: { image: 'app', resources: { reserve: { cpus, memoryBytes: gibibytes * gib } } } }
}
