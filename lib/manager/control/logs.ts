import { setMaxListeners } from 'node:events'
import type { LogRequest } from '../../api/control.js'
import type { LogLine } from '../../api/types.js'
import { type Deferred, deferred } from '../../base/deferred.js'
import { isSkeinError, messageOf } from '../../base/errors.js'
import { isTerminal, type Task, taskId } from '../../model/task.js'
import type { Store } from '../../store/store.js'

type Line = Omit<LogLine, 'task' | 'node'>

export interface LogSources {
  readonly store: Pick<Store, 'view' | 'onChange'>
  /** The tasks whose lines are asked for, as of now. */
  tasks(): readonly Task[]
  open(task: string, node: string, signal: AbortSignal): AsyncIterable<Line>
}

/** Of lines waiting for a slow reader; past it the nodes wait. */
const waitingCharsMax = 256 * 1024
/** Of all lines of one answer. */
const charsMax = 256 * 1024 * 1024

/**
 * The lines of several tasks as one stream. Without `follow` they come sorted by time and the stream ends; with it they come as they
 * arrive, tasks that appear later join in, and the stream ends with the signal. A node that cannot be asked is named in a line of its own.
 */
export async function* mergeLogs(
  sources: LogSources,
  request: LogRequest,
  signal: AbortSignal | undefined,
): AsyncGenerator<LogLine> {
  const stop = new AbortController()
  setMaxListeners(0, stop.signal) // one for each task whose lines are asked for
  const onAbort = (): void => stop.abort(signal?.reason)
  signal?.addEventListener('abort', onAbort, { once: true })
  if (signal?.aborted) onAbort()
  const lines = new Channel<LogLine>(waitingCharsMax, sizeOf)
  const opened = new Set<string>()
  let open = 0
  const pump = async (task: Task, node: string): Promise<void> => {
    const id = taskId(task)
    let isEarly = false
    const nodeName = sources.store.view().node(node)?.name ?? node
    const named = (line: Line): LogLine => ({ ...line, task: id, node: nodeName })
    try {
      for await (const line of sources.open(id, node, stop.signal)) {
        if (stop.signal.aborted) return // leaving the loop ends the source too
        await lines.push(named(line))
      }
    } catch (error) {
      if (stop.signal.aborted) return
      // Its node has not heard of it yet, and it has said nothing: the next news of it leads here again.
      isEarly = isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') && !isTerminal(task.observed)
      if (isEarly) return
      const text = `[skein] the lines of ${id} on ${nodeName} are not to be had: ${messageOf(error)}`
      await lines.push(named({ stream: 'stderr', at: new Date(), text }))
    } finally {
      open--
      if (isEarly) {
        opened.delete(id)
        const isNews = sources.tasks().some(({ handle, version }) => handle === task.handle && version !== task.version)
        if (isNews && request.follow) openNew()
      }
      if (open === 0 && !request.follow) lines.end()
    }
  }
  const openNew = (): void => {
    for (const task of sources.tasks()) {
      if (task.node === undefined || opened.has(taskId(task))) continue
      opened.add(taskId(task))
      open++
      void pump(task, task.node) // never rejects: its errors become lines
    }
  }
  const unsubscribe = request.follow ? sources.store.onChange(openNew) : () => undefined
  stop.signal.addEventListener('abort', () => lines.end(), { once: true })
  try {
    openNew()
    if (open === 0 && !request.follow) return
    if (request.follow) yield* lines
    else yield* await sorted(lines, request.tail)
  } finally {
    unsubscribe()
    signal?.removeEventListener('abort', onAbort)
    stop.abort()
  }
}

/**
 * Of each task no more than `tail` lines, whatever its node sends; and no more of all than this manager can hold: the stream ends there, and
 * says so.
 */
async function sorted(lines: AsyncIterable<LogLine>, tail = Number.POSITIVE_INFINITY): Promise<readonly LogLine[]> {
  const byTask = new Map<string, LogLine[]>()
  let chars = 0
  for await (const line of lines) {
    const its = byTask.get(line.task) ?? []
    byTask.set(line.task, its)
    its.push(line)
    chars += sizeOf(line)
    if (its.length > tail) chars -= sizeOf(its.shift() as LogLine)
    if (chars <= charsMax) continue
    its.push({ ...line, stream: 'stderr', text: '[skein] more lines than fit into one answer: ask with follow, or for a tail' })
    break
  }
  return [...byTask.values()].flat().sort((a, b) => a.at.getTime() - b.at.getTime())
}

/** An empty line takes room too. */
const sizeOf = ({ text }: LogLine): number => text.length + 100

/** A bounded hand-over between several writers, who wait when it is full, and one reader. */
class Channel<T> implements AsyncIterable<T> {
  readonly #limit: number
  readonly #sizeOf: (item: T) => number
  #items: T[] = []
  #size = 0
  #ended = false
  #filled: Deferred<void> = deferred()
  #drained: Deferred<void> = deferred()

  constructor(limit: number, sizeOf: (item: T) => number) {
    this.#limit = limit
    this.#sizeOf = sizeOf
  }

  async push(item: T): Promise<void> {
    while (this.#size >= this.#limit && !this.#ended) await this.#drained.promise
    if (this.#ended) return
    this.#items.push(item)
    this.#size += this.#sizeOf(item)
    this.#filled.resolve()
  }

  end(): void {
    this.#ended = true
    this.#filled.resolve()
    this.#drained.resolve()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T> {
    for (;;) {
      const items = this.#items
      this.#items = []
      this.#size = 0
      this.#drained.resolve()
      this.#drained = deferred()
      yield* items
      if (this.#items.length > 0) continue
      if (this.#ended) return
      this.#filled = deferred()
      await this.#filled.promise
    }
  }
}
