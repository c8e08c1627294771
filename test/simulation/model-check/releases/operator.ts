/** The user of the stack. Each method gives one command to both skein and the oracle, and `compare` checks that they agree. */
import { isDeepStrictEqual } from 'node:util'
import { isSkeinError } from '../../../../lib/base/errors.js'
import type { StackRelease } from '../../../../lib/protocol/contract/releases.js'
import type { DeployOptions, StackRollbackOptions } from '../../../../lib/protocol/contract/stacks.js'
import { type Files, Oracle, type Release } from './oracle.js'
import { shopOf, stack, type Variant, vaultOf } from './shop.js'
import type { ReleaseSimulation, Violation } from './simulation.js'

/** A call that deploys or rolls back. */
export interface Call {
  /** The release's number, or undefined if the call has ended without one. */
  readonly release: Promise<number | undefined>
  /** As `ReleaseSimulation.endOf`. */
  readonly end: Promise<string>
  /** Whether a deploy removes the services that its files lack. */
  readonly prunes: boolean
}

/** Longer than a monitor period, and than the pauses within a rollout. */
const quietMs = 1_500

export class Operator {
  readonly sim: ReleaseSimulation
  readonly variant: Variant
  readonly oracle: Oracle
  /** The working copy of the stack file. */
  files: Files
  isUpgraded: boolean
  /** The history as it was last listed, newest first. */
  history: readonly StackRelease[] = []
  /** The release whose version `web` had before a deploy replaced it, while that is the service's last change. */
  replaced: Release | undefined
  /** A failed rollback has paused `web`, and no release has succeeded since. */
  isPaused = false
  #protectedBefore: readonly string[] = []
  #wasServing = false
  #serial = 0

  constructor(sim: ReleaseSimulation, variant: Variant) {
    this.sim = sim
    this.variant = variant
    this.oracle = new Oracle(variant.migration)
    this.isUpgraded = variant.level === 'level 11'
    this.files = { version: 'v0', replicas: 1, hasSeed: variant.seed !== 'no seed', rules: [], hasAdmin: false }
  }

  /** Edits the working copy. By default it gets a new version with a new migration, and the rules that were added by hand. */
  edit(change: Partial<Files> = {}): Files {
    const rules = [...new Set([...(change.rules ?? this.files.rules), ...this.oracle.rules])].sort()
    this.files = { ...this.files, version: `v${this.serial()}`, replicas: 1, ...change, rules }
    return this.files
  }

  serial(): number {
    return ++this.#serial
  }

  /** Starts a deploy of the files, or a rollback without them. */
  start(files: Files | undefined, options: DeployOptions & StackRollbackOptions = {}): Call {
    const [{ sim }, release] = [this, Promise.withResolvers<number | undefined>()]
    const all: typeof options = {
      ...options,
      onWarning: (text) => sim.record(`  warning: ${text}`),
      onProgress: (event) => event.type === 'submitted' && release.resolve(event.release),
    }
    const label = files ? `deploy ${files.version}` : `rollback${options.to ? ` to ${options.to}` : ''}`
    sim.record(`$ ${label}`)
    const { stacks } = sim.cluster
    const call = files ? stacks.deploy({ loaded: shopOf(files, this.variant) }, all) : stacks.rollback(stack, all)
    const numbered = call.then((result) => release.resolve(result.release))
    const end = sim.endOf(label, numbered).finally(() => release.resolve(undefined))
    return { release: release.promise, end, prunes: options.prune === true }
  }

  async deploy(files: Files, call = this.start(files, { prune: true })): Promise<void> {
    const { oracle } = this
    const before = oracle.releases.at(-1)
    const wasPlain =
      before?.hasSucceeded &&
      oracle.untried === undefined &&
      !before.isRollback &&
      !before.isUndone &&
      before.version === oracle.web?.version
    // A service's rollback also reverts a replica count that the deploy has changed.
    const keepsScale = oracle.replicas === files.replicas
    const succeeds = oracle.deploy(files, await call.release, call)
    await this.#expectEnd(call, succeeds)
    this.replaced = succeeds && wasPlain && keepsScale && oracle.web?.version !== before.version ? before : undefined
  }

  async rollBack(to?: Release, options: StackRollbackOptions = {}): Promise<void> {
    const call = this.start(undefined, { ...options, to: to?.number })
    await this.#expectEnd(call, this.oracle.rollBack(to ?? this.oracle.target, await call.release))
  }

  /** Waits for a release whose own call does not. */
  following(call: Call): Call {
    const follow = async (): Promise<string> => {
      const [release, end] = await Promise.all([call.release, call.end])
      if (release === undefined) return end
      return await this.sim.endOf('follow', this.sim.cluster.stacks.follow(stack, { release, onWarning: () => undefined }))
    }
    return { ...call, end: follow() }
  }

  async setPassword(password: number): Promise<void> {
    this.oracle.password = password
    await this.sim.cluster.stacks.deploy({ loaded: vaultOf(password) }, { wait: false, onWarning: () => undefined })
  }

  setBroken(schemas: readonly number[]): void {
    for (const { broken } of [this.sim, this.oracle]) {
      broken.clear()
      for (const schema of schemas) broken.add(schema)
    }
  }

  expect(property: Violation['property'], what: string, found: unknown, predicted: unknown): void {
    if (!isDeepStrictEqual(found, predicted)) this.sim.finds(property, `${what}: expected ${predicted}, found ${found}`)
  }

  /** Waits until the stack has settled, and compares all that the user sees with the prediction. */
  async compare({ allowsGap = false } = {}): Promise<void> {
    const { sim, oracle } = this
    const sinceMs = sim.time.nowMs
    await sim.until('the stack does not settle', async () => {
      // A version that crashes is restarted for ever if none has worked.
      const changedAtMs = oracle.web === undefined ? sinceMs : Math.max(sinceMs, sim.changedAtMs)
      if (sim.isMigrating || sim.time.nowMs < changedAtMs + quietMs) return false
      this.history = await this.#list()
      return this.history[0]?.outcome !== 'under-way'
    })
    sim.record(`HISTORY ${this.history.map(({ number, outcome }) => `${number} ${outcome}`).join(', ')}`)
    const web = oracle.replicas > 0 ? oracle.web : undefined
    const serving = sim.serving.map(({ program }) => program)
    const runs = (of: typeof sim | Oracle) => [...of.runs].map(([name, count]) => `${name} x${count}`).sort()
    this.expect('code', 'the version that serves', serving.map(({ version }) => version).join() || 'none', web?.version ?? 'none')
    this.expect('runs', 'the one-offs', runs(sim), runs(oracle))
    this.expect('schema', 'the schema', sim.schema, oracle.schema)
    if (web !== undefined) this.expect('password', 'the password', serving[0]?.settings, String(web.password))
    if (web !== undefined && this.#wasServing && sim.wasDown && !allowsGap) sim.finds('code', 'web was down')
    for (const path of oracle.protectedPaths)
      if (sim.isOpen(path) || (sim.opened.has(path) && this.#protectedBefore.includes(path)))
        sim.finds('access', `${path} has lost its access rule`)
    if (web !== undefined && !sim.isOpen('/')) sim.finds('code', 'no request reaches web')
    for (const { number, outcome } of this.history) {
      const { hasSucceeded } = oracle.releases.find((each) => each.number === number) ?? { hasSucceeded: false }
      if (hasSucceeded !== (outcome === 'succeeded'))
        sim.finds('outcome', `the history says ${outcome} of a release that has ${hasSucceeded ? '' : 'not '}succeeded`)
    }
    this.#protectedBefore = [...oracle.protectedPaths]
    this.#wasServing = web !== undefined
    sim.wasDown = false
    sim.opened.clear()
  }

  async #expectEnd(call: Call, succeeds: boolean): Promise<void> {
    const end = await call.end
    this.isPaused &&= !succeeds
    if (succeeds !== (end === 'succeeded')) {
      // What the call has done to the stack says more than its result.
      await this.compare()
      this.sim.finds('outcome', `a call that should ${succeeds ? 'succeed' : 'fail'} ends with ${end}`)
    }
    if (succeeds && (await call.release) === undefined && (await this.#list())[0]?.outcome !== 'succeeded')
      this.sim.finds('outcome', 'a call succeeds, but the history does not end in success')
  }

  async #list(): Promise<readonly StackRelease[]> {
    try {
      return (await this.sim.cluster.stacks.history(stack)).items
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return []
      throw error
    }
  }
}
