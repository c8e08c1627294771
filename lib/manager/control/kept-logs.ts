/** Gathers the lines that the nodes have of a service. Every node is asked, because no table says where its tasks once ran. */
import { setMaxListeners } from 'node:events'
import { abortable } from '../../base/abort.js'
import { isSkeinError, messageOf } from '../../base/errors.js'
import { setImmediate } from '../../base/timers.js'
import { isSearch, type LogLimit, linesPerTurn, NewestLines, searchLimit } from '../../contract/log-search.js'
import type { LogLine, LogRequest, NodeLine } from '../../contract/logs.js'
import type { Node } from '../../model/node.js'
import { parseTaskId, type Task, taskId } from '../../model/task.js'
import { charsMax, cutLine, mergeLogs, noticeLine, unavailableLine } from './merge-logs.js'
import type { ControlWorld } from './world.js'

export type LogWorld = Pick<ControlWorld, 'store' | 'agentLogs' | 'clock'>

export interface LogScope {
  readonly service: string
  readonly kept: LogRequest['kept'] & object
  /** The tasks in the scope that the cluster lists now. */
  tasks(): readonly Task[]
}

interface Answer {
  readonly node: Node
  /** The node's time when it began to answer. */
  readonly beganMs?: number | undefined
  readonly cut?: NodeLine['mark']
  readonly failure?: string
  readonly isOlder?: boolean
}

/**
 * The time for a node's first answer, which it sends before it reads anything. A plain read waits long only for the nodes of listed
 * tasks, so that an unrelated node that hangs hardly delays it.
 */
const firstAnswerMs = { search: 5_000, listed: 30_000, other: 2_000 }
/** The time for a node's whole answer. A node ends its own scan after 15 s. */
const wholeAnswerMs = { search: 25_000, plain: 300_000 }
const readLimit: LogLimit = { lines: Infinity, chars: charsMax / 2 }

/** Yields the present lines sorted by time, then the notices, and with `follow` then the new lines. */
export async function* keptLogs(
  world: LogWorld,
  scope: LogScope,
  request: LogRequest,
  signal: AbortSignal | undefined,
): AsyncGenerator<LogLine> {
  const { store, agentLogs: open, clock } = world
  const askedMs = clock.wallMs()
  const searches = isSearch(request)
  const tasks = scope.tasks()
  const listed = new Set(tasks.map((task) => `${taskId(task)} ${task.node}`))
  const hosts = new Set(tasks.map(({ node }) => node))
  // In a plain read, the nodes apply `tail` to each listed task. All other tasks count as one.
  const together = new NewestLines<LogLine>(searches ? searchLimit : readLimit, request.tail)
  const apart = new NewestLines<LogLine>(readLimit)
  const stopped = AbortSignal.any(signal ? [signal] : [])
  setMaxListeners(0, stopped) // each node adds a listener
  const answers = await Promise.all(
    Array.from(store.view().nodes(), (node) => {
      const patience = searches ? 'search' : hosts.has(node.id) && !request.follow ? 'listed' : 'other'
      const take = (line: LogLine): void => (!searches && listed.has(`${line.task} ${node.id}`) ? apart : together).add(line)
      return ask(world, node, scope, request, { firstMs: firstAnswerMs[patience], take, signal: stopped })
    }),
  )
  if (stopped.aborted) return
  const byNode = new Map<string | undefined, Answer>(answers.map((answer) => [answer.node.id, answer]))
  if (!searches && !request.follow) {
    // A node of an earlier release has only the lines of listed tasks.
    const onOlder = () => tasks.filter(({ node }) => byNode.get(node)?.isOlder)
    for await (const line of mergeLogs({ store, clock, tasks: onOlder, open }, request, signal)) apart.add(line)
    for (const task of tasks) {
      const { node, failure, isOlder } = byNode.get(task.node) ?? {}
      if (node && failure !== undefined && !isOlder) apart.add(unavailableLine(taskId(task), node.name, failure))
    }
  }
  // The answers have the earlier lines of these tasks. Tasks that come later are followed from their start.
  const answered = new Set(scope.tasks().map(({ handle }) => handle))
  const results = [together.result(), apart.result()]
  const sorted = results.flatMap(({ lines }) => lines).sort((a, b) => a.at.getTime() - b.at.getTime())
  for (const [index, line] of sorted.entries()) {
    if (index % linesPerTurn === linesPerTurn - 1) await setImmediate()
    if (stopped.aborted) return
    yield line
  }
  const isFiltered = searches || request.sinceMs !== undefined || request.streams !== undefined
  yield* notices(answers, isFiltered ? 'name-nodes' : 'cuts-only')
  if (results.some(({ isCut }) => isCut) || answers.some(({ cut }) => cut === 'full')) yield cutLine()
  if (!request.follow) return
  const { tail: _, ...untailed } = request
  const requestFor = (task: string, node: string): LogRequest => {
    const { beganMs, failure } = byNode.get(node) ?? {}
    if (!answered.has(store.view().taskById(task)?.handle ?? -1)) return untailed
    if (!searches && failure !== undefined && beganMs === undefined) return request
    return { ...untailed, sinceMs: Math.max(request.sinceMs ?? 0, beganMs ?? askedMs) }
  }
  const followed = () => scope.tasks().filter(({ node }) => !(searches && byNode.get(node)?.isOlder))
  yield* mergeLogs({ store, clock, tasks: followed, requestFor, open }, request, signal)
}

function* notices(answers: readonly Answer[], extent: 'name-nodes' | 'cuts-only'): Generator<LogLine> {
  for (const { node, failure, isOlder, cut } of answers) {
    const { name } = node
    if (cut === 'late')
      yield noticeLine('cut', name, `${name} ran out of time before its older lines; narrow --since and --until`)
    if (failure === undefined || extent === 'cuts-only') continue
    const words = isOlder ? 'runs an earlier release, which cannot search; upgrade it' : `did not answer: ${failure}`
    yield noticeLine('unanswered', name, `${name} ${words}`)
  }
}

/** Never rejects. */
async function ask(
  { agentLogs, clock }: LogWorld,
  node: Node,
  { service, kept }: LogScope,
  request: LogRequest,
  { firstMs, take, signal }: { readonly firstMs: number; readonly take: (line: LogLine) => void; readonly signal: AbortSignal },
): Promise<Answer> {
  if (node.state === 'down') return { node, failure: 'the node is down' }
  const stop = new AbortController()
  const abort = (): void => stop.abort()
  let [beganMs, cut]: [number | undefined, NodeLine['mark']] = [undefined, undefined]
  let cancel = clock.after(firstMs, abort)
  const wholeMs = wholeAnswerMs[isSearch(request) ? 'search' : 'plain']
  const read = async (): Promise<void> => {
    for await (const { mark, task = '', ...line } of agentLogs(node.id, service, { ...request, kept }, stop.signal)) {
      if (stop.signal.aborted) return
      if (mark === undefined && parseTaskId(task)?.service === service) take({ ...line, task, node: node.name })
      else if (mark !== 'begin') cut ??= mark
      else if (beganMs === undefined) {
        beganMs = line.at.getTime()
        cancel()
        cancel = clock.after(wholeMs, abort)
      }
    }
  }
  signal.addEventListener('abort', abort)
  try {
    await abortable(read(), stop.signal, 'logs')
    return { node, beganMs, cut }
  } catch (error) {
    if (stop.signal.aborted)
      return { node, beganMs, failure: `it took over ${(beganMs === undefined ? firstMs : wholeMs) / 1000} s` }
    // An earlier release refuses the request's new field, or takes the service's id for that of a task.
    const isOlder = isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION') || isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')
    return { node, beganMs, failure: messageOf(error), isOlder }
  } finally {
    cancel()
    signal.removeEventListener('abort', abort)
  }
}
