/**
 * The simulated operator of the pairwise tests. It issues commands through the public client, records what they requested in the
 * ledger, and passes their outcomes to the checkers, which verify skein's invariants.
 */
import { isSkeinError, SkeinError } from '../../../../lib/base/errors.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { Contradiction } from '../checkers/evidence.js'
import type { Rollout } from '../checkers/progress.js'
import type { Attempt } from '../rejections.js'
import type { Settings } from './ledger.js'
import { names, type Quality, replicasMax, versionOf } from './shapes.js'
import type { PairSimulation } from './simulation.js'

export interface Command<Written> {
  readonly label: string
  /** Resolves with the acknowledgement. */
  write(before: Service): Promise<Written>
  /** Waits for the command to finish, as the CLI does. */
  wait?(written: Written): Promise<unknown>
  /** Called after a reported success. Returns anything in the simulated Docker engines that contradicts it. */
  contradiction?(written: Written): Contradiction | undefined
  /** The spec settings that it changes. Once it is acknowledged, the checkers expect them to stay. */
  readonly sets?: Settings
  readonly replacesTasks?: true
  /** The name prefix of the services that it affects. Defaults to the service under test. */
  readonly about?: Attempt['about']
  /** The host that it names. */
  readonly target?: Attempt['target']
  /** Set if it begins or continues a rollout of the service. Returns the version. */
  rollsOut?(written: Written): string
  /** The version that a deploy names. */
  readonly version?: string | undefined
}

export interface IssuedCommand {
  readonly isAccepted: boolean
  /** Never rejects. Resolves with the error, if the command failed. */
  readonly ended: Promise<SkeinError | undefined>
}

export class Operator {
  /** The number of commands so far. */
  commands = 0
  readonly #sim: PairSimulation
  #versions = 0
  #isRecreating = false

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  /** Returns a new image tag, whose suffix tells the simulated containers how to behave. */
  newVersion(quality: Quality): string {
    return `v${++this.#versions}-${quality}`
  }

  read(): Promise<Service> {
    return this.insist(() => this.#sim.cluster.services.get(names.service))
  }

  /** Removes the service, and creates it again. */
  async recreate(): Promise<void> {
    const [{ spec }, { services }] = [await this.read(), this.#sim.cluster]
    this.#sim.record('$ remove, and create again')
    this.#isRecreating = true
    await services.remove(names.service, { wait: true })
    this.#sim.ledger.stoppedUntilMs = this.#sim.time.nowMs
    await services.create(spec, { wait: true })
    this.#isRecreating = false
  }

  /** Retries a call until it succeeds. Each error still fails the case, unless it is expected or an exception rule tolerates it. */
  async insist<T>(call: () => Promise<T>, about?: Attempt['about']): Promise<T> {
    for (; ; await this.#sim.sleep(500)) {
      const sinceMs = this.#sim.time.nowMs
      try {
        return await call()
      } catch (error) {
        if (!(this.#isRecreating && isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')))
          this.failed({ label: 'a call', sinceMs, about }, error)
      }
    }
  }

  /** Issues a command, and resolves once it is acknowledged or refused. */
  async give<Written>(command: Command<Written>): Promise<IssuedCommand> {
    const { ledger, checker, time } = this.#sim
    const { label, sets = {}, about, target, version, rollsOut, replacesTasks } = command
    const [before, number, settings] = [await this.read(), ++this.commands, ledger.settings]
    const repeat = version === undefined ? undefined : () => this.give(command)
    const attempt: Attempt & Rollout = { label, sinceMs: time.nowMs, before, about, target, version, outcome: 'open', repeat }
    this.#sim.record(`$ ${label}`)
    if (rollsOut !== undefined) checker.progress.rollouts.push(attempt)
    if (replacesTasks || sets.mode || sets.autoscale) ledger.changedTasksAtMs = time.nowMs
    // Until the response arrives, both the old and the new value are valid.
    ledger.settings = Object.fromEntries(Object.entries(settings).filter(([key]) => !(key in sets)))
    try {
      attempt.writtenAtMs = Number.POSITIVE_INFINITY
      const written = await command.write(before).finally(() => (attempt.writtenAtMs = time.nowMs))
      attempt.version ??= rollsOut?.(written) ?? (about === undefined ? versionOf(before) : undefined)
      ledger.settings = { ...ledger.settings, ...sets }
      ledger.replacesLoneTask ||= replacesTasks === true && before.desired <= 1
      return { isAccepted: true, ended: this.#follow(command, attempt, written) }
    } catch (error) {
      attempt.outcome = this.failed(attempt, error) ? 'refused' : 'failed'
      if (attempt.outcome === 'refused') {
        ledger.settings = { ...settings, ...ledger.settings }
        const after = await this.read()
        // A refused command must change nothing. That can be checked only if no other command was issued meanwhile.
        if (number === this.commands) checker.settings.rejected(label, before, after)
      }
      return { isAccepted: false, ended: Promise.resolve(error as SkeinError) }
    }
  }

  /** Passes an error to the progress checker. Returns whether it is an expected rejection. */
  failed(attempt: Attempt, error: unknown): boolean {
    if (!(error instanceof SkeinError)) throw error
    this.#sim.record(`  ${attempt.label}: ${error.code}: ${error.message}`)
    return this.#sim.checker.progress.failed(attempt, error)
  }

  /** Issues a command and waits for it to finish. */
  async run<Written>(command: Command<Written>): Promise<SkeinError | undefined> {
    return await (await this.give(command)).ended
  }

  set(label: string, sets: Settings): Promise<IssuedCommand> {
    return this.give({
      label,
      sets,
      write: () => this.#sim.cluster.services.update(names.service, (spec) => ({ ...spec, ...sets })),
    })
  }

  /** Records that a command has set the replica count, and so allows the replicas above that count to be removed. */
  limitsSlots({ desired, spec, stopped }: Service, count: number): void {
    const stated = stopped && typeof spec.mode === 'object' ? (spec.mode.replicas ?? desired) : desired
    this.#sim.ledger.slotsToRemove += Math.max(0, (spec.autoscale === undefined ? stated : replicasMax) - count)
  }

  async #follow<Written>(
    { wait, contradiction }: Command<Written>,
    attempt: Attempt & Rollout,
    written: Written,
  ): Promise<SkeinError | undefined> {
    try {
      await wait?.(written)
    } catch (error) {
      if (!this.failed(attempt, error)) attempt.outcome = 'failed'
      return error as SkeinError
    }
    attempt.outcome = 'succeeded'
    this.#sim.record(`  ${attempt.label}: done`)
    const found = contradiction?.(written)
    this.#sim.checker.evidence.succeeded(attempt.label, found && { sinceMs: attempt.sinceMs, ...found })
    return undefined
  }
}

export function isRolling({ rollout }: Service): boolean {
  return rollout !== undefined && rollout.endedAt === undefined
}
