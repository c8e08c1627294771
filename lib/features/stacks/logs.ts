/**
 * Implements `stacks.logs` in the client. It merges the logs of a stack's services and of their pre-deploy commands, which run as
 * separate jobs before a new version starts.
 */

import { setMaxListeners } from 'node:events'
import { Channel } from '../../base/async/channel.js'
import { limitConcurrency } from '../../base/async/limit-concurrency.js'
import { mergeSorted } from '../../base/async/merge-sorted.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import type { ClientDeps } from '../../control/client/calls.js'
import { preDeployNameOf } from '../../model/spec/one-off.js'
import { membersNamed } from '../../model/stacks/members.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { LogPosition } from '../../model/tasks/log-position.js'
import type { LogOptions } from '../../model/tasks/task-io.js'
import { invalidOption, rejectUnknownOptions, sharedOptions } from '../../protocol/contract/call-options.js'
import type { StackLogLine, StackLogOptions } from '../../protocol/contract/insight/stack-logs.js'
import type { Service } from '../../protocol/contract/service-state.js'

type LogDeps = Pick<ClientDeps, 'cluster' | 'clock'>

/** How often a follower looks for new services and new pre-deploy output. */
const pollMs = 1_000
/** Each read makes the leader ask every node. */
const readsAtOnceMax = 4
const waitingLinesMax = 1_000

export async function* stackLogs(deps: LogDeps, stack: string, o: StackLogOptions = {}): AsyncGenerator<StackLogLine, void> {
  rejectUnknownOptions('stacks.logs', o, ['services', 'follow', 'tail', 'since', 'streams', 'signal'], sharedOptions)
  const { services: refs, ...options } = o
  if (refs !== undefined && !(Array.isArray(refs) && refs.length > 0))
    throw invalidOption('services', 'stacks.logs: services: expected a list with the name of at least one service', undefined)
  const list = async (signal: AbortSignal | undefined): Promise<readonly Service[]> =>
    (await deps.cluster.services.list({ labels: { [stackLabel]: stack } }, { signal })).items
  const all = await list(o.signal)
  if (all.length === 0)
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `no stack "${stack}"; skein stack ls lists what there is`, {
      kind: 'stack',
      ref: stack,
    })
  const known = all.map(({ name }) => name)
  const names = refs && membersNamed(stack, refs, known)
  const chosen = (services: readonly Service[]) => services.filter(({ name }) => names?.includes(name) ?? true)
  if (o.follow) return yield* follow(deps, async (signal) => chosen(await list(signal)), options)
  const [limit, notices] = [limitConcurrency(readsAtOnceMax), [] as StackLogLine[]]
  const sources = chosen(all).flatMap((service) => [preDeployLines(deps, service, options), linesOf(deps, service, options)])
  try {
    const firsts = await Promise.all(sources.map((source) => limit(() => source.next())))
    const opened = sources.map((rest, at) => ({ items: prefixed(firsts[at], rest) }))
    for await (const line of mergeSorted(opened, ({ at }) => at.getTime()))
      if (line.notice === undefined) yield line
      else notices.push(line)
  } finally {
    await Promise.all(sources.map((source) => source.return(undefined)))
  }
  yield* notices
}

async function* follow(
  deps: LogDeps,
  list: (signal: AbortSignal) => Promise<readonly Service[]>,
  options: LogOptions,
): AsyncGenerator<StackLogLine, void> {
  const over = new AbortController()
  const signal = AbortSignal.any([over.signal, ...(options.signal ? [options.signal] : [])])
  setMaxListeners(0, signal) // each service adds a listener
  const lines = new Channel<StackLogLine>(waitingLinesMax, () => 1)
  const followers = new Map<string, ServiceLogFollower>()
  const fail = (error: unknown): void => over.abort(error)
  const watch = async (): Promise<void> => {
    // `tail` applies only to the first poll. A service that appears later is shown from its first line.
    for (let { tail } = options; !signal.aborted; tail = undefined) {
      try {
        const services = await list(signal)
        for (const service of services) {
          const follower = followers.get(service.id) ?? new ServiceLogFollower(deps, { ...options, tail, signal }, lines, fail)
          followers.set(service.id, follower)
          await follower.update(service)
        }
        for (const [id, follower] of followers)
          if (!services.some((each) => each.id === id) && follower.retire()) followers.delete(id)
      } catch (error) {
        if (followers.size === 0 || retryClassOf(error) === undefined) throw error
      }
      await pause(deps.clock, pollMs, signal)
    }
  }
  void watch()
    .catch(fail)
    .finally(() => lines.end())
  signal.addEventListener('abort', () => lines.end())
  try {
    yield* lines
    if (!options.signal?.aborted) over.signal.throwIfAborted()
  } finally {
    over.abort()
  }
}

/** The number of polls for which a removed service is still followed, because its tasks may log while they stop. */
const retiredPollsMax = 30

/** Follows one service. Its pre-deploy jobs come and go, so their output is read again whenever there may be more. */
class ServiceLogFollower {
  readonly #deps: LogDeps
  readonly #options: LogOptions
  readonly #lines: Channel<StackLogLine>
  readonly #fail: (error: unknown) => void
  readonly #retired = new AbortController()
  readonly #position: LogPosition<{ readonly tail?: number; readonly sinceMs?: number }>
  #version: number | undefined
  #hasJob = false
  #retiredPolls = 0

  constructor(deps: LogDeps, options: LogOptions, lines: Channel<StackLogLine>, fail: (error: unknown) => void) {
    const { tail, since, signal } = options
    this.#deps = deps
    this.#options = { ...options, signal: AbortSignal.any([this.#retired.signal, ...(signal ? [signal] : [])]) }
    this.#lines = lines
    this.#fail = fail
    this.#position = new LogPosition({ ...(tail !== undefined && { tail }), ...(since && { sinceMs: since.getTime() }) })
  }

  async update(service: Service): Promise<void> {
    if (service.spec.preDeploy !== undefined) await this.#readPreDeploy(service)
    if (this.#version === undefined)
      this.#follow(service).catch((error: unknown) => this.#retired.signal.aborted || this.#fail(error))
    this.#version = service.version
  }

  /** Called at each poll after the service's removal. True once it is no longer followed. */
  retire(): boolean {
    if (++this.#retiredPolls > retiredPollsMax) this.#retired.abort()
    return this.#retired.signal.aborted
  }

  async #follow(service: Service): Promise<void> {
    for await (const line of linesOf(this.#deps, service, this.#options)) await this.#lines.push(line)
  }

  async #readPreDeploy(service: Service): Promise<void> {
    const hadJob = this.#hasJob
    const jobs = await this.#deps.cluster.services.list({ name: preDeployNameOf(service) }, { signal: this.#options.signal })
    this.#hasJob = jobs.items.length > 0
    if (!hadJob && !this.#hasJob && service.version === this.#version) return
    const { tail, sinceMs } = this.#position.request()
    const options = { ...this.#options, follow: false, tail, since: sinceMs === undefined ? undefined : new Date(sinceMs) }
    for await (const line of preDeployLines(this.#deps, service, options))
      if (line.notice === undefined && this.#position.isNew(line)) await this.#lines.push(line)
  }
}

async function* linesOf(
  { cluster }: LogDeps,
  { id, name }: Service,
  options: LogOptions,
  ref = id,
): AsyncGenerator<StackLogLine> {
  try {
    for await (const line of cluster.services.logs(ref, options)) yield { ...line, service: name }
  } catch (error) {
    // The service has just been removed, or has run no pre-deploy command yet.
    if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
  }
}

/** The leader finds the job that runs or has failed, or else the last one that succeeded. */
async function* preDeployLines(deps: LogDeps, service: Service, options: LogOptions): AsyncGenerator<StackLogLine> {
  if (service.spec.preDeploy === undefined) return
  for await (const line of linesOf(deps, service, options, preDeployNameOf(service))) yield { ...line, isPreDeploy: true }
}

async function* prefixed<T>(first: IteratorResult<T> | undefined, rest: AsyncIterable<T>): AsyncGenerator<T> {
  if (first?.done === false) yield first.value
  yield* rest
}
