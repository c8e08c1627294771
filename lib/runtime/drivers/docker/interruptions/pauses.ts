/**
 * Pauses containers for the final pass of copying their volumes, and remembers when each was paused. A health check that
 * overlapped a pause is no evidence about the container's health. Also finds the containers that somebody else has paused.
 */
import type Dockerode from 'dockerode'
import { messageOf } from '../../../../base/errors.js'
import { driverPhrases } from '../../../../model/legacy-text/tasks.js'
import type { ContainerGuard } from '../container-guard.js'
import { type Engine, ignoreStatuses, statusOf } from '../engine.js'
import { dockerLabels } from '../labels.js'
import { ExecGate } from './exec-gate.js'
import { type Freezer, freezerOf, thaw } from './freezer.js'

/** How long a pause is remembered. No health check takes longer. */
const rememberedMs = 3_600_000

interface Pause {
  /** Aborted by an unpause. The engine is then not asked to pause, unless it has been already. */
  readonly cancelled: AbortController
  /** The engine's response to the pause. An unpause that overtook the request would leave the container paused. */
  request?: Promise<unknown>
  freezer?: Freezer | undefined
  resuming?: Promise<void> | undefined
  /** Set after a failed unpause: what the operator is told. */
  fault?: string
}

export class PausedContainers {
  readonly gate = new ExecGate()
  /** When each container's last pause ended. Infinity while it lasts. */
  readonly #endedAtMs = new Map<string, number>()
  /** By container, until it is known to run again. */
  readonly #pauses = new Map<string, Pause>()
  readonly #guard: ContainerGuard
  readonly #patienceMs: number

  /** @param patienceMs How long a pause waits for starting commands, and an unpause for the engine. */
  constructor(guard: ContainerGuard, patienceMs = 15_000) {
    this.#guard = guard
    this.#patienceMs = patienceMs
  }

  /**
   * Pauses a container once no command is starting in it. Call `resume` afterwards, also if this fails. The pause is registered
   * with the guard, a watchdog process that unpauses the container if the peer crashes or hangs.
   */
  async pause(engine: Engine, container: string): Promise<void> {
    for (const id of this.#endedAtMs.keys()) if (!this.wasWithin(id, rememberedMs)) this.#endedAtMs.delete(id)
    if (this.#pauses.has(container)) throw new Error(`the last pause of the container ${container.slice(0, 12)} is not over`)
    const pause: Pause = { cancelled: new AbortController() }
    const cancelled = pause.cancelled.signal
    this.#pauses.set(container, pause)
    await this.#guard.watch(`pause ${container}`, { container, networks: [], dir: undefined, isPaused: true })
    cancelled.throwIfAborted()
    this.#endedAtMs.set(container, Number.POSITIVE_INFINITY)
    const overdue = AbortSignal.timeout(this.#patienceMs)
    const { State } = await this.gate.close(engine, container, AbortSignal.any([cancelled, overdue])).catch((cause: unknown) => {
      if (!overdue.aborted) throw cause
      const late = `a command or health check in it has not started within ${this.#patienceMs / 1000} s`
      throw new Error(`the container ${container.slice(0, 12)} was not paused, because ${late}`, { cause })
    })
    cancelled.throwIfAborted()
    pause.freezer = freezerOf(container, State.Pid)
    pause.request = engine.call('POST', `/containers/${container}/pause`)
    await pause.request
  }

  /** Ends or cancels a pause. Rejects unless the container runs again or has ended. `faults` then keeps trying. */
  resume(engine: Engine, container: string): Promise<void> {
    const pause = this.#pauses.get(container)
    if (pause === undefined) return Promise.resolve()
    pause.resuming ??= this.#resume(engine, container, pause).finally(() => {
      pause.resuming = undefined
    })
    return pause.resuming
  }

  /** Ends a pause that the previous peer process has left. Never rejects. */
  async resumeLeftOver(engine: Engine, { Id, State }: Dockerode.ContainerInspectInfo): Promise<void> {
    this.#pauses.set(Id, { cancelled: new AbortController(), request: Promise.resolve(), freezer: freezerOf(Id, State.Pid) })
    await this.resume(engine, Id).catch(() => {}) // `faults` reports it
  }

  async #resume(engine: Engine, container: string, pause: Pause): Promise<void> {
    pause.cancelled.abort(new Error('the pause was cancelled'))
    const isRetry = pause.fault !== undefined
    try {
      if (pause.request !== undefined) {
        await pause.request.catch(() => {}) // a pause that has timed out may still take effect
        await this.#unpause(engine, container)
      }
      this.#pauses.delete(container)
      this.#guard.forget(`pause ${container}`)
    } catch (cause) {
      const { freezer } = pause
      const isThawed = freezer !== undefined && thaw(freezer)
      const first = freezer === undefined || isThawed ? '' : `echo ${freezer.thawed} | sudo tee ${freezer.file}, and then `
      pause.fault = `${driverPhrases.frozen}; run ${first}docker restart ${container.slice(0, 12)} there`
      throw new Error(`a task was paused, and ${pause.fault} (${messageOf(cause)})`, { cause })
    } finally {
      if (!isRetry) this.#endedAtMs.set(container, performance.now())
      this.gate.open(container)
    }
  }

  async #unpause(engine: Engine, container: string): Promise<void> {
    const [path, timeoutMs] = [`/containers/${container}`, this.#patienceMs]
    try {
      await engine.call('POST', `${path}/unpause`, { timeoutMs })
    } catch (error) {
      if (statusOf(error) === undefined) throw error
      // The engine also refuses if the container has ended, or if the guard has resumed it.
      const found = await engine.read<Dockerode.ContainerInspectInfo>(`${path}/json`, { timeoutMs }).catch(ignoreStatuses(404))
      if (found?.State.Paused) throw error
    }
  }

  /** Why each of the node's containers is paused when it should run, by id. Repeats the unpauses that have failed. */
  async faults(engine: Engine, node: string): Promise<ReadonlyMap<string, string>> {
    const failed = [...this.#pauses].flatMap(([id, { fault }]) => (fault === undefined ? [] : [[id, fault] as const]))
    for (const [id] of failed) this.resume(engine, id).catch(() => {}) // the next call reports it
    const askedAtMs = performance.now()
    const filters = JSON.stringify({ label: [`${dockerLabels.node}=${node}`], status: ['paused'] })
    const paused = await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query: { filters } })
    const byOthers = paused
      .filter(({ Id }) => !this.wasWithin(Id, performance.now() - askedAtMs))
      .map(({ Id }) => [Id, `its container is paused; run docker unpause ${Id.slice(0, 12)} there`] as const)
    return new Map([...byOthers, ...failed])
  }

  /** Whether its unpause has failed. It may have been thawed, and write, although the engine calls it paused. */
  hasFault(container: string): boolean {
    return this.#pauses.get(container)?.fault !== undefined
  }

  /** Whether the container was paused at any time in the last `ms`. */
  wasWithin(container: string, ms: number): boolean {
    return (this.#endedAtMs.get(container) ?? Number.NEGATIVE_INFINITY) >= performance.now() - ms
  }
}
