/**
 * Assembles a manager's features, such as queues or volumes, in dependency order. Each feature adds RPC handlers, `offers`
 * (objects for later features and the core) and `endings` (checks that one of its problems is resolved). The types accumulate, so
 * a missing part fails to compile.
 */

import type { RaftRunner, RaftRunnerStatus } from '../../raft/runner/index.js'
import type { ControlServer } from './api/control-server.js'
import type { ControlDeps } from './api/deps.js'
import type { FeatureHandlers } from './api/handler-table.js'
import type { CommandWriter } from './api/writer.js'
import type { ControllerHealth } from './controllers/health.js'
import type { FeatureHooks, Features, ManagerFeature } from './feature.js'
import type { ManagersMemory } from './memory/managers-memory.js'
import type { ManagerOptions } from './options.js'

/** The dependencies that a manager passes to every feature. */
export interface FeatureDeps
  extends ControlDeps,
    Pick<ManagerOptions, 'cluster' | 'dial' | 'duplicates' | 'membership' | 'pool' | 'random' | 'storage'> {
  readonly raft: RaftRunner
  readonly writer: CommandWriter
  readonly memory: ManagersMemory
  /** Exists only once all features are built. */
  control(): ControlServer
  /** Node ids. */
  managers(): readonly string[]
  /** The raft ids of the voters, and of those that respond. */
  voters(): { readonly all: readonly number[]; readonly responsive: ReadonlySet<number> }
  /** The Raft snapshots on their way from and to this manager. */
  snapshotTransfers(): RaftRunnerStatus['transfers']
  /** Undefined unless this manager leads. */
  controllers(): readonly ControllerHealth[] | undefined
  observeLeader(listener: (leader: string | undefined) => void): void
  notLeader(): Error
  /** Undefined for a secret that is missing or damaged. */
  readSecret(id: string): Uint8Array | undefined
}

/** A feature list with a handler for every RPC method, a resolution check for every problem topic, and every hook. */
export type CompleteFeatures<Offers extends FeatureHooks = FeatureHooks> = Features & {
  readonly handlers: FeatureHandlers
  readonly offers: Offers
}

export interface FeatureList<Methods, Offers, Endings> {
  readonly all: readonly ManagerFeature[]
  readonly handlers: Methods
  readonly offers: Offers
  readonly endings: Endings
  /** A feature that asks for more than the features before it offer does not compile. */
  readonly add: <V extends object, O extends object, E extends object>(
    make: (deps: FeatureDeps & Offers) => ManagerFeature<V, O, E>,
  ) => FeatureList<Methods & V, Offers & O, Endings & E>
}

/** @param supplies What the peer offers to the features. */
export function featureList<Supplies>(deps: FeatureDeps, supplies: Supplies): FeatureList<object, Supplies, object> {
  return listOf(deps, { all: [], handlers: {}, offers: supplies, endings: {} })
}

function listOf<V, O, E>(deps: FeatureDeps, list: Omit<FeatureList<V, O, E>, 'add'>): FeatureList<V, O, E> {
  return {
    ...list,
    add(make) {
      const feature = make({ ...deps, ...list.offers })
      return listOf(deps, {
        all: [...list.all, feature],
        handlers: merged(list.handlers, feature.handlers),
        offers: merged(list.offers, feature.offers),
        endings: merged(list.endings, feature.problems?.endings),
      })
    },
  }
}

/** A part that a feature leaves out has the type `object`, which promises no member. */
function merged<A, B>(earlier: A, part: B | undefined): A & B {
  return { ...earlier, ...(part as B) }
}

/** Lets handlers reach an object that lives for one term, such as a controller. */
export function termSlot<T>({ leading, term, notLeader }: FeatureDeps) {
  let current: { readonly value: T; readonly term: AbortSignal } | undefined
  const peek = (): T | undefined => (leading() && current?.term === term() ? current.value : undefined)
  return {
    hold(value: T): T {
      current = { value, term: term() }
      return value
    },
    /** Undefined unless this manager leads. */
    peek,
    /** @throws {SkeinError} ERR_SKEIN_NOT_LEADER */
    get(): T {
      const value = peek()
      if (value === undefined) throw notLeader()
      return value
    },
  }
}
