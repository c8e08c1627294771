/** The tables of `skein top`. Pure. */
import { listSome } from '../../../base/text/list-some.js'
import { formatMemory } from '../../../base/text/size-text.js'
import type { LiveUsage, NodeUsage, ServiceUsage, TaskUsage, UsageFigures } from '../../../protocol/contract/insight/usage.js'
import { namespaceColumn } from './output.js'
import { type Column, printable, table, truncateToWidth } from './print.js'

export const topSubjects = ['nodes', 'services', 'tasks'] as const
export type TopSubject = (typeof topSubjects)[number]

const sortMetrics = { cpu: 'cpus', memory: 'memoryBytes', requests: 'requestsPerSecond', name: undefined } as const
export type TopSortKey = keyof typeof sortMetrics
export const topSortKeys = Object.keys(sortMetrics) as readonly TopSortKey[]

export interface TopFrame {
  readonly nodes?: readonly NodeUsage[]
  readonly services?: readonly ServiceUsage[]
  readonly tasks?: readonly TaskUsage[]
  /** The nodes that have sent no metrics. */
  readonly unreported: readonly string[]
  readonly stale: boolean
  /** Why there are no tables. */
  readonly failure?: string
}

export interface TopScreen {
  readonly showsNamespaces?: boolean | undefined
  /** Default: no limit. */
  readonly width?: number
  readonly height?: number
}

const notesMax = 3

const format = (value: number | undefined, text: (value: number) => string): string => (value === undefined ? '-' : text(value))
const percent = (share: number): string => `${(share * 100).toFixed(1)}%`
const amount = (value: number): string => String(Math.abs(value) >= 100 ? Math.round(value) : Number(value.toPrecision(2)))
const duration = (ms: number): string => (ms >= 1_000 ? `${amount(ms / 1_000)}s` : `${amount(ms)}ms`)
const share = (part: number | undefined, total = 0): string =>
  total > 0 ? format(part, (used) => `${Math.round((100 * used) / total)}%`) : '-'

const metricColumns: readonly Column<UsageFigures>[] = [
  { head: 'CPU', text: ({ cpus }) => format(cpus, percent) },
  { head: 'MEMORY', text: ({ memoryBytes }) => format(memoryBytes, formatMemory) },
  { head: 'REQ/S', text: ({ requestsPerSecond }) => format(requestsPerSecond, amount) },
  { head: 'ERR/S', text: ({ errorsPerSecond }) => format(errorsPerSecond, amount) },
]
const latency: Column<UsageFigures> = { head: 'P95', text: ({ latencyP95Ms }) => format(latencyP95Ms, duration) }
const open: Column<LiveUsage> = {
  head: 'OPEN',
  text: ({ connections, requestsInFlight = 0 }) => format(connections, (count) => String(count + requestsInFlight)),
}
const tasks: Column<{ readonly tasks: number }> = { head: 'TASKS', text: (item) => String(item.tasks) }
const gauge: Column<ServiceUsage | TaskUsage> = { head: 'METRIC', text: ({ metric }) => format(metric, amount) }

const nodeColumns: readonly Column<NodeUsage>[] = [
  { head: 'NODE', text: ({ name }) => name },
  tasks,
  ...metricColumns,
  open,
  { head: 'HOST CPU', text: ({ hostCpus, capacity }) => share(hostCpus, capacity?.cpus) },
  { head: 'HOST MEMORY', text: ({ hostMemoryBytes, capacity }) => share(hostMemoryBytes, capacity?.memoryBytes) },
]
const serviceColumns: readonly Column<ServiceUsage>[] = [
  { head: 'SERVICE', text: ({ name }) => name },
  tasks,
  ...metricColumns,
  latency,
  open,
]
const taskColumns: readonly Column<TaskUsage>[] = [
  { head: 'TASK', text: ({ name }) => name },
  { head: 'NODE', text: ({ nodeName }) => nodeName },
  ...metricColumns,
  latency,
]

/** The largest first, and unknown metrics last. Equal rows keep their order, which is by name. */
export function sortByUsage<Item extends UsageFigures>(items: readonly Item[], by: TopSortKey): readonly Item[] {
  const metric = sortMetrics[by]
  return metric === undefined ? items : items.toSorted((a, b) => (b[metric] ?? -1) - (a[metric] ?? -1))
}

/** The tables share the screen's height. Rows that a short table does not need go to the others. */
export function topLines(
  frame: TopFrame,
  { showsNamespaces, width, height = Number.POSITIVE_INFINITY }: TopScreen,
): readonly string[] {
  const ofWorkload = <Item extends ServiceUsage | TaskUsage>(items: readonly Item[], columns: readonly Column<Item>[]) => {
    const hasGauge = items.some(({ metric, metricFault }) => (metric ?? metricFault) !== undefined)
    return linesOf(items, [...(showsNamespaces ? [namespaceColumn] : []), ...columns, ...(hasGauge ? [gauge] : [])])
  }
  const notes = notesOf(frame)
  const tables = [
    frame.nodes && linesOf(frame.nodes, nodeColumns),
    frame.services && ofWorkload(frame.services, serviceColumns),
    frame.tasks && ofWorkload(frame.tasks, taskColumns),
  ].filter((lines) => lines !== undefined)
  let left = height - (notes.length > 0 ? notes.length + 1 : 0) - (tables.length - 1)
  for (const [index, lines] of tables.toSorted((a, b) => a.length - b.length).entries()) {
    const rowsMax = Math.max(2, Math.floor(left / (tables.length - index)))
    if (lines.length > rowsMax) lines.splice(rowsMax - 1, lines.length, `… and ${lines.length - rowsMax + 1} more`)
    left -= lines.length
  }
  return [notes, ...tables]
    .filter((lines) => lines.length > 0)
    .flatMap((lines, index) => (index === 0 ? lines : ['', ...lines]))
    .slice(0, height)
    .map((line) => (width === undefined ? line : truncateToWidth(line, width)))
}

function linesOf<Item>(items: readonly Item[], columns: readonly Column<Item>[]): string[] {
  return table(items, columns, { width: undefined, paint: (_, text) => text })
    .trimEnd()
    .split('\n')
}

function notesOf({ failure, stale, unreported, services, tasks = [] }: TopFrame): readonly string[] {
  if (failure !== undefined) return [printable(`no metrics: ${failure}`)]
  const faults = (services ?? tasks).flatMap(({ name, metricFault }) =>
    metricFault === undefined ? [] : `${name}: ${metricFault}`,
  )
  return [
    ...(stale ? ['(stale: this manager has no quorum)'] : []),
    ...(unreported.length > 0 ? [`no metrics from ${listSome(unreported, { max: notesMax })}`] : []),
    ...faults.slice(0, notesMax),
  ].map(printable)
}
