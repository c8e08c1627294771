/** What the live demo shows, as plain lines that fit the terminal. Pure. */
import picocolors from 'picocolors'
import { isTerminal } from '../../../model/tasks/task.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import type { Liveness } from './liveness-reports.js'

/** One process of the demo at this moment. */
export interface DemoProcess {
  readonly name: string
  readonly role: 'manager' | 'worker'
  /** Its state according to the other peers' failure detectors. */
  readonly gossip: Liveness | undefined
  readonly lifecycle:
    | { readonly state: 'starting' }
    | { readonly state: 'running'; readonly pid: number }
    | { readonly state: 'dead' }
}

/** One moment of the demo, as people see it. */
export interface DemoFrame {
  /** Undefined until the cluster has been bootstrapped. */
  readonly status:
    | { readonly cluster: string; readonly term: number; readonly stale: boolean; readonly quorum: Quorum }
    | undefined
  readonly processes: readonly DemoProcess[]
  readonly nodes: readonly Node[]
  readonly tasks: readonly Task[]
  readonly events: readonly { readonly atMs: number; readonly text: string }[]
  /** The line about the published port. */
  readonly requests?: string | undefined
  readonly nowMs: number
  /** Columns and rows of the terminal; no line is longer, and there are no more lines. */
  readonly width: number
  readonly height: number
}

interface Quorum {
  readonly voters: number
  readonly reachable: number
}

/** The longest that fits is shown. The last may be cut off, so it begins with the way out. */
const keyLines = [
  '[k] kill the leader  [w] kill a worker  [r] revive  [+] [-] scale  [u] update  [b] bad  [q] quit',
  'kill [k] leader [w] worker; [r] revive [+] [-] [u] update [b] bad [q] quit',
  '[q]uit [k]ill [w]orker [r]evive [+] [-] [u]pdate [b]ad',
]
/** A narrower terminal omits the ROLE column. The node names show the role too. */
const roleWidthMin = 90
const eventsMax = 8
const eventsLeast = 2

/** The two tables side by side, the last events and the keys; plain text, one string per line. */
export function drawDemoFrame(frame: DemoFrame): readonly string[] {
  const { width, height } = frame
  const nodes = nodeLines(frame)
  // The headline, the requests, the keys and two blank lines always show. The task table shrinks first, down to the node table's height.
  const rowsMax = Math.max(0, height - 5)
  const tasks = clip(taskLines(frame), Math.max(nodes.length, rowsMax - eventsLeast))
  const left = Math.max(...nodes.map((line) => line.length)) + 4
  const both = Array.from({ length: Math.max(nodes.length, tasks.length) }, (_, at) =>
    `${(nodes[at] ?? '').padEnd(left)}${tasks[at] ?? ''}`.trimEnd(),
  )
  const eventCount = Math.min(eventsMax, Math.max(0, rowsMax - both.length))
  const events = frame.events
    .slice(frame.events.length - Math.min(eventCount, frame.events.length))
    .map(({ atMs, text }) => ` ${(atMs / 1_000).toFixed(1).padStart(5)}s  ${text}`)
  const foot = keyLines.find(({ length }) => length < width) ?? keyLines.at(-1)
  const lines = [headline(frame), frame.requests ?? '', ...both, '', ...events, '', ` ${foot}`]
  return lines.slice(0, height).map((line) => line.slice(0, width))
}

/** Rewrites the screen in place; the state is in the text, colour only helps. */
export function paint(lines: readonly string[], pc = picocolors.createColors(picocolors.isColorSupported)): string {
  const coloured = lines.map((line, at) =>
    at === 0
      ? pc.bold(line.replace(/no leader.*/, pc.red('$&')))
      : line
          .replace('★ leader', pc.green('★ leader'))
          .replace(/\b(dead|lost)\b/g, pc.red('$1'))
          .replace(/\b(pending|suspects?)\b/g, pc.yellow('$1')),
  )
  return `\u001b[H${coloured.map((line) => `${line}\u001b[K`).join('\n')}\u001b[J`
}

function headline({ status, processes, width }: DemoFrame): string {
  const managers = processes.filter(({ role }) => role === 'manager').length
  const cluster = status === undefined ? 'bootstrapping a cluster' : `cluster ${status.cluster.slice(0, 4)}…`
  const head = `skein demo · ${cluster} · ${managers} managers, ${processes.length - managers} workers`
  if (status === undefined || !status.stale) return head
  const alarm = ` · no leader: ${status.quorum.reachable} of ${status.quorum.voters} managers`
  return (head.length + alarm.length > width ? 'skein demo' : head) + alarm
}

function nodeLines({ processes, nodes, status, width }: DemoFrame): readonly string[] {
  const rows = processes.map(({ name, role, gossip, lifecycle }) => {
    const node = nodes.find((each) => each.name === name)
    const raft = node === undefined || lifecycle.state !== 'running' ? '–' : node.leader ? `★ leader t${status?.term}` : node.raft
    const tasks = lifecycle.state === 'dead' ? 0 : (node?.tasks ?? 0)
    return [
      name,
      lifecycle.state === 'running' ? String(lifecycle.pid) : lifecycle.state,
      role,
      raft ?? '–',
      gossip ?? '–',
      String(tasks),
    ]
  })
  const head = ['NODE', 'PID', 'ROLE', 'RAFT', 'GOSSIP', 'TASKS']
  return columns([head, ...rows].map((row) => row.filter((_, at) => width >= roleWidthMin || head[at] !== 'ROLE')))
}

function taskLines({ tasks, processes, nowMs }: DemoFrame): readonly string[] {
  // A task dies with its peer, but the cluster's record is updated only later, and not at all without a quorum.
  const isLost = ({ nodeName, observed }: Task): boolean =>
    !isTerminal(observed) && processes.some(({ name, lifecycle }) => name === nodeName && lifecycle.state === 'dead')
  // Each replica shows its live tasks (two while one replaces the other), or else its newest task.
  const isLive = ({ desired, observed, away }: Task): boolean =>
    (desired === 'running' || desired === 'ready') && !isTerminal(observed) && !away
  const hides = (other: Task, task: Task): boolean =>
    other.name === task.name && (isLive(other) || other.generation > task.generation)
  const newest = tasks.filter((task) => isLive(task) || !tasks.some((other) => hides(other, task)))
  const rows = newest
    .filter(({ desired }) => desired !== 'remove')
    .map((task) => [
      task.name,
      task.nodeName ?? '–',
      isLost(task) ? 'lost' : task.observed,
      isLost(task) ? '–' : `${Math.max(0, Math.round((nowMs - task.updatedAt.getTime()) / 1_000))}s`,
    ])
  return rows.length === 0 ? [] : columns([['TASK', 'NODE', 'STATE', 'SINCE'], ...rows])
}

/** At most `most` lines; the last one then says how many are not shown. */
function clip(lines: readonly string[], most: number): readonly string[] {
  if (lines.length <= most) return lines
  return [...lines.slice(0, most - 1), `… and ${lines.length - most + 1} more`]
}

function columns(rows: readonly (readonly string[])[]): readonly string[] {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => (row[column] ?? '').length)))
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd((widths[column] ?? 0) + 2))
      .join('')
      .trimEnd(),
  )
}
