/**
 * The interface through which a feature, such as queues or volumes, plugs into a manager. `features/manager-list` lists the
 * features; the core imports none of them.
 */

import type { DataFate } from '../../model/data/fates.js'
import type { Node } from '../../model/nodes/node.js'
import type { Service, ServiceSpec } from '../../model/spec/service.js'
import type { Task } from '../../model/tasks/task.js'
import type { AnyMethod } from '../../protocol/contract/control.js'
import type { RouteCertificate } from '../../protocol/contract/routes.js'
import type { Op } from '../../protocol/store/command.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { Reconciler, TrafficOf } from '../orchestrator/index.js'
import type { CallContext, Handlers } from './api/handlers.js'
import type { Controller } from './controllers/leadership.js'
import type { FoundProblem, ProblemFinder, ProblemId, ProblemTopic } from './problem-context.js'
import type { ResolutionCheck } from './problem-outcome.js'

export interface ManagerFeature<Methods = object, Offers = object, Endings = object> {
  readonly handlers?: Methods
  /**
   * Factories for the feature's controllers (background reconcile loops). They are called each time this manager becomes the
   * leader.
   */
  readonly controllers?: readonly ((term: TermContext) => Controller)[]
  /** `finders` detect the feature's problems (built-in alerts), and `endings` decide when each kind is resolved. */
  readonly problems?: { readonly finders: readonly ProblemFinder[]; readonly endings: Endings }
  /** Becomes a part of the dependencies of later features, and of `Manager.offers`. The core reads only its `FeatureHooks`. */
  readonly offers?: Offers
  /** For work that followers do too. */
  start?(): void
  stop?(): void | Promise<void>
  /** Resolves once the next leader has what this manager kept in memory as leader, or cannot get it. Never rejects. */
  handedOver?(): Promise<void>
  /** Throws to refuse a spec. All checks come before any `prepareSpec`. */
  checkSpec?(write: SpecWrite): void
  /** Undefined if there is nothing to do. The features prepare at the same time, so only one of them may return a spec. */
  prepareSpec?(write: SpecWrite): Promise<Partial<PreparedSpec>> | undefined
}

/** What the core, or an earlier feature, asks of a feature. The list compiles only if each hook is offered. */
export interface FeatureHooks {
  /** The request counts of a service's canary. Only the leader has them. */
  readonly trafficOf: TrafficOf
  routeCertificates(): readonly RouteCertificate[]
  /** True while an off-site backup is waiting to read the volume with this name. */
  readonly isAwaitedByBackup: (name: string) => boolean
  /** What a drain of the node with this id does to the data of these services. */
  dataFates(services: readonly Service[], node: string): Promise<readonly DataFate[]>
  /** Resolves once the engines count the volumes of this stopped service as used. Never rejects. */
  holdVolumes(service: string): Promise<void>
  /** Text about the task's volumes, which `tasks.why` appends to `reason`. */
  dataHint(task: Task, reason: string): string
  /** The operations with which a deploy of these specs would bind their volumes to nodes. */
  bindingsFor(specs: readonly ServiceSpec[], namespace: string): Promise<readonly Op[]>
  /** The operations that follow a write of a service, in its command. */
  opsAfterWrite(view: StoreView, namespace: string, service: string, spec: ServiceSpec): readonly Op[]
  /** Returns a test for the nodes that do not respond although no leader can record that. Undefined while there is a leader. */
  unrecordedSilence(): ((node: Node) => boolean) | undefined
  openProblem(id: ProblemId): FoundProblem | undefined
}

/** All features of one manager. */
export interface Features {
  readonly all: readonly ManagerFeature[]
  readonly offers: FeatureHooks
  readonly endings: Record<ProblemTopic, ResolutionCheck>
}

/** What a controller receives for one term of leadership. */
export interface TermContext {
  readonly reconciler: Pick<Reconciler, 'placementReport'>
  /** Resolves once a majority has confirmed, after this call, that this manager still leads in this term. */
  confirm(): Promise<void>
  /** Lets the planners run, because something outside the tables has changed. */
  replan(): void
}

/** A spec that is about to be stored. */
export interface SpecWrite {
  readonly service: string
  readonly spec: ServiceSpec
  readonly context: CallContext & { readonly acceptMissingImage?: boolean | undefined }
}

export interface PreparedSpec {
  readonly spec: ServiceSpec
  /** Operations to submit with the spec. */
  readonly ops: readonly Op[]
}

/** Keeps the exact types of the handlers, offers and endings, by which the list proves that none is missing. */
export function managerFeature<
  Methods extends Partial<Handlers<AnyMethod>> = object,
  Offers extends object = object,
  Endings extends Partial<Record<ProblemTopic, ResolutionCheck>> = object,
>(feature: ManagerFeature<Methods, Offers, Endings>): ManagerFeature<Methods, Offers, Endings> {
  return feature
}
