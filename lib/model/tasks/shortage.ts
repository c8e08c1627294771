/** Describes the extra node capacity that a service's pending tasks need. */
import { formatMemory } from '../../base/text/size-text.js'
import { tasksText } from './rebalance.js'

/** The capacity that pending tasks need. The amounts are totals; divide by `tasks` for what must fit on one node. */
export interface Shortage {
  /** The tasks that wait for a node. */
  readonly tasks: number
  /** The fewest new nodes, however large. It exceeds 1 if a node can take only some of the tasks, as with `maxPerNode`. */
  readonly nodes: number
  /** The CPUs that they reserve. */
  readonly cpus: number
  /** The memory that they reserve. */
  readonly memoryBytes: number
  /** The generic resources that they reserve, by kind. `all` counts as 1. */
  readonly generic: Readonly<Record<string, number>>
  /** The driver that a new node needs. */
  readonly driver: string
  /** The constraints that a new node must meet. */
  readonly constraints: readonly string[]
}

/** Formats a shortage, such as `3 tasks waiting for at least 1 more node: 1.5 CPUs, 768 MiB of memory, 3 gpu`. */
export function shortageText({ tasks, nodes, cpus, memoryBytes, generic, constraints }: Shortage): string {
  const needs = [
    ...(cpus > 0 ? [cpus === 1 ? '1 CPU' : `${cpus} CPUs`] : []),
    ...(memoryBytes > 0 ? [`${formatMemory(memoryBytes)} of memory`] : []),
    ...Object.entries(generic).map(([kind, count]) => `${count} ${kind}`),
    ...constraints,
  ]
  const head = `${tasksText(tasks)} waiting for at least ${nodes} more ${nodes === 1 ? 'node' : 'nodes'}`
  return needs.length === 0 ? head : `${head}: ${needs.join(', ')}`
}
