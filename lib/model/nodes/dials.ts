/**
 * Evaluates connectivity tests between nodes. A dial is one node's attempt to open a new connection to another. The results show
 * which pairs are partitioned, how many manager failures the cluster tolerates, and which workers depend on one manager.
 */

import { isLoopbackAddress } from '../../base/host-port.js'
import { listSome } from '../../base/text/list-some.js'
import type { Node } from './node.js'

/** The result of one node's attempt to open a new link to another. Nodes are named by id. */
export interface DialResult {
  readonly from: string
  readonly to: string
  readonly address: string
  /** Absent if the right node responded. */
  readonly fault?: string
}

export interface DialReport {
  /** The managers with a Raft vote that respond. */
  readonly answering: readonly string[]
  /** The dials between managers, and those from and to each node with a failed dial. */
  readonly dials: readonly DialResult[]
  /** The nodes that are up, but for which at least one dial has no result. */
  readonly untried: readonly string[]
}

export type NodePair = readonly [string, string]

/**
 * Finds the pairs that are not known to be connected. Connections are bidirectional, so one successful dial is enough. A pair is
 * `cut` if both dials failed, and `unknown` if a result is missing.
 */
export function evaluatePairs(
  nodes: readonly string[],
  dials: readonly DialResult[],
): Record<'cut' | 'unknown', readonly NodePair[]> {
  const passes = new Map(dials.map(({ from, to, fault }) => [`${from} ${to}`, fault === undefined]))
  const pairs = { cut: [] as NodePair[], unknown: [] as NodePair[] }
  for (const [at, a] of nodes.entries())
    for (const b of nodes.slice(at + 1)) {
      const both = [passes.get(`${a} ${b}`), passes.get(`${b} ${a}`)]
      if (!both.includes(true)) pairs[both.includes(undefined) ? 'unknown' : 'cut'].push([a, b])
    }
  return pairs
}

/**
 * How many of the answering voters may fail, whichever they are. Negative if an election may fail already.
 *
 * An election is certain only among a majority that all reach each other, because any of them may have the longest log. The
 * largest such groups have a member in common while they are a majority, so the worst loss shrinks them all.
 */
export function failureTolerance(voters: number, responsive: readonly string[], cut: readonly NodePair[]): number {
  return largestGroup(responsive, cut) - (Math.floor(voters / 2) + 1)
}

/** The size of the largest set of nodes that can all reach each other (the maximum clique). */
function largestGroup(nodes: readonly string[], cut: readonly NodePair[]): number {
  const left = cut.filter((pair) => pair.every((node) => nodes.includes(node)))
  const [node] = left[0] ?? []
  if (node === undefined) return nodes.length
  const others = nodes.filter((each) => each !== node)
  const unreached = new Set(left.filter((pair) => pair.includes(node)).flat())
  const reached = others.filter((each) => !unreached.has(each))
  const withNode = 1 + largestGroup(reached, left)
  // A node that misses only one other can take that node's place in any group.
  return others.length - reached.length === 1 ? withNode : Math.max(withNode, largestGroup(others, left))
}

export function isFailed({ fault }: DialResult): boolean {
  return fault !== undefined
}

/** Maps each manager's id to the workers that depend on it, because their dials to all other managers failed. */
export function dependentWorkers(
  managers: readonly string[],
  dials: readonly DialResult[],
): ReadonlyMap<string, readonly string[]> {
  const left = new Map<string, readonly string[]>()
  for (const { from, to } of dials.filter(isFailed)) {
    const rest = (left.get(from) ?? managers).filter((each) => each !== to)
    if (!managers.includes(from) && managers.includes(to)) left.set(from, rest)
  }
  const workersOf = (manager: string) => [...left].flatMap(([id, its]) => (its.every((each) => each === manager) ? id : []))
  return new Map(managers.map((manager) => [manager, workersOf(manager)]))
}

export function describeCut(cut: readonly NodePair[], nameOf: (node: string) => string): string {
  return `${listSome(cut.map((pair) => pair.map(nameOf).sort().join(' and ')).sort())} cannot dial each other`
}

export function portsOf(nodes: readonly { readonly address: string }[]): string {
  return listSome([...new Set(nodes.map(({ address }) => address.slice(address.lastIndexOf(':') + 1)))])
}

/** Also names the option with which a worker needs no open port. */
export function closedPortRemedy(nodes: readonly Pick<Node, 'name' | 'address' | 'role'>[]): string {
  return dialRemedy(nodes) + (nodes.some(({ role }) => role === 'worker') ? '; a worker behind NAT may use --listen none' : '')
}

export function dialRemedy(nodes: readonly Pick<Node, 'name' | 'address'>[]): string {
  const local = nodes.filter(({ address }) => isLoopbackAddress(address)).map(({ name }) => name)
  const others = nodes.filter(({ address }) => !isLoopbackAddress(address))
  const listen = `on ${listSome(local)}, set --listen (listen in code) to an address that other hosts can reach, instead of loopback`
  return [...(local.length > 0 ? [listen] : []), ...(others.length > 0 ? [openPortRemedy(others)] : [])].join('; ')
}

function openPortRemedy(nodes: readonly Pick<Node, 'name' | 'address'>[]): string {
  return `open port ${portsOf(nodes)} for TCP and UDP on ${listSome(nodes.map(({ name }) => name))}, or correct --listen and --advertise there`
}
