/** Sorts, groups and colours services, nodes and tasks for the dashboard, with unhealthy ones first. Runs in the browser. */
import type { DashboardTaskRow, NodeRow, ProblemRow, ServiceRow, StatusTone } from './protocol.js'

/** One task, or several tasks of one service in the same state. */
export interface TaskTile {
  readonly task: DashboardTaskRow
  readonly count: number
}

/** A node with more tasks gets one tile for each service and state. */
const singleTilesMax = 24
const worstFirst: readonly StatusTone[] = ['bad', 'warn', 'busy', 'ok', 'off']

export const compareNames = new Intl.Collator('en', { numeric: true }).compare

export function compareTones(a: StatusTone, b: StatusTone): number {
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

export function nodeTone({ state, hasDriverTrouble }: NodeRow): StatusTone {
  if (state === 'ready' && !hasDriverTrouble) return 'ok'
  return state === 'down' ? 'bad' : 'warn'
}

/** The best task of each replica that should run. A replica has two while its task is being replaced. */
export function replicasOf(tasks: readonly DashboardTaskRow[]): DashboardTaskRow[] {
  const wanted = tasks.filter(({ tone }) => tone !== 'off')
  const slots = groupBy(wanted, ({ service, slot }) => `${service} ${slot}`)
  return Array.from(slots.values(), (slot) => slot.reduce((a, b) => (compareTones(a.tone, b.tone) >= 0 ? a : b)))
}

export function tilesOf(tasks: readonly DashboardTaskRow[]): TaskTile[] {
  const groups = groupBy(tasks, (task) => (tasks.length > singleTilesMax ? `${task.service} ${task.state}` : task.id))
  return [...groups.values()]
    .map((group) => ({ task: group[0], count: group.length }))
    .sort(
      (a, b) =>
        compareTones(a.task.tone, b.task.tone) ||
        compareNames(a.task.serviceName, b.task.serviceName) ||
        a.task.slot - b.task.slot,
    )
}

/** No reds, yellows or greens: those mean trouble and health. */
const hues = [176, 196, 216, 236, 256, 276, 296]

/** Depends on the name alone, so that a service keeps its colour while others come and go. */
export function hueOf(name: string, among = hues): number {
  let hash = 0
  for (let at = 0; at < name.length; at++) hash = (hash * 31 + name.charCodeAt(at)) % 1_000_003
  return among[hash % among.length] as number
}

/** Consecutive replicas, such as `web.1` and `web.2`, get hues that are far apart. */
export function hueOfTask(name: string): number {
  return hueOf(name, [176, 270, 220, 320])
}

/** Trouble first. A service that the list of problems names counts as troubled, whatever its tasks do. */
export function sortedServices(services: readonly ServiceRow[], problems: readonly ProblemRow[]): ServiceRow[] {
  const ranks = ranksOf(problems)
  const rankOf = ({ id }: ServiceRow): number => ranks.get(id) ?? problems.length
  return [...services].sort((a, b) => rankOf(a) - rankOf(b) || compareTones(a.tone, b.tone) || compareNames(a.name, b.name))
}

/** Trouble first, then drained and paused nodes, then managers. */
export function sortedNodes(nodes: readonly NodeRow[], problems: readonly ProblemRow[]): NodeRow[] {
  const ranks = ranksOf(problems)
  const rankOf = ({ id }: NodeRow): number => ranks.get(id) ?? problems.length
  return [...nodes].sort(
    (a, b) =>
      compareTones(nodeTone(a), nodeTone(b)) ||
      rankOf(a) - rankOf(b) ||
      Number(a.availability === 'active') - Number(b.availability === 'active') ||
      Number(a.role === 'worker') - Number(b.role === 'worker') ||
      compareNames(a.name, b.name),
  )
}

/** The rank of the worst problem of each service and node. */
function ranksOf(problems: readonly ProblemRow[]): ReadonlyMap<string, number> {
  const worstLast = [...problems].sort((a, b) => b.rank - a.rank)
  return new Map(worstLast.flatMap(({ about, rank }) => about.map((id) => [id, rank])))
}
