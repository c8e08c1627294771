/** Condenses thousands of rows into what a person can read. Pure; runs in the page. */
import type { NodeRow, ServiceRow, TaskRow, Tone } from './protocol.js'

export interface Problem {
  readonly tone: Tone
  readonly title: string
  readonly why: string
  readonly service?: string
}

/** One task, or several tasks of one service in the same state. */
export interface Tile {
  readonly task: TaskRow
  readonly count: number
}

/** A node with more tasks gets one tile for each service and state. */
const singleTilesMax = 24
const worstFirst: readonly Tone[] = ['bad', 'warn', 'busy', 'ok', 'off']

export const compareNames = new Intl.Collator('en', { numeric: true }).compare

export function compareTones(a: Tone, b: Tone): number {
  return worstFirst.indexOf(a) - worstFirst.indexOf(b)
}

export function groupBy<T, Key>(items: readonly T[], keyOf: (item: T) => Key): Map<Key, [T, ...T[]]> {
  const groups = new Map<Key, [T, ...T[]]>()
  for (const item of items) {
    const group = groups.get(keyOf(item))
    if (group === undefined) groups.set(keyOf(item), [item])
    else group.push(item)
  }
  return groups
}

export function nodeTone({ state, hasDriverTrouble }: NodeRow): Tone {
  if (state === 'ready' && !hasDriverTrouble) return 'ok'
  return state === 'down' ? 'bad' : 'warn'
}

export function tilesOf(tasks: readonly TaskRow[]): Tile[] {
  const groups = groupBy(tasks, (task) => (tasks.length > singleTilesMax ? `${task.service} ${task.state}` : task.id))
  return [...groups.values()]
    .map((group) => ({ task: group[0], count: group.length }))
    .sort((a, b) => compareNames(a.task.serviceName, b.task.serviceName) || a.task.slot - b.task.slot)
}

/** What is wrong, worst first. Tasks of one service with the same reason are one problem. */
export function problemsOf(nodes: readonly NodeRow[], services: readonly ServiceRow[], tasks: readonly TaskRow[]): Problem[] {
  const isTroubled = ({ tone }: { readonly tone: Tone }): boolean => tone === 'bad' || tone === 'warn'
  const ofNodes = nodes.map((node) => ({
    tone: nodeTone(node),
    title: `Node ${node.name} is ${node.state === 'ready' ? 'impaired' : node.state}`,
    why: node.why,
  }))
  const ofServices = services
    .filter(({ why }) => why !== '')
    .map(({ id, tone, name, state, why }) => ({ tone, title: `${name}: ${state}`, why, service: id }))
  const groups = groupBy(tasks.filter(isTroubled), ({ service, state, why }) => `${service} ${state} ${why}`)
  const ofTasks = [...groups.values()].map((group) => {
    const { tone, service, serviceName, slot, state, why } = group[0]
    const title = group.length === 1 ? `${serviceName}.${slot}: ${state}` : `${serviceName}: ${group.length} tasks ${state}`
    return { tone, title, why, service }
  })
  return [...ofNodes, ...ofServices, ...ofTasks]
    .filter(isTroubled)
    .sort((a, b) => compareTones(a.tone, b.tone) || compareNames(a.title, b.title))
}
