/**
 * Collects a service's logs on a manager, including the lines that nodes have retained from tasks that the cluster no longer
 * lists. Every node is asked, because the store does not record where such tasks ran. Notices are extra lines that tell the
 * reader what is missing.
 */

import { setMaxListeners } from 'node:events'
import { Readable } from 'node:stream'
import { abortable } from '../../../../base/async/abort.js'
import { Channel } from '../../../../base/async/channel.js'
import { mergeSorted } from '../../../../base/async/merge-sorted.js'
import { messageOf } from '../../../../base/errors.js'
import { HeapShare } from '../../../../base/heap-share.js'
import { setImmediate } from '../../../../base/timers.js'
import type { Node } from '../../../../model/nodes/node.js'
import { invalidOption } from '../../../../model/options.js'
import { parseTaskId, type Task, taskId } from '../../../../model/tasks/task.js'
import {
  BoundedLines,
  isSearch,
  linesPerTick,
  searchResultBuffer,
  sizeOf,
  tailLimit,
} from '../../../../protocol/contract/insight/log-search.js'
import type { LogLine, LogRequest, NodeLine } from '../../../../protocol/contract/insight/logs.js'
import type { ControlDeps } from '../deps.js'
import { cutLine, type LogSources, mergeLogs, noticeLine, tailedLine, unavailableLine, withExtraLine } from './merge-logs.js'

export type LogDeps = Pick<ControlDeps, 'store' | 'agentLogs' | 'clock'>

export interface LogScope {
  readonly service: string
  /** Narrows the scope to one slot (replica), or to one task of it. Empty for the whole service. */
  readonly kept: LogRequest['kept'] & object
  /** When the service or task was created. Log deletions before that time cannot affect it. */
  readonly createdAtMs?: number | undefined
  /** `tail` counts over all tasks of a replica. In Compose mode they share one container, and Docker counts per container. */
  readonly tailsReplicas?: boolean
  /** The tasks in the scope that the cluster lists now. */
  tasks(): readonly Task[]
}

interface Sources extends Omit<LogDeps, 'store'> {
  readonly share?: HeapShare
  readonly nodes: Iterable<NodeLogResponse['node']>
  readonly listed: readonly { readonly id: string; readonly node: string | undefined }[]
}

interface NodeLogResponse {
  readonly node: Pick<Node, 'id' | 'name' | 'state'>
  /** Lines up to this time may be deleted. */
  readonly deletedMs?: number
  /** The node's time when it began to respond. */
  readonly beganMs?: number | undefined
  /** Why the node stopped early: its response reached the size limit (`full`), or its time ran out (`late`). */
  readonly cut?: NodeLine['mark']
  readonly failure?: string
}

/**
 * The time for a node's first response, which it sends before it reads anything. A plain read waits long only for the nodes of listed
 * tasks, so that an unrelated node that hangs hardly delays it.
 */
const firstResponseMs = { search: 5_000, listed: 30_000, other: 2_000 }
/** The time for a node's whole response, or for each line that it streams. A node ends its own scan after 15 s. */
const fullResponseMs = { search: 25_000, plain: 300_000 }
/** The lines of one node that may wait for a slow reader. */
const waitingCharsMax = 32 * 1024

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function rejectConflicts({ follow, untilMs, head, tail, access }: LogRequest): void {
  if (follow && untilMs !== undefined)
    throw invalidOption('until', 'until does not go with follow; leave one of them out', new Date(untilMs))
  if (head !== undefined && (follow || access || tail !== undefined))
    throw invalidOption('head', 'head does not go with follow, tail or access; leave one of them out', head)
}

/** Yields the existing lines sorted by time, then the notices, and with `follow` then the new lines. */
export async function* retainedLogs(
  deps: LogDeps,
  scope: LogScope,
  request: LogRequest,
  signal: AbortSignal | undefined,
): AsyncGenerator<LogLine> {
  const share = new HeapShare()
  try {
    const followed = yield* existingLines(deps, scope, request, share, signal)
    share.release()
    if (followed !== undefined) yield* mergeLogs(followed, request, signal)
  } finally {
    share.release()
  }
}

/** Returns what a reader that follows reads next. */
async function* existingLines(
  deps: LogDeps,
  scope: LogScope,
  request: LogRequest,
  share: HeapShare,
  signal: AbortSignal | undefined,
): AsyncGenerator<LogLine, LogSources | undefined> {
  const { store, agentLogs: open, clock } = deps
  const requestedMs = clock.wallMs()
  // A request with `grep`, `until` or `head` is a search. Any other is a plain read.
  const searches = isSearch(request)
  const tasks = scope.tasks()
  const listed = tasks.map((task) => ({ id: taskId(task), node: task.node }))
  const stopped = AbortSignal.any(signal ? [signal] : [])
  setMaxListeners(0, stopped) // each node adds a listener
  const sources = { clock, agentLogs: open, nodes: store.view().nodes(), listed, share }
  const isStreamed = !searches && request.tail === undefined
  const { lines, notices, responses } = isStreamed
    ? yield* streamLogs(sources, scope, request, stopped)
    : await gatherLogs(sources, scope, request, stopped)
  if (stopped.aborted) return undefined
  const byNode = new Map<string | undefined, NodeLogResponse>(responses.map((response) => [response.node.id, response]))
  if (!searches && !request.follow) {
    for (const task of tasks) {
      const { node, failure } = byNode.get(task.node) ?? {}
      if (node && failure !== undefined) lines.push(unavailableLine(taskId(task), node.name, failure))
    }
  }
  // The responses have the earlier lines of these tasks. Tasks that come later are followed from their start.
  const covered = new Set(scope.tasks().map(({ handle }) => handle))
  for (const [index, line] of lines.sort(byTime).entries()) {
    if (index % linesPerTick === linesPerTick - 1) await setImmediate()
    if (stopped.aborted) return undefined
    yield line
  }
  yield* notices
  if (!request.follow) return undefined
  const { tail: _, ...untailed } = withExtraLine(request)
  const requestFor = (task: string, node: string): LogRequest => {
    const { beganMs, failure } = byNode.get(node) ?? {}
    if (!covered.has(store.view().taskById(task)?.handle ?? -1)) return untailed
    if (!searches && failure !== undefined && beganMs === undefined) return request
    return { ...untailed, sinceMs: Math.max(request.sinceMs ?? 0, beganMs ?? requestedMs) }
  }
  return { store, clock, tasks: scope.tasks, requestFor, open }
}

const byTime = (a: LogLine, b: LogLine): number => a.at.getTime() - b.at.getTime()

/** Yields the nodes' existing lines in the order of time, as fast as the reader takes them. Returns the rest as `gatherLogs` does. */
async function* streamLogs(sources: Sources, scope: LogScope, request: LogRequest, signal: AbortSignal) {
  const over = new AbortController()
  const stopped = AbortSignal.any([signal, over.signal])
  setMaxListeners(0, stopped)
  const hosts = new Set(sources.listed.map(({ node }) => node))
  const unsorted = new BoundedLines<LogLine>(tailLimit, Infinity, 'newest', sources.share)
  const queries = Array.from(sources.nodes, (node) => {
    const items = new Channel<LogLine>(waitingCharsMax, sizeOf)
    const sorted = Promise.withResolvers<undefined>()
    const take = (line: LogLine, isSorted: boolean) => {
      if (!isSorted) return unsorted.add(line)
      sorted.resolve(undefined)
      return items.push(line)
    }
    const firstMs = firstResponseMs[hosts.has(node.id) && !request.follow ? 'listed' : 'other']
    const response = queryNode(sources, node, scope, withExtraLine(request), { firstMs, take, signal: stopped })
    return { items, response: response.finally(() => items.end()), begun: Promise.race([sorted.promise, response]) }
  })
  try {
    await Promise.all(queries.map(({ begun }) => begun))
    const { lines, isCut } = unsorted.result()
    let count = 0
    for await (const line of mergeSorted([...queries, { items: Readable.from(lines) }], ({ at }: LogLine) => at.getTime())) {
      if (++count % linesPerTick === 0) await setImmediate()
      if (signal.aborted) break
      yield line
    }
    const responses = await Promise.all(queries.map(({ response }) => response))
    const reportsCoverage = request.coverage || request.sinceMs !== undefined || request.streams !== undefined
    const notices = [...nodeNotices(responses, reportsCoverage ? 'name-nodes' : 'cuts-only')]
    if (reportsCoverage) notices.push(...deletedNotice(responses, Math.max(request.sinceMs ?? 1, scope.createdAtMs ?? 1)))
    if (isCut || responses.some(({ cut }) => cut === 'full')) notices.push(cutLine(request))
    return { lines: [] as LogLine[], notices, responses }
  } finally {
    over.abort()
    for (const { items } of queries) items.end()
  }
}

/** Returns the nodes' existing lines, sorted by time, and the notices about what is missing. */
export async function gatherLogs(sources: Sources, scope: LogScope, request: LogRequest, signal: AbortSignal) {
  const searches = isSearch(request)
  const hosts = new Set(sources.listed.map(({ node }) => node))
  // In a plain read, the nodes apply `tail` to each listed task. All other tasks count as one.
  const listed = new Set(searches ? [] : sources.listed.map(({ id, node }) => `${id} ${node}`))
  const together = searches
    ? searchResultBuffer<LogLine>(request, sources.share)
    : new BoundedLines<LogLine>(tailLimit, request.tail, 'newest', sources.share)
  const apart = new BoundedLines<LogLine>(tailLimit, Infinity, 'newest', sources.share)
  // By node: how far its lines reach from the requested end, as a time multiplied by `sign`.
  const reached = new Map<string, number>()
  const { sign } = together
  const responses = await Promise.all(
    Array.from(sources.nodes, (node) => {
      const timeoutKind = searches ? 'search' : hosts.has(node.id) && !request.follow ? 'listed' : 'other'
      const take = (line: LogLine): void => {
        const buffer = listed.has(`${line.task} ${node.id}`) ? apart : together
        buffer.add(line)
        reached.set(node.id, Math.min(reached.get(node.id) ?? Infinity, sign * line.at.getTime()))
      }
      return queryNode(sources, node, scope, withExtraLine(request), { firstMs: firstResponseMs[timeoutKind], take, signal })
    }),
  )
  // A busy node cuts its response sooner than the others. A page must end there too, or the next one would skip its lines.
  const cuts = responses.map(({ node, cut }) => (searches && cut === 'full' ? reached.get(node.id) : undefined) ?? -Infinity)
  const gathered = together.result()
  const ofListed = apart.result()
  const floorMs = Math.max(...cuts)
  const ofAll = { ...gathered, lines: gathered.lines.filter(({ at }) => sign * at.getTime() >= floorMs) }
  const found = [...ofAll.lines, ...ofListed.lines]
  const lines =
    scope.tailsReplicas && !searches
      ? tailOfEach(found.sort(byTime), request.tail, (task) => parseTaskId(task)?.slot)
      : [...ofAll.lines, ...tailOfEach(ofListed.lines, request.tail, (task) => task)].sort(byTime)
  const reportsCoverage = request.coverage || searches || request.sinceMs !== undefined || request.streams !== undefined
  const notices = [...nodeNotices(responses, reportsCoverage ? 'name-nodes' : 'cuts-only')]
  const isCut = ofAll.isCut || ofListed.isCut || responses.some(({ cut }) => cut === 'full')
  // Deleted lines do not matter to a response that has no room for them.
  const isFull = request.head === undefined && (isCut || lines.length >= (request.tail ?? Infinity))
  const fromMs = isFull ? (lines[0]?.at.getTime() ?? Infinity) : Math.max(request.sinceMs ?? 1, scope.createdAtMs ?? 1)
  if (reportsCoverage) notices.push(...deletedNotice(responses, fromMs))
  if (request.coverage && (ofAll.isTailed || lines.length < found.length)) notices.push(tailedLine(request))
  if (isCut) notices.push(cutLine(request))
  return { lines, notices, responses }
}

function tailOfEach(lines: readonly LogLine[], tail: number | undefined, groupOf: (task: string) => unknown): LogLine[] {
  if (tail === undefined) return [...lines]
  const counts = new Map<unknown, number>()
  const isWanted = ({ task }: LogLine): boolean => {
    const group = groupOf(task)
    const count = counts.get(group) ?? 0
    counts.set(group, count + 1)
    return count < tail
  }
  return lines.toReversed().filter(isWanted).reverse()
}

/** One notice for all nodes, with the time from which every node has its lines. */
function deletedNotice(responses: readonly NodeLogResponse[], fromMs: number): LogLine[] {
  const [{ node, deletedMs = 0 } = {}] = responses.toSorted((a, b) => (b.deletedMs ?? 0) - (a.deletedMs ?? 0))
  if (node === undefined || deletedMs < fromMs) return []
  const time = new Date(deletedMs).toISOString()
  return [
    noticeLine(
      'deleted',
      node.name,
      `lines up to ${time} may be missing: ${node.name} deletes old lines (--log-keep, --log-size)`,
    ),
  ]
}

function* nodeNotices(responses: readonly NodeLogResponse[], extent: 'name-nodes' | 'cuts-only'): Generator<LogLine> {
  for (const { node, failure, cut, beganMs } of responses) {
    const { name } = node
    if (cut === 'late')
      yield noticeLine('cut', name, `${name} ran out of time before it had read all lines; narrow --since and --until`)
    // A response that breaks off has been cut too.
    if (failure === undefined || (extent === 'cuts-only' && beganMs === undefined)) continue
    yield noticeLine('unanswered', name, `${name} did not respond: ${failure}`)
  }
}

/** Never rejects. */
async function queryNode(
  { agentLogs, clock }: Sources,
  node: NodeLogResponse['node'],
  { service, kept, createdAtMs }: LogScope,
  request: LogRequest,
  {
    firstMs,
    take,
    signal,
  }: { readonly firstMs: number; take(line: LogLine, isSorted: boolean): void | Promise<void>; readonly signal: AbortSignal },
): Promise<NodeLogResponse> {
  if (node.state === 'down') return { node, failure: 'the node is down' }
  const stop = new AbortController()
  const abort = (): void => stop.abort()
  let [beganMs, cut]: [number | undefined, NodeLine['mark']] = [undefined, undefined]
  let [deletedMs, isSorted, taken, isPaused] = [0, false, 0, false]
  let cancel = clock.after(firstMs, abort)
  const totalMs = fullResponseMs[isSearch(request) ? 'search' : 'plain']
  // A stream lasts as long as its reader takes, so only the node's own silence ends it.
  const watch = (before: number): (() => void) =>
    clock.after(totalMs, () => {
      if (isSorted && (isPaused || taken !== before)) cancel = watch(taken)
      else abort()
    })
  const read = async (): Promise<void> => {
    // Lines with a `mark` are control messages. The first `begin` has the node's time. A second one says up to when lines may
    // have been deleted, for disk space (`deletedMs`) or for their age (`agedMs`).
    for await (const { mark, task = '', isSorted: isFirstSorted, ...line } of agentLogs(
      node.id,
      service,
      { ...request, kept },
      stop.signal,
    )) {
      if (stop.signal.aborted) return
      if (mark === undefined && parseTaskId(task)?.service === service) {
        isPaused = true
        const room = take({ ...line, task, node: node.name }, isSorted)
        if (room !== undefined) await room
        isPaused = false
        taken++
      } else if (mark !== 'begin') cut ??= mark
      else if (beganMs === undefined) {
        beganMs = line.at.getTime()
        cancel()
        isSorted = isFirstSorted === true
        cancel = watch(0)
      } else deletedMs = Math.max(line.deletedMs ?? 0, (createdAtMs ?? request.sinceMs) === undefined ? 0 : (line.agedMs ?? 0))
    }
  }
  signal.addEventListener('abort', abort)
  try {
    await abortable(read(), stop.signal, 'logs')
    return { node, beganMs, cut, deletedMs }
  } catch (error) {
    if (stop.signal.aborted)
      return { node, beganMs, failure: `it took over ${(beganMs === undefined ? firstMs : totalMs) / 1000} s` }
    return { node, beganMs, failure: messageOf(error) }
  } finally {
    cancel()
    signal.removeEventListener('abort', abort)
  }
}
