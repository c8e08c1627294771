/**
 * The Docker API's `/events` stream. Past events come from the cluster's event history, and live ones from a watch on its state.
 * Live events for secrets and configs come from following the history instead.
 */
import { PassThrough, Readable } from 'node:stream'
import { timerMaxMs } from '../../base/clock.js'
import { isSkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { retry, retryClassOf } from '../../base/retry.js'
import type { Call } from '../../protocol/contract/call.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { ClusterEvent } from '../../protocol/contract/insight/events.js'
import type { Kind } from '../../protocol/contract/watch.js'
import { containerEventsOf } from './containers/events.js'
import { badRequest } from './errors.js'
import { type DockerEvent, eventLine, eventOfHistory, eventsOfChange, eventTerms, isWanted } from './event-json.js'
import { type ApiRequest, type ApiRoute, type DockerApiDeps, route, stream } from './route.js'

/**
 * Attempts to read the history and a matching store version. If the history keeps changing, the last attempt is used, and an
 * event may be sent both as a past and as a live one.
 */
const historyReadAttemptsMax = 3
const retryEveryMs = 500

export function eventRoutes(deps: DockerApiDeps): readonly ApiRoute[] {
  return [route('GET /events', (request) => openEvents(deps, request))]
}

async function openEvents(deps: DockerApiDeps, { query, signal, call }: ApiRequest) {
  const { cluster, clock } = deps
  const filters = query.filters(eventTerms)
  const [since, until] = [query.time('since'), query.time('until')]
  if (since && until && until < since)
    throw badRequest(`\`since\` time (${query.text('since')}) cannot be after \`until\` time (${query.text('until')})`)
  const wants = (...types: string[]): boolean => filters.exact('type', ...types)
  const ids = new KnownIds(deps, call)
  // All this precedes the headers, so that a client gets every change that it makes after them.
  const { history, version } = await readHistoryAndVersion(cluster, call)
  await Promise.all((['secret', 'config'] as const).filter((kind) => wants(kind)).map((kind) => ids.read(kind)))

  /** Retries a look-up after transient errors, so that the stream survives a leader election. */
  const despiteOutage = <T>(read: () => Promise<T>): Promise<T> =>
    retry(read, async (error) => {
      if (signal.aborted || retryClassOf(error) === undefined) throw error
      await pause(clock, retryEveryMs, signal)
    })

  async function* past(): AsyncGenerator<DockerEvent> {
    const events = history
      .flatMap((each) => eventOfHistory(each) ?? [])
      .filter(({ type, at }) => wants(type) && at >= (since ?? 0))
    for (const type of new Set(events.map((event) => event.type))) await ids.read(type)
    for (const event of events) if (until === undefined || event.at <= until) yield ids.identify(event)
  }

  async function* watched(over: AbortSignal): AsyncGenerator<DockerEvent> {
    const kinds: Kind[] = ['service', 'node', 'network']
    if (wants('container')) kinds.push('task')
    const ofContainers = containerEventsOf(deps)
    for await (const change of cluster.watch({ kinds, since: version, signal: over })) {
      if (change.type !== 'set' && change.type !== 'removed') continue
      const at = new Date(clock.wallMs())
      yield* eventsOfChange(change, at)
      yield* await despiteOutage(() => ofContainers(change, at))
    }
  }

  async function* ofPayloads(over: AbortSignal): AsyncGenerator<DockerEvent> {
    const last = history.at(-1)?.id ?? 0
    for await (const each of cluster.events({ follow: true, signal: over })) {
      const event = each.id > last && (each.kind === 'secret' || each.kind === 'config') ? eventOfHistory(each) : undefined
      if (event?.action === 'create') await despiteOutage(() => ids.read(event.type))
      if (event !== undefined) yield ids.identify(event)
    }
  }

  async function* lines(): AsyncGenerator<string> {
    if (since ?? until) for await (const event of past()) if (isWanted(event, filters)) yield eventLine(event)
    const leftMs = (until?.getTime() ?? Number.POSITIVE_INFINITY) - clock.wallMs()
    if (leftMs <= 0) return
    const late = new AbortController()
    if (leftMs <= timerMaxMs) void pause(clock, leftMs, signal).then(() => late.abort())
    const over = AbortSignal.any([signal, late.signal])
    for await (const event of merged([watched(over), ...(wants('secret', 'config') ? [ofPayloads(over)] : [])]))
      if (event.at >= (since ?? 0) && isWanted(event, filters)) yield eventLine(event)
  }

  return stream('application/json', lines())
}

/**
 * Reads the event history, and the store version from which to watch. The two match if the history is the same before and after
 * the version is read.
 */
async function readHistoryAndVersion(cluster: Cluster, call: Call) {
  const read = async (): Promise<readonly ClusterEvent[]> => {
    const events: ClusterEvent[] = []
    for await (const event of cluster.events(call)) events.push(event)
    return events
  }
  let before = await read()
  for (let tries = 1; ; tries++) {
    const { version } = await cluster.networks.list({ name: 'default' }, call)
    const history = await read()
    if (history.at(-1)?.id === before.at(-1)?.id || tries === historyReadAttemptsMax) return { history, version }
    before = history
  }
}

/** Gives the history's events their ids. An object that was gone before it could be listed keeps its name as its id. */
class KnownIds {
  readonly #cluster: Cluster
  readonly #rights: DockerApiDeps['rights']
  readonly #call: Call
  readonly #known = new Map<string, { readonly id: string; readonly createdAt: Date }>()

  constructor({ cluster, rights }: DockerApiDeps, call: Call) {
    this.#cluster = cluster
    this.#rights = rights
    this.#call = call
  }

  async read(type: string): Promise<void> {
    if (type === 'secret' && !(await this.#rights()).seesValues) return
    const { nodes, services, networks, secrets, configs } = this.#cluster
    const others = type === 'service' ? services : type === 'network' ? networks : type === 'secret' ? secrets : configs
    try {
      const { items } = await (type === 'node' ? nodes.list(this.#call) : others.list({}, this.#call))
      for (const { id, name, createdAt } of items) this.#known.set(`${type} ${name}`, { id, createdAt })
    } catch (error) {
      // A worker's credentials list no secrets and configs, and get no events about them.
      if (!isSkeinError(error, 'ERR_SKEIN_FORBIDDEN') && !isSkeinError(error, 'ERR_SKEIN_NOT_LEADER')) throw error
    }
  }

  identify(event: DockerEvent): DockerEvent {
    const key = `${event.type} ${event.attributes.name}`
    const known = this.#known.get(key)
    // An event from before the object was created is about an earlier object with the same name.
    if (known === undefined || event.at < known.createdAt) return event
    if (event.action === 'remove' && event.at > known.createdAt) this.#known.delete(key)
    return { ...event, id: known.id }
  }
}

/** Pulls from each source only while the reader keeps up. */
function merged<T>(sources: readonly AsyncIterable<T>[]): AsyncIterable<T> {
  const output = new PassThrough({ objectMode: true })
  let open = sources.length
  for (const source of sources) {
    const input = Readable.from(source)
    input.on('error', (error) => output.destroy(error)).on('end', () => --open === 0 && output.end())
    output.on('close', () => input.destroy())
    input.pipe(output, { end: false })
  }
  return output
}
