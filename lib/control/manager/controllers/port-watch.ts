import { abortable } from '../../../base/async/abort.js'
import { messageOf } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import type { Node } from '../../../model/nodes/node.js'
import type { Service } from '../../../model/spec/service.js'
import { type Task, taskId } from '../../../model/tasks/task.js'
import type { TaskPort } from '../../../model/traffic/port.js'
import type { Op } from '../../../protocol/store/command.js'
import { portWaitOf } from '../../../protocol/store/resources/service/port-wait.js'
import type { Store } from '../../../protocol/store/store.js'
import type { RecordChange } from '../../../protocol/store/watch/changes.js'
import {
  type ArrivingTask,
  arrivalOps,
  arrivalsOf,
  opsAfterProbe,
  type PortProbe,
  portProbeOf,
} from '../../orchestrator/index.js'
import type { NodeProxies } from '../proxies.js'
import { type ControllerDeps, type ControllerLoop, type ControllerRound, controllerLoop, type NextRound } from './controller.js'

interface PortWatchDeps extends ControllerDeps {
  readonly store: ControllerDeps['store'] & Pick<Store, 'time'>
  readonly proxies: Pick<NodeProxies, 'call'>
}

/** Changes within this time share one scan of the tasks. A longer time delays the first probe. */
const gatherMs = 50
/** The pause between probes of moved tasks. A longer one slows each move of a drain. */
const arrivalMs = 200

/**
 * A controller on the leader that checks whether new tasks accept connections on their routed ports. It probes, through each
 * task's node, service versions that have not accepted a connection yet (unproven) and tasks that have just moved (arrivals), and
 * records the results. Each service has its own job, so an unresponsive node delays only its own services.
 */
export class PortWatch {
  readonly loop: ControllerLoop
  readonly #deps: PortWatchDeps
  /** By the id of each followed service. Resolves when the service, one of its tasks or a node changes. */
  readonly #changed = new Map<string, PromiseWithResolvers<void>>()
  /** The ids of the services to follow from the next round on. */
  readonly #due = new Set<string>()

  constructor(deps: PortWatchDeps) {
    this.#deps = deps
    this.loop = controllerLoop(deps, {
      name: 'ports',
      wakeOn: (change) => this.#onChange(change),
      round: (round) => this.#round(round),
    })
    this.#noticeAll()
  }

  #onChange(change: RecordChange): boolean {
    if (change.kind === 'cluster') this.#noticeAll()
    else if (change.kind === 'node') for (const changed of this.#changed.values()) changed.resolve()
    else if (change.kind === 'service') this.#noticeService((change.type === 'set' ? change.object : change.was).id)
    else if (change.kind === 'task' && change.type === 'set') this.#noticeService(change.object.service)
    return this.#due.size > 0
  }

  #noticeAll(): void {
    for (const { id } of this.#deps.store.view().services()) this.#noticeService(id)
  }

  #noticeService(id: string): void {
    const spec = this.#deps.store.view().service(id)?.spec
    if (this.#changed.has(id)) this.#changed.get(id)?.resolve()
    else if (spec?.routes !== undefined || spec?.ports !== undefined) this.#due.add(id)
  }

  /** A stop does not wait for probes under way. A service stays due while its last job is still ending, and after an error. */
  #round({ spawn, signal }: ControllerRound): NextRound {
    for (const id of this.#due)
      spawn(id, async () => {
        this.#due.delete(id)
        await abortable(this.#follow(id), signal, 'probe').catch((error: unknown) => {
          this.#due.add(id)
          throw error
        })
      })
    return this.#due.size > 0 ? { againMs: 0 } : undefined
  }

  async #follow(id: string): Promise<void> {
    const [{ store, clock }, { signal }] = [this.#deps, this.loop]
    for (let round = 0; !signal.aborted; round++) {
      const changed = Promise.withResolvers<void>()
      this.#changed.set(id, changed)
      await pause(clock, gatherMs, signal)
      const [view, service] = [store.view(), store.view().service(id)]
      if (service === undefined || signal.aborted) break
      const [isUnproven, arrivals] = [portWaitOf(view, service) !== undefined, arrivalsOf(view, service)]
      if (!isUnproven && arrivals.length === 0) break
      const probe = isUnproven ? portProbeOf(view, service, store.time.peek(), round) : undefined
      await Promise.all([probe && this.#probeVersion(probe), this.#probeArrivals(service, arrivals)])
      await (probe || arrivals.length > 0 ? pause(clock, probe?.pauseMs ?? arrivalMs, signal) : changed.promise)
    }
    this.#changed.delete(id)
  }

  async #probeVersion(probe: PortProbe): Promise<void> {
    const problems = await Promise.all(probe.tasks.map((task) => this.#problemOf(task, probe.ports)))
    await this.#write(opsAfterProbe(this.#deps.store.view(), probe, problems))
  }

  async #probeArrivals(service: Service, arrivals: readonly ArrivingTask[]): Promise<void> {
    const problems = await Promise.all(arrivals.map(({ task, ports }) => this.#problemOf(task, ports)))
    const accepting = arrivals.flatMap(({ task }, at) => (problems[at] === undefined ? task : []))
    await this.#write(arrivalOps(this.#deps.store.view(), service, accepting))
  }

  async #write(ops: readonly Op[]): Promise<void> {
    try {
      if (!this.loop.signal.aborted) await this.loop.submit(ops)
    } catch (error) {
      this.#deps.logger.debug({ error: messageOf(error) }, 'the probe of a port could not be recorded; trying again')
    }
  }

  async #problemOf(task: Task, ports: readonly TaskPort[]): Promise<string | undefined> {
    const { store, proxies } = this.#deps
    const node = store.view().node(task.node ?? '') as Node
    const responses = await Promise.all(ports.map((port) => proxies.call(node, { type: 'probe', task: taskId(task), port })))
    return responses.find(({ problem }) => problem !== undefined)?.problem
  }
}
