import { defaultClusterSettings } from '../../model/cluster.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'
import { Dispatcher } from '../dispatcher/index.js'
import { Reconciler } from '../orchestrator/index.js'
import { ephemeralController } from './controllers/ephemeral-controller.js'
import { EventRecorder } from './controllers/event-recorder.js'
import { ControllerGroup } from './controllers/group.js'
import { keyringController } from './controllers/keyring-controller.js'
import type { Controller } from './controllers/leadership.js'
import { levelController } from './controllers/level-controller.js'
import { PortWatch } from './controllers/port-watch.js'
import { rootController } from './controllers/root-controller.js'
import { stallController } from './controllers/stall-controller.js'
import type { TermContext } from './feature.js'
import type { FeatureDeps } from './feature-list.js'
import type { JoinServer } from './joining/join-server.js'
import { type MemberDeps, roleController } from './members/role-controller.js'
import type { ManagerOptions } from './options.js'
import { secretOpener } from './replica/secret-opener.js'

export interface TermDeps extends FeatureDeps, Pick<TermContext, 'confirm'>, Pick<MemberDeps, 'votes' | 'managerRecords'> {
  readonly options: ManagerOptions
  readonly join: JoinServer
  /** Nodes whose last link was refused or reset. */
  readonly dead: ReadonlySet<string>
  knownManagers(): readonly ManagerAddress[]
  /** Stops the peer with the error, so that another manager takes over. */
  fail(error: unknown): void
}

/**
 * All that a manager runs during one term as leader. The dispatcher serves the workers' sessions. The reconciler runs the
 * planners, which create, place and replace tasks. The group holds the other controllers (background reconcile loops), of the
 * core and the features.
 */
export class LeaderTerm {
  readonly dispatcher: Dispatcher
  readonly reconciler: Reconciler
  readonly group: ControllerGroup
  readonly #deps: TermDeps
  #replan: (() => void) | undefined

  constructor(deps: TermDeps, term: number) {
    const { options, join, confirm } = deps
    this.#deps = deps
    this.dispatcher = dispatcherOf(deps, () => this.#replan?.())
    this.reconciler = this.#newReconciler()
    const shared: TermContext = { confirm, reconciler: this.reconciler, replan: () => this.#replan?.() }
    this.group = new ControllerGroup(deps, [
      () => roleController(deps),
      () => new PortWatch(deps).loop,
      () => new EventRecorder({ ...deps, term }).loop,
      () => levelController(deps, options.expect),
      () => rootController(deps, join),
      () => keyringController(deps, join),
      () => stallController(deps, options),
      () => ephemeralController({ ...deps, silence: (node) => this.dispatcher.silentMs(node) }),
      ...deps.features().all.flatMap(({ controllers = [] }) => controllers.map((make) => () => make(shared))),
    ])
  }

  /**
   * The controllers, in the order in which they start. A leader is useless without the first two, so an error in either stops the
   * peer.
   */
  controllers(): readonly Controller[] {
    const { fail } = this.#deps
    return [
      { name: 'dispatcher', start: () => void this.#startDispatcher().catch(fail), stop: () => this.dispatcher.stop() },
      { name: 'reconciler', start: () => void this.#runReconciler().catch(fail), stop: () => this.reconciler.stop() },
      this.group,
    ]
  }

  async #startDispatcher(): Promise<void> {
    const { pool, join, dead } = this.#deps
    this.dispatcher.start()
    for (const { identity } of pool.links) void join.seen(identity)
    // The evidence may be old. Report it as a reset, so that the dispatcher checks the node again.
    for (const node of dead) this.dispatcher.linkDown(node, 'reset')
  }

  async #runReconciler(): Promise<void> {
    this.reconciler.start()
    const error = await this.reconciler.ended
    if (error !== undefined) throw error
  }

  #newReconciler(): Reconciler {
    const { store, clock, logger, features } = this.#deps
    return new Reconciler({
      view: () => store.view(),
      time: store.time,
      onChange: (listener) => this.#onPlannedChange(listener),
      traffic: features().offers.trafficOf,
      isAwaitedByBackup: features().offers.isAwaitedByBackup,
      submit: (ops) => store.submit(ops, { by: 'leader' }),
      clock,
      silence: Object.assign((node: string) => this.dispatcher.silentMs(node), {
        isUnreported: (node: string) => this.dispatcher.isUnreported(node),
        reports: this.dispatcher,
      }),
      caughtUp: () => store.barrier(),
      logger: (message) => logger.warn({}, message),
    })
  }

  /** Follows everything that planners read. Key writes are no part of that, and may happen a thousand times a second. */
  #onPlannedChange(listener: () => void): () => void {
    const { store } = this.#deps
    const undo = [
      store.onChange((changes) => {
        if (changes.length === 0 || changes.some(({ kind }) => kind !== 'kv')) listener()
      }),
      store.onWrite(['stackFence', 'stackNode', 'transfer', 'spare', 'volume', 'routedNode'], listener),
    ]
    this.#replan = listener
    return () => {
      for (const each of undo) each()
    }
  }
}

function dispatcherOf({ store, options, survey, confirm, knownManagers }: TermDeps, onReported: () => void): Dispatcher {
  const { clock, random, membership, rows, watchEndpoints } = options
  return new Dispatcher({
    store,
    clock,
    random,
    time: store.time,
    onReported,
    settings: () => store.view().cluster?.settings ?? defaultClusterSettings,
    managers: knownManagers,
    membership,
    rows,
    watchEndpoints,
    openSecret: secretOpener(store, options),
    // An address that was unreachable even while its node ran says nothing about that node's death, so it is not dialled.
    dial: (address) => (survey.isClosed(address) ? Promise.resolve('silent') : options.dial(address)),
    confirm,
  })
}
