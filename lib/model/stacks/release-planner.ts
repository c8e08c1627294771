/**
 * Orders the steps of a release, which is one deploy of a stack. It does no I/O: the leader executes the steps. An address
 * (an HTTP route or a published port) moves to another service only once that service works. A volume's next user starts only
 * after the previous one has stopped; this is a "takeover". Nothing is pruned before all services work, which a `prove` step
 * waits for. `./restoring-steps` has the steps after a failure.
 * A service's "claims" are the routes, ports and volumes that it uses. `claimsConflict` means that two services want the same
 * address, and `cannotRunTogether` that their tasks need the same volume or host port. A "guard" is an access rule on a route.
 */

import type { ServiceSpec } from '../spec/service.js'
import {
  cannotRunTogether,
  claimsConflict,
  claimsOf,
  handoverExposesRoute,
  isSetAside,
  routesWanted,
  type ServiceClaims,
} from '../traffic/handover.js'
import { formatClaim } from '../traffic/port.js'
import { routeFinder } from '../traffic/route-guards.js'
import { dependenciesOf, MigrationOrder } from './migration-order.js'
import type {
  FoundService,
  IntendedService,
  ReleaseAction,
  ReleaseIntent,
  ReleasePhase,
  ReleaseStep,
  ServiceTakeover,
} from './release-run.js'
import { removalWaves } from './removal-waves.js'

const noClaims: ServiceClaims = { routes: [], published: [], bound: [], volumes: [] }

/** The services that hold an address which another service wants, grouped by how they give it up. */
interface AddressHolders {
  /** Updated only after their addresses have switched to the new owners. */
  readonly late: readonly string[]
  /** Updated at once, because others depend on them or the deploy does not wait. */
  readonly early: readonly string[]
  /** Like `early`, but they keep a route that has access rules until the switch. */
  readonly lenders: readonly string[]
  /** Removed by this release. */
  readonly blockers: readonly string[]
  /** They have a broader route that serves a path which the deploy will give to another service. */
  readonly split: readonly string[]
  /** True if a route with access rules moves to another service. */
  readonly movesGuard: boolean
  /** False for a detached deploy that can return after its writes. */
  readonly waits: boolean
}

/** The steps before (`applying`) and after (`switching`) the wait for all services to work. */
interface Handover {
  readonly applying: readonly ReleaseAction[]
  readonly switching: readonly ReleaseAction[]
}

export class ReleasePlanner {
  /**
   * The planner's input. Each service's `action` is `write` (a new spec), `keep`, `retry` (write the unchanged spec again, which
   * restarts a failed service), `prune` or `leave` (ignore it). `inherited` lists the unfinished takeovers of a superseded
   * release.
   */
  readonly intent: ReleaseIntent
  /**
   * The services that stop before their `successors` start. `undo` is the spec that starts one again. `untried` lists the
   * successors from earlier releases that have never worked.
   */
  readonly takeovers: readonly ServiceTakeover[]
  /** The final specs, by name. */
  readonly specs = new Map<string, ServiceSpec>()
  /** The services as they were when the release began, by name. */
  readonly found = new Map<string, FoundService>()
  readonly pruned: readonly string[]
  /** The services that may be waiting to receive an address. An unchanged service can be, after an unfinished release. */
  readonly #takers: readonly string[]
  /** The changed services that hold an address which another service wants. */
  readonly #givers: readonly string[]
  /** The pruned services that hold an address which another service wants. */
  readonly #blockers: readonly string[]
  readonly #claims = new Map<object, ServiceClaims>()

  constructor(intent: ReleaseIntent) {
    this.intent = intent
    for (const { name, spec, found } of intent.services) {
      if (spec) this.specs.set(name, spec)
      if (found) this.found.set(name, found)
    }
    this.pruned = intent.services.flatMap(({ name, action }) => (action === 'prune' ? name : []))
    this.#takers = intent.services.flatMap(({ name, action }) =>
      action === 'write' || action === 'keep' || action === 'retry' ? name : [],
    )
    // A service that loses a path counts too, because its next version may no longer serve that path. The exception is a version
    // with a pre-deploy command, which the path's new owner may need.
    this.#givers = [...this.specs].flatMap(([name, { preDeploy }]) =>
      this.#holdsWantedAddress(name) || (this.#isSplit(name) && !preDeploy) ? name : [],
    )
    this.#blockers = this.pruned.filter((name) => this.#holdsWantedAddress(name))
    this.takeovers = intent.services.flatMap((service) => this.#takeoverOf(service) ?? [])
  }

  /** What the service held when the release began. */
  initialClaims(name: string): ServiceClaims {
    const found = this.found.get(name)
    return found ? this.#claimsOf(found, found) : noClaims
  }

  /** What the service will claim after the release. */
  wanted(name: string): ServiceClaims {
    const spec = this.specs.get(name)
    return spec ? this.#claimsOf(spec, { spec }) : this.initialClaims(name)
  }

  /** The final claims of the other services that may receive an address. */
  wantedBesides(name: string): readonly ServiceClaims[] {
    return this.#takers.flatMap((other) => (other === name ? [] : this.wanted(other)))
  }

  /** The steps of a release in which nothing fails. */
  steps(): readonly ReleaseStep[] {
    const { isDetached } = this.intent
    const roles = this.addressHolders()
    const { late, lenders, blockers, split, movesGuard } = roles
    const vacating = this.#vacateVolumes()
    const writes = this.#writes(roles, vacating)
    const { applying, switching } = this.#handover(roles, writes)
    const old = [...new Set([...this.pruned, ...late, ...lenders, ...split, ...this.takeovers.map(({ name }) => name)])]
    const pruning = this.#removalSteps([...new Set([...blockers, ...this.pruned])])
    const provesAgain = pruning.length > 0 && switching.some(({ type }) => type === 'write')
    return [
      ...inPhase('stopping', [
        ...noteIf(
          isDetached && this.pruned.length > 0,
          'prune waits until the services work, because only then is anything removed',
          'prune',
        ),
        ...noteIf(isDetached && movesGuard, 'the deploy waits, because a guarded route moves to another service'),
      ]),
      ...this.takeovers.flatMap((takeover) => this.#stop(takeover)),
      ...inPhase('applying', [...vacating, ...applying, ...(old.length > 0 ? [prove(old)] : [])]),
      ...inPhase('switching', [...switching, ...(provesAgain ? [prove([])] : [])]),
      ...inPhase('pruning', pruning),
      { type: 'end', phase: 'done' },
    ]
  }

  /** The writes that come before the `prove` step. */
  #writes({ late, waits }: AddressHolders, vacating: readonly ReleaseAction[]): readonly ReleaseAction[] {
    const { services, awaitsMigrations } = this.intent
    const writes = new Map<string, readonly ReleaseAction[]>()
    for (const { name, action } of services) {
      if (action === 'retry') writes.set(name, [{ type: 'retry', name }])
      const isDue = action === 'write' && !late.includes(name) && !vacating.some((each) => 'name' in each && each.name === name)
      if (isDue) writes.set(name, [...this.#awaitDependencies(name), ...this.#writeSteps(name)])
    }
    if (!awaitsMigrations) return [...writes.values()].flat()
    return new MigrationOrder(services, waits ? 'all' : 'scheduled').ordered(writes, late)
  }

  /** The addresses that the service must go on serving after its update, until their successors take them. */
  addressesRetainedBy(name: string): readonly string[] {
    const claimed = addressesIn(this.initialClaims(name))
    return claimed.length === 0
      ? []
      : this.wantedBesides(name)
          .flatMap(addressesIn)
          .filter((each) => claimed.includes(each))
  }

  /** The routes that the service had, and that other services want. */
  routesYieldedBy(name: string) {
    const found = this.found.get(name)
    return found ? routesWanted(found.spec, this.wantedBesides(name)) : []
  }

  /** Caches the claims, and skips specs that can have none, because resolving a spec validates it, which is slow. */
  #claimsOf(key: object, { spec, ports }: Pick<FoundService, 'spec'> & Partial<FoundService>): ServiceClaims {
    const claims = this.#claims.get(key) ?? ((spec.ports ?? spec.routes ?? spec.task.mounts) ? claimsOf(spec, ports) : noClaims)
    this.#claims.set(key, claims)
    return claims
  }

  /**
   * Two services may declare one address, and the owner keeps it until a `serve` step. A lender keeps declaring its route with
   * access rules. That route would otherwise move as soon as its successor works, even if the release then fails.
   */
  #handover({ early, late, lenders, blockers, split }: AddressHolders, writes: readonly ReleaseAction[]): Handover {
    const serve = (name: string, owners: readonly string[]): readonly ReleaseAction[] =>
      owners.some(
        (owner) => owner !== name && (claimsConflict(this.initialClaims(owner), this.wanted(name)) || this.#splits(owner, name)),
      )
        ? [{ type: 'serve', name }]
        : []
    const stopped = [...blockers, ...early].filter((name) => this.isStopped(name))
    const running = [...late, ...lenders, ...blockers, ...split].filter((name) => !stopped.includes(name))
    // A stopped owner serves no traffic, so its successor gets the address without waiting for the `prove` step.
    const serveEarly = (name: string) => (serve(name, running).length > 0 ? [] : serve(name, stopped))
    return {
      applying: [
        ...this.#withdrawals(),
        ...writes.flatMap((each) =>
          each.type === 'write'
            ? [lenders.includes(each.name) ? { ...each, lends: true as const } : each, ...serveEarly(each.name)]
            : each,
        ),
      ],
      switching: [
        ...this.#takers.flatMap((name) => (late.includes(name) ? [] : serve(name, running))),
        ...[...lenders, ...late].flatMap((name) => this.#writeSteps(name)),
      ],
    }
  }

  /**
   * Drops addresses that a service declares but does not serve, if a third service now wants them. At most two services may
   * declare one address.
   */
  #withdrawals(): readonly ReleaseAction[] {
    const declares = (name: string, address: string): boolean => addressesIn(this.initialClaims(name)).includes(address)
    const hasNewTaker = (address: string): boolean =>
      this.#takers.some((name) => addressesIn(this.wanted(name)).includes(address) && !declares(name, address))
    return [...this.found].flatMap(([name, { standby = [] }]) => {
      const addresses = standby.filter(hasNewTaker)
      return addresses.length === 0 ? [] : { type: 'withdraw', name, addresses }
    })
  }

  /** True if the taker adds, or still waits for, a path that a wider route of the owner has served so far. */
  #splits(owner: string, taker: string): boolean {
    const routes = this.found.get(owner)?.spec.routes
    if (routes === undefined || owner === taker) return false
    const isNew = (key: string): boolean =>
      ![...this.found].some(
        ([name, { pendingPaths }]) => this.initialClaims(name).routes.includes(key) && !pendingPaths?.includes(key),
      )
    return this.wanted(taker).routes.some((key) => routeFinder(routes)(key) !== undefined && isNew(key))
  }

  addressHolders(): AddressHolders {
    const givers = this.#givers
    // Without their route, a broader route would serve its path with no access rules.
    const guarding = givers.filter((name) => {
      const [found, spec] = [this.found.get(name), this.specs.get(name)]
      return found && spec && handoverExposesRoute(found.spec, spec, this.wantedBesides(name))
    })
    const waits = !this.intent.isDetached || this.pruned.length > 0 || guarding.length > 0
    const needed = new Set(
      this.intent.services.flatMap(({ action, found, spec = found?.spec }) => (action === 'prune' ? [] : dependenciesOf(spec))),
    )
    const late = waits ? givers.filter((name) => !needed.has(name) && !this.isStopped(name)) : []
    const lenders = guarding.filter((name) => !late.includes(name))
    const early = givers.filter((name) => !late.includes(name) && !lenders.includes(name))
    return {
      early,
      late,
      lenders,
      blockers: this.#blockers,
      split: waits ? [...this.found.keys()].filter((name) => this.#isSplit(name)) : [],
      movesGuard: guarding.length > 0,
      waits,
    }
  }

  #isSplit(name: string): boolean {
    return this.#takers.some((taker) => this.#splits(name, taker))
  }

  #holdsWantedAddress(name: string): boolean {
    if (!this.found.get(name)?.ports.length) return false
    return this.wantedBesides(name).some((wanted) => claimsConflict(this.initialClaims(name), wanted))
  }

  /** True if the release stops the service before its successors start. */
  isStopped(name: string): boolean {
    return this.takeovers.some((each) => each.name === name)
  }

  /** A global service cannot be scaled to zero. It is removed, and created again if the release fails. */
  #isRemovedFirst(name: string): boolean {
    return this.isStopped(name) && this.found.get(name)?.spec.mode === 'global'
  }

  /**
   * Decides whether the service must stop before others start. A changed service must if it passes on a volume, cannot be updated
   * first, would stop for its update anyway and has no pre-deploy command. A pruned service must if others need its volume or
   * host port.
   */
  #takeoverOf({ name, action, spec, found }: IntendedService): ServiceTakeover | undefined {
    if (spec && found) {
      const { successors, isEntangled } = this.#volumeMoveOf(spec)
      const mustStop = isEntangled && stopsForUpdates(found) && !spec.preDeploy
      return mustStop ? { name, successors, untried: [], undo: found.spec } : undefined
    }
    const inherited = this.intent.inherited.find((each) => each.name === name)
    if (found === undefined || (action !== 'prune' && inherited === undefined)) return undefined
    const successors = [...new Set([...(inherited?.successors ?? []), ...this.#successorsOf(name, this.initialClaims(name))])]
    return successors.length === 0 ? undefined : { name, untried: [], undo: found.spec, ...inherited, successors }
  }

  /**
   * The changed services that cannot run while `owner` holds these claims. A service that already shares the volume is not a
   * successor.
   */
  #successorsOf(owner: string, claimed: ServiceClaims): readonly string[] {
    if (this.found.get(owner)?.spec.mode?.job !== undefined) return []
    return [...this.specs].flatMap(([name, { mode }]) =>
      name !== owner &&
      mode?.job === undefined &&
      cannotRunTogether(claimed, this.wanted(name)) &&
      !this.alreadyShares(claimed, name)
        ? name
        : [],
    )
  }

  /**
   * True if the service already used that volume or port before the release, unless an earlier deploy has stopped it ("set it
   * aside").
   */
  alreadyShares(claimed: ServiceClaims, name: string): boolean {
    const found = this.found.get(name)
    return found !== undefined && !isSetAside(found.spec) && cannotRunTogether(claimed, this.initialClaims(name))
  }

  #stop({ name, successors }: ServiceTakeover): readonly ReleaseStep[] {
    const isRemoved = this.#isRemovedFirst(name)
    const actions: readonly ReleaseAction[] = [
      note(`${name} is stopped first, because ${successors.join(', ')} needs its port or its volume`),
      { type: isRemoved ? 'remove' : 'stop', name },
      { type: 'wait', until: isRemoved ? 'removed' : 'converged', names: [name] },
    ]
    return inPhase('stopping', actions, name)
  }

  /**
   * The volumes that a changed service stops using, and the services that take them. `isEntangled` means that its update depends
   * on other changes, and so cannot go first.
   */
  #volumeMoveOf(spec: ServiceSpec) {
    const { name } = spec
    const claimed = this.initialClaims(spec.name)
    const wanted = this.wanted(spec.name)
    const volumes = claimed.volumes.filter((volume) => !wanted.volumes.includes(volume))
    const successors = volumes.length === 0 ? [] : this.#successorsOf(name, { ...noClaims, volumes })
    const needsOthers = (): boolean =>
      dependenciesOf(spec).some((each) => this.specs.has(each)) ||
      wanted.volumes.some((volume) => !claimed.volumes.includes(volume)) ||
      [...this.#givers, ...this.#blockers].some((giver) => giver === name || claimsConflict(this.initialClaims(giver), wanted))
    return { volumes, successors, isEntangled: successors.length > 0 && needsOthers() }
  }

  /** A service that stays, and passes a volume to another service, is updated first. */
  #vacateVolumes(): readonly ReleaseAction[] {
    return [...this.specs].flatMap(([name, spec]): readonly ReleaseAction[] => {
      const { volumes, successors, isEntangled } = this.#volumeMoveOf(spec)
      if (successors.length === 0 || this.isStopped(name)) return []
      if (!isEntangled) return [...this.#writeSteps(name), { type: 'wait', until: 'converged', names: [name] }]
      const text = `${successors.join(', ')} may start while ${name} still writes to ${volumes.join(', ')}; to avoid that, remove the mount in a deploy of its own`
      return [{ type: 'warning', about: 'volume', text }]
    })
  }

  /**
   * Delays the write of a stopped service until its dependencies have converged. While an update waits for dependencies, missing
   * replicas start with the old version, which would mount the volume again.
   */
  #awaitDependencies(name: string): readonly ReleaseAction[] {
    const names = this.isStopped(name) ? dependenciesOf(this.specs.get(name)).filter((each) => this.specs.has(each)) : []
    return names.length === 0 ? [] : [{ type: 'wait', until: 'converged', names }]
  }

  #writeSteps(name: string): readonly ReleaseAction[] {
    const write = { type: 'write', name } as const
    const spec = this.specs.get(name)
    // A rollback restores what has run before, and must not wait for a promotion.
    if (this.found.has(name)) return this.intent.isRollback && spec?.update?.canary ? [write, { type: 'promote', name }] : [write]
    const like = spec?.autoscale && this.#predecessorOf(name)
    return like ? [write, { type: 'scale', name, like }] : [write]
  }

  /** The pruned autoscaled service that has this service's address or volume, or else the only candidate. */
  #predecessorOf(name: string): string | undefined {
    const old = this.pruned.filter((each) => this.found.get(each)?.spec.autoscale !== undefined)
    const added = [...this.specs.values()].filter((spec) => spec.autoscale !== undefined && !this.found.has(spec.name))
    const rival = old.find((each) =>
      [claimsConflict, cannotRunTogether].some((test) => test(this.initialClaims(each), this.wanted(name))),
    )
    return rival ?? (old.length === 1 && added.length === 1 ? old[0] : undefined)
  }

  /** Removes services in waves, dependants first. The last wave is not awaited, because no later step depends on it. */
  #removalSteps(names: readonly string[]): readonly ReleaseAction[] {
    const waves = removalWaves(
      names.filter((name) => !this.#isRemovedFirst(name)).flatMap((name) => this.found.get(name) ?? []),
    ).map((wave) => wave.map(({ spec }) => spec.name))
    return waves.flatMap((wave): readonly ReleaseAction[] => [
      ...wave.map((name) => ({ type: 'remove', name }) as const),
      ...(wave === waves.at(-1) ? [] : [{ type: 'wait', until: 'removed', names: wave } as const]),
    ])
  }
}

/**
 * True if the service's updates stop its only task anyway. Other services already run several writers at once, and stopping them
 * would cause downtime that their updates avoid.
 */
function stopsForUpdates({ spec: { mode, update }, replicas }: FoundService): boolean {
  return mode !== 'global' && replicas <= 1 && update?.order !== 'start-first' && update?.canary === undefined
}

function prove(old: readonly string[]): ReleaseAction {
  return { type: 'prove', old, except: [] }
}

function addressesIn({ routes, published }: ServiceClaims): readonly string[] {
  return [...routes, ...published.map(formatClaim)]
}

export function inPhase(phase: ReleasePhase, actions: readonly ReleaseAction[], takeover?: string): readonly ReleaseStep[] {
  return actions.map((action) => ({ ...action, phase, ...(takeover !== undefined && { takeover }) }))
}

export function note(text: string, about: 'prune' | 'handover' | 'rollout' = 'handover'): ReleaseAction {
  return { type: 'note', about, text }
}

export function noteIf(applies: boolean, ...args: Parameters<typeof note>): readonly ReleaseAction[] {
  return applies ? [note(...args)] : []
}
