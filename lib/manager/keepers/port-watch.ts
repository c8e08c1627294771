import { setMaxListeners } from 'node:events'
import type { Clock } from '../../base/clock.js'
import { type Deferred, deferred } from '../../base/deferred.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import type { Node } from '../../model/node.js'
import type { TaskPort } from '../../model/port.js'
import { type Task, taskId } from '../../model/task.js'
import { opsAfterProbe, type PortProbe, portProbeOf } from '../../orchestrator/index.js'
import type { Store } from '../../store/index.js'
import { portWaitOf } from '../../store/nouns/service/port-wait.js'
import type { Proxies } from '../http/proxies.js'
import type { Keeper } from './leadership.js'

interface PortWatchWorld {
  readonly store: Pick<Store, 'view' | 'time' | 'onChange' | 'submit'>
  readonly clock: Clock
  readonly logger: Logger
  readonly proxies: Pick<Proxies, 'ask'>
}

/** Changes within this time share one look at the tasks. A longer time delays the first probe. */
const gatherMs = 50

/** Connects to the routed ports of each unproven version until they accept. A silent node delays only its own services. */
export class PortWatch implements Keeper {
  readonly name = 'ports'
  readonly #world: PortWatchWorld
  readonly #stopping = new AbortController()
  /** By the id of each followed service. Resolves when the service, one of its tasks or a node changes. */
  readonly #changed = new Map<string, Deferred<void>>()
  #unlisten: (() => void) | undefined

  constructor(world: PortWatchWorld) {
    this.#world = world
    setMaxListeners(0, this.#stopping.signal)
  }

  start(): void {
    this.#unlisten = this.#world.store.onChange((changes) => {
      if (changes.length === 0) this.#noticeAll()
      for (const change of changes) {
        if (change.kind === 'cluster') this.#noticeAll()
        else if (change.kind === 'node') this.#wakeAll()
        else if (change.kind === 'service') this.#notice((change.type === 'set' ? change.object : change.was).id)
        else if (change.kind === 'task' && change.type === 'set') this.#changed.get(change.object.service)?.resolve()
      }
    })
    this.#noticeAll()
  }

  /** Does not wait for probes under way, whose answers are dropped. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#unlisten?.()
    this.#wakeAll()
  }

  #wakeAll(): void {
    for (const changed of this.#changed.values()) changed.resolve()
  }

  #noticeAll(): void {
    for (const { id } of this.#world.store.view().services()) this.#notice(id)
  }

  #notice(id: string): void {
    if (this.#changed.has(id)) this.#changed.get(id)?.resolve()
    else void this.#follow(id)
  }

  async #follow(id: string): Promise<void> {
    const [{ store, clock }, { signal }] = [this.#world, this.#stopping]
    for (let round = 0; !signal.aborted; round++) {
      const service = store.view().service(id)
      if (service === undefined || portWaitOf(store.view(), service) === undefined) break
      const changed = deferred()
      this.#changed.set(id, changed)
      const probe = portProbeOf(store.view(), service, store.time.peek(), round)
      await (probe === undefined ? changed.promise : this.#probe(probe))
      await pause(clock, probe?.pauseMs ?? gatherMs, signal)
    }
    this.#changed.delete(id)
  }

  async #probe(probe: PortProbe): Promise<void> {
    const [{ store, logger }, { signal }] = [this.#world, this.#stopping]
    const problems = await Promise.all(probe.tasks.map((task) => this.#problemOf(task, probe.ports)))
    try {
      const ops = signal.aborted ? [] : opsAfterProbe(store.view(), probe, problems)
      if (ops.length > 0) await store.submit(ops, { by: 'leader', signal })
    } catch (error) {
      logger.debug({ error: messageOf(error) }, 'the probe of a port could not be recorded; trying again')
    }
  }

  async #problemOf(task: Task, ports: readonly TaskPort[]): Promise<string | undefined> {
    const { store, proxies } = this.#world
    const node = store.view().node(task.node ?? '') as Node
    const answers = await Promise.all(ports.map((port) => proxies.ask(node, { type: 'probe', task: taskId(task), port })))
    return answers.find(({ problem }) => problem !== undefined)?.problem
  }
}
