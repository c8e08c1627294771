import { isDeepStrictEqual } from 'node:util'
import { abortable } from '../../base/async/abort.js'
import { messageOf } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import type { ControlServer } from '../../control/manager/api/control-server.js'
import { type ControllerDeps, type ControllerLoop, controllerLoop } from '../../control/manager/controllers/controller.js'
import type { NodeEngines } from '../../control/manager/engines/engines.js'
import type { NamespaceRef } from '../../model/tenants/namespace.js'
import { scopeOf } from '../../model/tenants/scope.js'
import { headOf } from '../../protocol/contract/call-options.js'
import type { Store } from '../../protocol/store/store.js'
import { listWithinMs } from '../volumes/handlers.js'
import { awaitedNodes, isDataAbandoned, nextPurgeOps, volumeHolders } from './purge-plan.js'

interface PurgeDeps extends ControllerDeps {
  readonly store: Store
  readonly control: Pick<ControlServer, 'carryOut'>
  readonly engines: Pick<NodeEngines, 'call' | 'callAll' | 'nodes'>
}

/** Between two checks of tasks that are stopping. After an error the pause doubles, because each attempt asks every engine. */
const pauseMs = { least: 200, most: 15_000 }
const removeWithinMs = 120_000

/**
 * Runs on the leader, and deletes each namespace that is marked for purging: first its resources, then its volumes, then the
 * namespace itself. Each has its own background job, so that none waits for another.
 */
export class PurgeController {
  readonly loop: ControllerLoop
  readonly #deps: PurgeDeps

  constructor(deps: PurgeDeps) {
    this.#deps = deps
    this.loop = controllerLoop(deps, {
      name: 'purges',
      subscribe: (wake) => [deps.store.onWrite(['namespace'], wake)],
      round: ({ view, spawn }) => {
        for (const { id, name, isPurging } of view.namespaces()) if (isPurging) spawn(id, () => this.#purge({ id, name }))
      },
    })
  }

  /** Retries errors itself instead of reporting them, because `skein status` already reports a purge that is stuck. */
  async #purge(namespace: NamespaceRef): Promise<void> {
    const { clock, logger } = this.#deps
    const { signal } = this.loop
    for (let [waitMs, errors] = [0, 0]; this.#shouldContinue(namespace);) {
      await pause(clock, waitMs, signal)
      try {
        waitMs = await abortable(this.#step(namespace), signal, 'purge')
      } catch (error) {
        if (++errors === 5) logger.warn({ namespace: namespace.name, why: messageOf(error) }, 'a namespace cannot be removed yet')
        waitMs = Math.min(pauseMs.most, pauseMs.least * 2 ** errors)
      }
    }
  }

  /** Compares ids, because a later namespace may have the same name. */
  #shouldContinue({ id, name }: NamespaceRef): boolean {
    return !this.loop.signal.aborted && this.#deps.store.view().namespace(name)?.id === id
  }

  /** Resolves with the pause before the next step. */
  async #step(namespace: NamespaceRef): Promise<number> {
    const { store, clock } = this.#deps
    const plan = () => (this.#shouldContinue(namespace) ? nextPurgeOps(store.view(), namespace.name, clock.wallMs()) : 'wait')
    const ops = plan()
    if (ops === 'wait') return pauseMs.least
    if (ops.length > 0) await this.loop.submit(ops)
    else await this.#finish(namespace)
    // If the plan is unchanged, the store has skipped an operation. Repeating it at once would flood the Raft log.
    return isDeepStrictEqual(plan(), ops) ? pauseMs.least : 0
  }

  /**
   * Deletes the per-replica (slot) volumes by asking the engines. `volumes.list` omits them, and some, such as those of
   * ephemeral nodes, have no record.
   */
  async #removeSlotVolumes({ id, name: namespace }: NamespaceRef): Promise<void> {
    const [{ engines }, { signal }] = [this.#deps, this.loop]
    const scope = scopeOf({ namespace, namespaceId: id })
    for (const { node, response } of await engines.callAll(engines.nodes(), 'listSlotVolumes', {}, listWithinMs, signal))
      for (const { name } of response)
        if (name.startsWith(scope)) await engines.call(node.id, 'removeVolume', { name }, removeWithinMs, signal)
  }

  /** Deletes the volumes, then the namespace. A volume that cannot be deleted yet does not hold up the others. */
  async #finish(namespace: NamespaceRef): Promise<void> {
    const { store, control, engines } = this.#deps
    const head = () => ({
      ...headOf('purge', { signal: this.loop.signal, deadlineMs: removeWithinMs }),
      namespace: namespace.name,
    })
    // `volumes.list` silently omits an engine that does not respond, so check that each node with data responds.
    const holders = volumeHolders(store.view(), namespace.name, store.time.now())
    const results = await Promise.allSettled(
      holders.map(({ id }) => engines.call(id, 'listVolumes', {}, listWithinMs, this.loop.signal)),
    )
    const failures: unknown[] = results.flatMap((response) => (response.status === 'rejected' ? response.reason : []))
    for (const { name, node = '' } of (await control.carryOut('volumes.list', {}, head())).items) {
      if (!this.#shouldContinue(namespace)) return
      const force = isDataAbandoned(store.view(), node, store.time.now())
      await control.carryOut('volumes.remove', { name, force }, head()).catch((error: unknown) => failures.push(error))
    }
    await this.#removeSlotVolumes(namespace).catch((error: unknown) => failures.push(error))
    if (failures.length > 0) throw failures[0]
    const [awaited] = awaitedNodes(store.view(), namespace.name, store.time.now())
    if (awaited !== undefined) throw new Error(`node ${awaited.name} still has some of its data`)
    if (this.#shouldContinue(namespace)) await store.submit([{ op: 'namespace.remove', name: namespace.name }], { by: 'leader' })
  }
}
