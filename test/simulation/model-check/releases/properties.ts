/**
 * What a user expects of releases. The judge sees the operator's commands, the containers, the proxies' routing and the public API,
 * and nothing of how a release is planned or run. `exceptions` lists every excuse.
 */
import { isDeepStrictEqual } from 'node:util'
import { deferred } from '../../../../lib/base/async/deferred.js'
import { messageOf } from '../../../../lib/base/errors.js'
import type { Store } from '../../../../lib/protocol/store/store.js'
import { ServedSite } from '../../../support/served-site.js'
import { type Container, isRunning } from '../../drill/simulated/engine.js'
import type { SiteObserver } from '../../drill/simulated/site.js'
import { exceptions } from './exceptions.js'
import { type Files, host, isGood, monitorMs, needsLogin, paths, schemaOf, stack } from './shop.js'
import { ms, type ReleaseCall, type ReleaseSimulation } from './simulation.js'

export const properties = {
  serving: 'A service that has worked stays down for no longer than it needs to start.',
  rollback: 'A rollback ends on the last release whose specs all worked.',
  migration: 'No task runs before its migration.',
  login: 'A version never serves without the access rules that its release gave it.',
  agreement: 'The call, the history and `follow` agree, unless the call gave up waiting.',
  effect: 'The newest release takes effect and succeeds, if its specs are good.',
  warning: 'No migration is cut short, and no one-time service runs again, without a warning.',
  ending: 'Every call ends, the stack settles, and nothing throws or logs an error.',
}

export interface Violation {
  readonly property: keyof typeof properties
  readonly text: string
  /** The service, as the stack file names it. */
  readonly key?: string
  readonly call?: ReleaseCall
  /** What the call, `follow` and the history have said. */
  readonly told?: { readonly end: string | undefined; readonly followed: string; readonly outcome: string }
}

/** A version has surely worked once it has been healthy for this long: its monitor period, and the time to report that. */
const provenMs = monitorMs + 1_500
/** The outcome in the history that matches the end of a call. Any other error matches `failed`. */
const outcomes: Readonly<Record<string, string>> = {
  succeeded: 'succeeded',
  VERSION_CONFLICT: 'superseded',
  ABORTED: 'interrupted',
}

export class Judge implements SiteObserver {
  readonly violated = deferred<Violation>()
  /** The names of the exceptions that this history has needed. */
  readonly excuses = new Set<string>()
  /** The version of each migration that a disturbance has crashed. */
  readonly crashes: string[] = []
  /** When a container last started, became healthy or exited. */
  changedAtMs = 0
  readonly #sim: ReleaseSimulation
  readonly #states = new Map<Container, Container['state']>()
  /** When each container became healthy or completed. */
  readonly #workingSince = new Map<Container, number>()
  /** `KEY VERSION` of everything that has been healthy or has completed. */
  readonly #seenWorking = new Set<string>()
  /** The same, if it stayed healthy for `provenMs`. */
  readonly #proven = new Set<string>()
  readonly #worked = new Set<ReleaseCall>()
  readonly #downSince = new Map<string, number>()
  readonly #stores = new Set<Store>()
  #sinceProvenMs = Number.POSITIVE_INFINITY

  constructor(sim: ReleaseSimulation) {
    this.#sim = sim
  }

  finds(violation: Violation): void {
    if (this.#sim.variant.ignored?.includes(violation.property)) return
    const exception = exceptions.find(({ property, covers }) => property === violation.property && covers(violation, this.#sim))
    if (exception === undefined) this.violated.resolve(violation)
    else this.excuses.add(exception.name)
  }

  escaped(error: unknown): void {
    this.finds({ property: 'ending', text: error instanceof Error ? String(error.stack) : messageOf(error) })
  }

  mounted(): void {
    // The stack has no volumes.
  }

  /** Called whenever a container changes its state. */
  check(): void {
    for (const container of this.#sim.containers()) {
      const [before, { state }] = [this.#states.get(container), container]
      if (before === state) continue
      this.#states.set(container, state)
      this.changedAtMs = this.#sim.time.nowMs
      if (state === 'starting') this.#started(container)
      if (state === 'healthy') this.#works(container)
      if (state === 'stopping' && container.program.role === 'migration') void this.#cutShort(container)
    }
  }

  /** Called several times a second. */
  sample(): void {
    const sim = this.#sim
    const { nowMs } = sim.time
    for (const { peer } of sim.hosts) if (peer?.isOpen && !this.#stores.has(peer.manager.store)) this.#watch(peer.manager.store)
    for (const [container, sinceMs] of this.#workingSince)
      if (container.state !== 'healthy') this.#workingSince.delete(container)
      else if (nowMs >= sinceMs + provenMs) this.#proven.add(labelOf(container))
    this.#recordWorkingRelease()
    const newest = this.#stackAfter(sim.releases.at(-1))
    for (const key of ['api', 'web', 'old', 'mail', 'admin']) {
      const isDue = key in newest && [...this.#proven].some((each) => each.startsWith(`${key} `))
      const isServing = sim.running(key).some(({ state }) => state === 'healthy')
      // A service that a release has dropped is new when it returns.
      if (!(key in newest)) for (const each of this.#proven) if (each.startsWith(`${key} `)) this.#proven.delete(each)
      this.#expectUp(key, !isDue || isServing, { property: 'serving', key, text: `${key} is down` })
    }
  }

  hasWorked(key: string, files: Files): boolean {
    return this.#seenWorking.has(`${key} ${files[key]}`)
  }

  /** Checks the release that a rollback has chosen, and returns its specs. */
  rollsBack(call: ReleaseCall, number: number | undefined): Files {
    const earlier = this.#sim.releases.slice(0, -1)
    const [target, due] = [earlier.find(({ release }) => release === number), earlier.findLast((each) => this.#worked.has(each))]
    const files = this.#stackAfter(target)
    const untried = Object.keys(files).find((key) => !this.hasWorked(key, files))
    if (untried !== undefined)
      this.finds({ property: 'rollback', call, key: untried, text: `a rollback chooses a release whose ${untried} never worked` })
    // An older release with the same specs is as good.
    if ((number ?? 0) < (due?.release ?? 0) && !isDeepStrictEqual(files, this.#stackAfter(due)))
      this.finds({ property: 'rollback', call, text: 'a rollback skips a release whose specs all worked' })
    return files
  }

  /** Compares the end of a call with what others are told at that moment. */
  async callEnded(call: ReleaseCall, end: string): Promise<void> {
    if (call.isRollback && call.release === undefined) this.#refusedRollback(call, end)
    if (call.release === undefined || this.#sim.isProbing || end === 'detached') return
    // A call that gave up waiting has no verdict to compare. `settled` compares the other two.
    if (!this.#sim.hasGivenUp(call)) await this.#compare(call, end)
  }

  /** Checks the stack once nothing changes any more. */
  async settled(): Promise<void> {
    const sim = this.#sim
    const { items } = await sim.cluster.stacks.history(stack)
    sim.record(`REST: ${items.map(({ number, outcome }) => `${number} ${outcome}`).join(', ')}`)
    const outcomeOf = (call: ReleaseCall) => items.find(({ number }) => number === call.release)?.outcome
    for (const call of sim.releases)
      if (call.end === 'succeeded' && !sim.hasGivenUp(call) && outcomeOf(call) !== 'succeeded')
        this.finds({ property: 'agreement', call, text: `a call succeeded, and the history later says ${outcomeOf(call)}` })
    const newest = sim.releases.at(-1) as ReleaseCall
    if (newest.end !== 'succeeded' && outcomeOf(newest) !== 'under-way') await this.#compare(newest, undefined)
    // A deploy of some services leaves the others to the release before it.
    const whole = sim.releases.findLast(({ selection }) => selection === undefined) as ReleaseCall
    const calls = sim.releases.slice(sim.releases.indexOf(whole))
    const wanted: Files = Object.assign({}, ...calls.map(({ files, selection }) => pick(files, selection ?? Object.keys(files))))
    for (const call of new Set([whole, newest])) await this.expectEffect(call, wanted)
    if (outcomeOf(newest) !== 'succeeded' && Object.values(newest.files).every(isGood))
      this.finds({ property: 'effect', call: newest, text: `a good release is ${outcomeOf(newest)}` })
  }

  /** Checks that the services of a release run in the versions of `files`, and that those which it prunes are gone. */
  async expectEffect(call: ReleaseCall, files: Files): Promise<void> {
    const [sim, property] = [this.#sim, call.isRollback ? 'rollback' : 'effect'] as const
    if (!Object.values(call.files).every(isGood)) return
    for (const key of call.selection ?? Object.keys(call.files)) {
      const versions = sim.running(key).map(({ program }) => program.version)
      if (key !== 'migrate' && key !== 'seed' && versions.join() !== files[key])
        this.finds({
          property,
          call,
          key,
          text: `after a good release, ${key} ${versions.length > 0 ? 'runs another version' : 'does not run'}`,
        })
    }
    for (const key of Object.keys(await sim.deployed()))
      if (call.prunes && !(key in call.files) && !key.endsWith('pre-deploy'))
        this.finds({ property, call, key, text: `${key} is not pruned` })
  }

  /** The specs of the whole stack after a release. A deploy of some services keeps what the others had. */
  #stackAfter(call: ReleaseCall | undefined): Files {
    if (call?.selection === undefined) return call?.files ?? {}
    return { ...call.before, ...this.#inherited(call), ...pick(call.files, call.selection) }
  }

  /** What the release before a partial one has still written. */
  #inherited(call: ReleaseCall): Files {
    const { releases } = this.#sim
    const before = this.#stackAfter(releases[releases.indexOf(call) - 1])
    return pick(
      before,
      Object.keys(before).filter((key) => call.before[key] === before[key] || this.hasWorked(key, before)),
    )
  }

  /** A release has worked once all its specs have run together while it was the newest. */
  #recordWorkingRelease(): void {
    const sim = this.#sim
    const call = sim.releases.at(-1)
    if (call === undefined || this.#worked.has(call)) return
    const files = this.#stackAfter(call)
    const works = (key: string): boolean => {
      const [label, running] = [`${key} ${files[key]}`, sim.running(key)]
      if (key === 'migrate' || key === 'seed') return running.length === 0 && this.#seenWorking.has(label)
      if (!call.writes.includes(key)) return this.#proven.has(label)
      return running.length === 1 && running.every((each) => each.state === 'healthy' && labelOf(each) === label)
    }
    const isEdited = sim.interventions.some(
      ({ action, key, wasWritten, atMs }) =>
        action === 'update' && wasWritten && atMs >= call.sinceMs && call.writes.includes(key),
    )
    // The files of a deploy of one service may name others that do not exist. Their specs have not worked.
    const isWorking = !isEdited && Object.keys({ ...call.files, ...files }).every((key) => key in files && works(key))
    this.#sinceProvenMs = isWorking
      ? Math.max(call.sinceMs, Math.min(this.#sinceProvenMs, sim.time.nowMs))
      : Number.POSITIVE_INFINITY
    if (call.end === 'succeeded' && call.selection === undefined && isWorking) this.#worked.add(call)
    if (sim.time.nowMs >= this.#sinceProvenMs + provenMs) this.#worked.add(call)
  }

  #refusedRollback(call: ReleaseCall, end: string): void {
    const hasTarget = this.#sim.releases.slice(0, -1).some((each) => this.#worked.has(each))
    if (hasTarget) this.finds({ property: 'rollback', call, text: `a rollback to a working release is refused with ${end}` })
  }

  /** @param end Undefined compares only `follow` and the history. */
  async #compare(call: ReleaseCall, end: string | undefined): Promise<void> {
    const [sim, { release }] = [this.#sim, call]
    const { stacks } = sim.cluster
    const [followed, { items }] = await Promise.all([
      sim.endOf(`follow ${release}`, stacks.follow(stack, { release, onWarning: () => undefined })),
      stacks.history(stack),
    ])
    const outcome = items.find(({ number }) => number === release)?.outcome ?? ''
    if (followed === (end ?? followed) && outcome === (outcomes[followed] ?? 'failed')) return
    const text = `${end === undefined ? '' : `the call says ${end}, `}follow says ${followed}, and the history says ${outcome}`
    this.finds({ property: 'agreement', call, text, told: { end, followed, outcome } })
  }

  #started(container: Container): void {
    const [sim, { name, version }] = [this.#sim, container.program]
    if (['api', 'web', 'admin'].includes(name) && isGood(version) && Math.max(0, ...sim.schemas) < schemaOf(version))
      if (name !== 'api' || sim.variant.migration !== 'pre-deploy')
        this.finds({ property: 'migration', key: name, text: `${name} starts before its migration has succeeded` })
    if (
      name === 'seed' &&
      this.#seenWorking.has(labelOf(container)) &&
      !sim.releases.at(-1)?.warnings.some((text) => text.includes(name))
    )
      this.finds({ property: 'warning', key: name, text: 'seed runs again without a warning' })
    if (name === 'seed' || name === 'migrate')
      void container.exit.promise.then((code) => code === 0 && this.#seenWorking.add(labelOf(container)))
  }

  #works(container: Container): void {
    this.#workingSince.set(container, this.#sim.time.nowMs)
    this.#seenWorking.add(labelOf(container))
  }

  async #cutShort({ program }: Container): Promise<void> {
    const sim = this.#sim
    const [command, call] = [sim.interventions.at(-1), sim.calls.at(-1)]
    const cause = command !== undefined && command.atMs >= (call?.sinceMs ?? 0) ? command : call
    // The command's response may come after its effect.
    await sim.sleep(200)
    if (cause?.warnings.length === 0)
      this.finds({ property: 'warning', key: program.name, text: 'a migration is cut short without a warning' })
  }

  #expectUp(what: string, isUp: boolean, violation: Violation): void {
    const { nowMs } = this.#sim.time
    if (isUp) return void this.#downSince.delete(what)
    if (!this.#downSince.has(what)) this.#downSince.set(what, nowMs)
    if (nowMs > (this.#downSince.get(what) ?? nowMs) + ms.start + 1_000) this.finds(violation)
  }

  /** Checks after each commit which tasks a visitor without a password would reach. */
  #watch(store: Store): void {
    const site = new ServedSite(store, () => {
      for (const path of paths) {
        const { rules = [], deliveries = [] } = site.request(host, path) ?? {}
        const reached = this.#sim
          .containers()
          .filter((each) => isRunning(each) && deliveries.some(({ task }) => task.id === each.task))
        for (const { program } of rules.includes('basicAuth') ? [] : reached)
          if (needsLogin(program.version, path))
            this.finds({ property: 'login', key: program.name, text: `${program.name} serves ${path} without its login` })
      }
    })
    this.#stores.add(store)
  }
}

function labelOf({ program }: Container): string {
  return `${program.name} ${program.version}`
}

function pick(files: Files, keys: readonly string[]): Files {
  return Object.fromEntries(Object.entries(files).filter(([key]) => keys.includes(key)))
}
