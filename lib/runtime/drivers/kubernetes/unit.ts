/**
 * The Kubernetes driver's handle (unit) on one task's pod, from its creation to its deletion. The driver's watch reports the
 * pod's changes through `see` and `gone`. A pod that has ended is deleted at once, and only the node's copy of its log stays.
 */

import { whenAborted } from '../../../base/async/abort.js'
import { messageOf, SkeinError } from '../../../base/errors.js'
import { legacyTaskText } from '../../../model/legacy-text/tasks.js'
import type { ExecOptions, LogOptions, UnitLogLine } from '../../../model/tasks/task-io.js'
import type { Unit, UnitEnd, UnitUsage } from '../driver.js'
import { classifyExecError } from '../probe-failure.js'
import type { TaskLog } from '../task-log.js'
import { isTransientApiError, type KubernetesApi } from './api.js'
import { execIn, type PodContainerRef } from './exec.js'
import { describePodReason, evictionOf, killedCode, type LivePod, stateOf } from './live-pod.js'
import { copyLog } from './log-copy.js'

export interface PodParts {
  readonly api: KubernetesApi
  readonly where: PodContainerRef
  readonly taskLog: TaskLog
  readonly startTimeoutMs: number
  usage(exited: AbortSignal): () => Promise<UnitUsage | undefined>
  /** Creates the pod and its Secret. */
  create(signal: AbortSignal, onRetry: (reason: string) => void): Promise<LivePod>
  /** Repeats the request until it is accepted. Resolves with false if there is no such pod. Never rejects. */
  delete(graceSeconds: number): Promise<boolean>
  setServing(isServing: boolean): void
  ended(): void
  removeLog(): Promise<void>
}

/**
 * The end of a task waits at most this long for its last lines, and as long again for its pod's deletion. With less, a busy
 * Kubernetes loses the log of a short task. With more, a lost node delays the task's replacement.
 */
const cleanupMs = 30_000
/** A pod that stays this long past its grace period is on a lost node, where no kubelet confirms its end. */
const lostAfterMs = 30_000
/**
 * The first interval for polling a waiting pod's events, which alone tell why a container is not created. Most pods run before
 * the first poll.
 */
const eventsMs = 5_000
const unstarted: UnitEnd = { code: killedCode, why: legacyTaskText({ code: 'never-started' }) }

export class PodUnit implements Unit {
  readonly isSelfSupervised = true
  host: string | undefined
  readonly usage: () => Promise<UnitUsage | undefined>
  /** The API server has confirmed the pod, so a later list without it means that it is gone. */
  isCreated = false
  readonly #parts: PodParts
  readonly #running = Promise.withResolvers<undefined>()
  readonly #exited = new AbortController()
  readonly #leaving = Promise.withResolvers<void>()
  readonly #ended = Promise.withResolvers<UnitEnd>()
  readonly #stopping = new AbortController()
  readonly #logRequested = Promise.withResolvers<void>()
  readonly programExited = this.#leaving.promise
  #creating: Promise<unknown> | undefined
  /** Undefined until the container has been seen to run. */
  #logCopy: Promise<void> | undefined
  #waitingReason: string | undefined
  #onDelay: ((reason: string) => void) | undefined
  /** The shortest grace period passed to `stop`. Undefined while skein has not asked the pod to stop. */
  #graceMs: number | undefined
  #isDeleting = false
  #isDeletedByOthers = false
  /** The reason, if Kubernetes is deleting the pod for a drain, a preemption or a lost node. */
  #eviction: string | undefined

  constructor(parts: PodParts) {
    this.#parts = parts
    const usage = parts.usage(this.#exited.signal)
    this.usage = async () => (this.#logCopy === undefined ? undefined : await usage())
  }

  async start(signal: AbortSignal, onDelay?: (reason: string) => void): Promise<void> {
    const { api, create, startTimeoutMs } = this.#parts
    signal.throwIfAborted()
    this.#stopping.signal.throwIfAborted()
    this.#onDelay = onDelay
    const timer = setTimeout(() => {
      const why = `its pod did not start within ${startTimeoutMs / 1_000} s${this.#waitingReason ? `: ${this.#waitingReason}` : ''}`
      void this.#finish({ code: killedCode, why })
    }, startTimeoutMs).unref()
    const releases = [signal, this.#exited.signal, api.closed].map((each) => whenAborted(each, () => this.#stopping.abort()))
    this.#creating = create(this.#stopping.signal, (reason) => this.#setWaitingReason(reason)).then(
      ({ metadata }) => {
        this.isCreated = true
        void this.#readEvents(metadata.uid)
      },
      (error: unknown) => void this.#finish({ code: 126, why: messageOf(error) }),
    )
    const failure = await Promise.race([this.#running.promise, this.#ended.promise])
    clearTimeout(timer)
    for (const release of releases) release()
    if (failure !== undefined) throw new Error(failure.why ?? 'its pod ended before it ran')
  }

  /** Updates the unit from the pod's latest state, as the watch or a list reports it. */
  see(pod: LivePod): void {
    if (this.#exited.signal.aborted) return
    this.isCreated = true
    if (this.#graceMs === undefined) this.#eviction = evictionOf(pod)
    const { deletionTimestamp, deletionGracePeriodSeconds = 0 } = pod.metadata
    if (deletionTimestamp !== undefined && !this.#isDeleting) {
      this.#isDeleting = true
      this.#isDeletedByOthers = this.#graceMs === undefined
      this.#leaving.resolve()
      void this.#forceAfter(deletionGracePeriodSeconds * 1_000 + lostAfterMs)
    }
    const { api, where, taskLog } = this.#parts
    // `refused` means that the container never ran and will not, for example because its image cannot be pulled.
    const state = stateOf(pod, where.container)
    if (state.is === 'waiting') this.#setWaitingReason(state.why)
    else if (state.is === 'refused') void this.#finish({ code: 126, why: state.why })
    // The kubelet makes up an exit code for a pod that is deleted before its start.
    else if (state.is === 'ended' && this.#logCopy === undefined && this.#isDeleting) this.gone()
    else {
      this.host ??= pod.status?.podIP
      this.#onDelay = undefined
      this.#logCopy ??= copyLog(api, where, taskLog, this.#exited.signal, this.#logRequested.resolve)
      this.#running.resolve(undefined)
      if (state.is === 'ended') void this.#finish(this.#withExitReason(state.end))
    }
  }

  /** The pod no longer exists. */
  gone(): void {
    if (this.#graceMs === undefined) void this.#finish({ code: killedCode, why: 'its pod was deleted in Kubernetes' })
    else void this.#finish(this.#logCopy === undefined ? unstarted : { code: killedCode })
  }

  wait(): Promise<UnitEnd> {
    return this.#ended.promise
  }

  async stop(graceMs: number): Promise<void> {
    this.#stopping.abort()
    if (this.#creating === undefined && !this.isCreated) await this.#finish(unstarted)
    else if (graceMs < (this.#graceMs ?? Number.POSITIVE_INFINITY)) {
      this.#graceMs = graceMs
      await this.#creating
      if (this.#logCopy !== undefined) await this.#withCleanupTimeout(this.#logRequested.promise)
      // With 0, Kubernetes would forget the pod while its container still runs.
      if (!this.#exited.signal.aborted && !(await this.#parts.delete(Math.max(1, Math.ceil(graceMs / 1_000))))) this.gone()
    }
    await this.#ended.promise
  }

  async remove(): Promise<void> {
    await this.stop(0)
    await this.#parts.removeLog()
  }

  logs(options: LogOptions): AsyncIterable<UnitLogLine> {
    return this.#parts.taskLog.read(options)
  }

  async exec(command: readonly string[], options: ExecOptions): Promise<number> {
    const { api, where } = this.#parts
    try {
      return await execIn(api, where, command, options)
    } catch (cause) {
      if (!isTransientApiError(cause)) throw classifyExecError(cause, where.pod, options)
      throw new SkeinError('ERR_SKEIN_UNREACHABLE', messageOf(cause), { address: where.pod }, { cause })
    }
  }

  /** Reports whether the task is running and healthy, and so counts towards its PodDisruptionBudget. */
  setServing(isServing: boolean): void {
    if (this.isCreated && !this.#exited.signal.aborted) this.#parts.setServing(isServing)
  }

  #setWaitingReason(reason: string | undefined): void {
    this.#waitingReason = reason
    if (reason !== undefined) this.#onDelay?.(reason)
  }

  async #readEvents(uid: string): Promise<void> {
    const { api } = this.#parts
    const query = { fieldSelector: `involvedObject.uid=${uid},type=Warning,reason!=FailedScheduling` }
    const isWaiting = (): boolean => this.#logCopy === undefined && !this.#exited.signal.aborted
    for (let n = 1; (await api.pause(Math.min(n, 6) * eventsMs, this.#exited.signal)) && isWaiting(); n++) {
      // Without events, the pod's own status remains as the reason.
      const list = await api.call<{ items: object[] }>('GET', 'events', { query }).catch(() => undefined)
      const last = list?.items.at(-1)
      if (last !== undefined && isWaiting()) this.#setWaitingReason(describePodReason(last))
    }
  }

  async #forceAfter(ms: number): Promise<void> {
    if (await this.#parts.api.pause(ms, this.#exited.signal)) await this.#parts.delete(0).then(() => this.gone())
  }

  #withExitReason({ code, why }: UnitEnd): UnitEnd {
    if (why !== undefined) return { code, why }
    if (this.#isDeletedByOthers) return { code: code || killedCode, why: 'its pod was deleted in Kubernetes' }
    const isForced = code === killedCode && this.#graceMs !== undefined
    return isForced ? { code, why: `did not stop within ${this.#graceMs} ms and was killed` } : { code }
  }

  async #finish(end: UnitEnd): Promise<void> {
    if (this.#exited.signal.aborted) return
    this.#exited.abort()
    this.#leaving.resolve()
    const { taskLog, ended } = this.#parts
    await this.#withCleanupTimeout(this.#logCopy)
    await taskLog.close().catch(() => {}) // a full disk must not hide the end
    // Even a creation that failed may have left a pod.
    if (this.#creating !== undefined || this.isCreated)
      await this.#withCleanupTimeout(Promise.resolve(this.#creating).then(() => this.#parts.delete(1)))
    ended()
    this.#ended.resolve(
      this.#eviction
        ? { ...end, why: legacyTaskText({ code: 'evicted', detail: `Kubernetes terminated its pod: ${this.#eviction}` }) }
        : end,
    )
  }

  async #withCleanupTimeout(work: Promise<unknown> | undefined): Promise<void> {
    const done = new AbortController()
    await Promise.race([work, this.#parts.api.pause(cleanupMs, done.signal)])
    done.abort()
  }
}
