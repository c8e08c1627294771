/**
 * Keeps a container's pauses and the starts of its commands apart. A pause that catches `runc init` on its way into the container
 * freezes it too. containerd then waits for that start, and never gets to the unpause. A command that already runs does no harm.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type Dockerode from 'dockerode'
import { abortable } from '../../../../base/async/abort.js'
import { type Engine, ignoreStatuses } from '../engine.js'

/** The permission to start one command. Dispose of it when the command has ended, or when the caller has given up on it. */
export interface ExecPermit extends Disposable {
  /** The engine's id of the command, once it has one. */
  exec?: string
}

/** Resolves when the container is not paused. */
export type AdmitExec = (signal: AbortSignal) => Promise<ExecPermit>

const pollMs = 20

export class ExecGate {
  /** By container. Each resolves when its pause is over. */
  readonly #closed = new Map<string, PromiseWithResolvers<void>>()
  /** The container of each permit. */
  readonly #permits = new Map<ExecPermit, string>()

  async admit(container: string, signal: AbortSignal): Promise<ExecPermit> {
    for (let closed = this.#closed.get(container); closed !== undefined; closed = this.#closed.get(container))
      await abortable(closed.promise, signal, 'exec')
    const permit: ExecPermit = { [Symbol.dispose]: () => void this.#permits.delete(permit) }
    this.#permits.set(permit, container)
    return permit
  }

  /**
   * Holds back new commands until `open`, and resolves when no command is starting. The engine's list adds those that have no
   * permit: a probe that has timed out, a command of the previous peer, or somebody's `docker exec`.
   */
  async close(engine: Engine, container: string, signal: AbortSignal): Promise<Dockerode.ContainerInspectInfo> {
    this.#closed.getOrInsert(container, Promise.withResolvers())
    const started = new Set<string>()
    for (; ; await sleep(pollMs, undefined, { signal })) {
      const own = [...this.#permits].flatMap(([{ exec }, of]) => (of === container ? [exec] : []))
      if (!own.every((exec) => exec !== undefined)) continue
      const inspected = await engine.read<Dockerode.ContainerInspectInfo>(`/containers/${container}/json`, { signal })
      const isStarting = async (exec: string): Promise<boolean> => {
        const found = await engine.read<Dockerode.ExecInspectInfo>(`/exec/${exec}/json`, { signal }).catch(ignoreStatuses(404))
        if (found?.Pid) started.add(exec)
        // A command with a permit is about to start, although the engine has not heard of that yet.
        return found !== undefined && !found.Pid && (found.Running || own.includes(exec))
      }
      const unknown = new Set([...own, ...(inspected.ExecIDs ?? [])]).difference(started)
      if (!(await Promise.all([...unknown].map(isStarting))).includes(true)) return inspected
    }
  }

  open(container: string): void {
    this.#closed.get(container)?.resolve()
    this.#closed.delete(container)
  }
}
