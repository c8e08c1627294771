/**
 * The Docker API routes for the logs of containers, tasks and services. The next line is fetched only once the client has read
 * the previous one.
 */
import { messageOf } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { isTerminal } from '../../../model/tasks/task.js'
import type { LogLine } from '../../../protocol/contract/insight/logs.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import { type ApiRequest, type ApiResponse, type ApiRoute, type DockerApiDeps, route, stream } from '../route.js'
import { serviceTranslatorOf } from '../services/service-translator.js'
import { dockerTaskId } from '../services/task-id.js'
import { findTask } from '../services/tasks.js'
import { type ContainerFinder, undefinedIfNotFound } from './finder.js'
import { contentTypeOf, framed } from './frames.js'
import { containerOf } from './identity.js'
import { type DockerLogQuery, lineBytes, logQueryOf } from './log-format.js'

/** When a followed task has logged nothing for this long, check whether it has exited. */
const silenceMs = 1_000
/** Bounds the cache of task details, since a followed service keeps getting new tasks. At this size the cache is cleared. */
const knownTasksMax = 100_000

interface Source {
  readonly logQuery: DockerLogQuery
  readonly lines: AsyncIterable<LogLine>
  /** The container has a TTY, so lines are sent without Docker's stream headers. */
  readonly isRaw: boolean
  /** The attributes that `docker logs --details` prints before the line. Undefined drops the line. */
  detailsOf(line: LogLine): string | undefined | Promise<string | undefined>
}

export function logRoutes(deps: DockerApiDeps, finder: ContainerFinder): readonly ApiRoute[] {
  const { tasks, services } = deps.cluster
  return [
    route('GET /containers/{id}/logs', async (request) => {
      const logQuery = logQueryOf(request.query)
      const { task, template } = await finder.find(request)
      const lines = linesOfTask(deps, task, logQuery, request.signal)
      return logResponse(request, {
        logQuery,
        lines,
        isRaw: template.container?.tty ?? false,
        detailsOf: (line) => (isAbout(task, line) ? '' : undefined),
      })
    }),
    route('GET /tasks/{id}/logs', async (request) => {
      const logQuery = logQueryOf(request.query)
      const task = await findTask(deps, request.ref)
      const translated = await serviceTranslatorOf(deps).find(task.service)
      const isRaw = (containerOf(task, translated)?.template ?? translated?.service.spec.task)?.container?.tty ?? false
      const lines = linesOfTask(deps, task, logQuery, request.signal)
      return logResponse(request, {
        logQuery,
        lines,
        isRaw,
        detailsOf: (line) => (isAbout(task, line) ? detailsOf(task) : undefined),
      })
    }),
    route('GET /services/{id}/logs', async (request) => {
      const { query, ref, call, signal } = request
      const logQuery = logQueryOf(query)
      const { id, spec } = await services.get(ref, call)
      const listed = (await tasks.list({ service: id }, call)).items.filter(({ node }) => node !== undefined)
      const known = new Map<string, string | undefined>(listed.map((task) => [task.id, detailsOf(task)]))
      return logResponse(request, {
        logQuery,
        lines: services.logs(id, { ...logQuery.options, signal }),
        isRaw: spec.task.container?.tty ?? false,
        // `docker service logs` inspects the task of each line, and gives up if that fails. Nodes also keep lines of removed tasks.
        async detailsOf(line) {
          // A notice is a line that skein adds itself, so it is attributed to a task, preferably one on the node that it is
          // about.
          const task = line.notice
            ? (listed.find(({ nodeName }) => nodeName === line.node) ?? listed.find((each) => isAbout(each, line)))?.id
            : line.task
          if (task === undefined || known.has(task)) return known.get(task ?? '')
          if (known.size >= knownTasksMax) known.clear()
          const found = await tasks.get(task, call).catch(undefinedIfNotFound)
          return known.set(task, found && detailsOf(found)).get(task)
        },
      })
    }),
  ]
}

/**
 * Whether a line is relevant to the task. skein asks every node for logs, and adds an `unanswered` notice for each node that does
 * not respond. Only the notice about the task's own node matters.
 */
export function isAbout({ nodeName }: Pick<Task, 'nodeName'>, { notice, node }: Pick<LogLine, 'notice' | 'node'>): boolean {
  return notice !== 'unanswered' || node === nodeName
}

function detailsOf(task: Task): string {
  const { node = '', service } = task
  return `com.docker.swarm.node.id=${node},com.docker.swarm.service.id=${service},com.docker.swarm.task.id=${dockerTaskId(task)}`
}

function logResponse({ signal, minor }: ApiRequest, { logQuery, lines, isRaw, detailsOf }: Source): ApiResponse {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    try {
      for await (const line of lines) {
        // Drop notices about deleted lines, because Docker does not report log rotation.
        const isLeftOut = line.notice === 'deleted' || (logQuery.until !== undefined && line.at > logQuery.until)
        const details = isLeftOut ? undefined : await detailsOf(line)
        if (details !== undefined) yield lineBytes(line, logQuery, details, isRaw)
      }
    } catch (error) {
      if (!signal.aborted) yield framed('failure', Buffer.from(`Error grabbing logs: ${messageOf(error)}\n`), isRaw)
    }
  }
  return stream(contentTypeOf(isRaw, minor), chunks())
}

/**
 * Streams a task's log. Docker ends a followed log when the container exits, but skein's stream stays open, so this polls the
 * task's state.
 */
async function* linesOfTask(
  { cluster, clock }: DockerApiDeps,
  task: Task,
  logQuery: DockerLogQuery,
  signal: AbortSignal,
): AsyncGenerator<LogLine> {
  const { options, until } = logQuery
  const isPast = (): boolean => until !== undefined && clock.wallMs() > until.getTime()
  if (!options.follow || isTerminal(task.observed) || isPast())
    return yield* cluster.tasks.logs(task.id, { ...options, follow: false, signal })
  const over = new AbortController()
  const stop = (): void => over.abort()
  let last: LogLine | undefined
  let waitingSinceMs: number | undefined = clock.now()
  const isSilent = (): boolean => waitingSinceMs !== undefined && clock.now() - waitingSinceMs >= silenceMs
  const watch = async (): Promise<void> => {
    while (!over.signal.aborted) {
      await pause(clock, silenceMs, over.signal)
      if (isPast() && (isSilent() || (until && last && last.at > until))) stop()
      if (over.signal.aborted || !isSilent()) continue
      // Errors are ignored here, because the log stream reports a persistent failure itself.
      const now = await cluster.tasks
        .get(task.id, { signal })
        .catch(undefinedIfNotFound)
        .catch(() => task)
      if ((now === undefined || isTerminal(now.observed)) && isSilent()) stop()
    }
  }
  signal.addEventListener('abort', stop)
  try {
    signal.throwIfAborted()
    void watch()
    for await (last of cluster.tasks.logs(task.id, { ...options, signal: over.signal })) {
      waitingSinceMs = undefined
      yield last
      waitingSinceMs = clock.now()
    }
  } catch (error) {
    if (!over.signal.aborted) throw error
  } finally {
    signal.removeEventListener('abort', stop)
    stop()
  }
  // The last lines may still have been on their way.
  const rest = last === undefined ? options : { streams: options.streams, since: new Date(last.at.getTime() + 1) }
  try {
    if (!signal.aborted) yield* cluster.tasks.logs(task.id, { ...rest, follow: false, signal })
  } catch (error) {
    undefinedIfNotFound(error)
  }
}
