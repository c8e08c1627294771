/**
 * Polls, from the client, a release (one deploy of a stack) that the leader executes, and turns its steps into progress events. A
 * "proof" is a step in which the leader waits for services to work or for a migration to finish, and a "verdict" is its result
 * for one service. "Follower" here has nothing to do with Raft.
 */

import { abortable } from '../../../base/async/abort.js'
import { isOneOf, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { isDisconnect } from '../../../base/retry.js'
import type { Workflow } from '../../../control/client/workflow.js'
import {
  awaitedVersions,
  hasUpdatesLeft,
  isMigrationStep,
  nextStep,
  withoutEndOfCall,
} from '../../../model/stacks/release-run.js'
import { signalOf } from '../../../protocol/contract/call-options.js'
import type { ReleaseReading } from '../../../protocol/contract/release-runs.js'
import type { StackEvent } from '../../../protocol/contract/stacks.js'
import type { Followed, Goal, Progress } from '../../../protocol/contract/watch.js'
import { releasesOver } from '../releases.js'
import { goalsOf } from '../run/steps.js'
import { revivedError } from '../run/stored-error.js'
import type { DeployRecord } from './deploy-record.js'
import { isProof, type ReportedRun, RunReport } from './run-report.js'

/** A follower without a deadline gives up after this long without a leader. */
const noLeaderTimeoutMs = 60_000
const retryMs = 250
/** The leader enforces the same deadline with a more detailed error, so the client waits this much longer for that error. */
const resultGraceMs = 500
/** An aborted caller waits this long for the cancellation, unless a stopped service must start again. */
const cancelWithinMs = 800

export class ReleaseFollower {
  readonly #flow: Workflow<StackEvent>
  readonly #record: DeployRecord
  readonly #report: RunReport
  readonly #ref: { readonly stack: string; readonly id: string }
  readonly #endMs: number
  readonly #isCaller: boolean
  /** The spec version with which each service was added to the outcomes. */
  readonly #added = new Map<string, number | undefined>()
  #last: ReleaseReading | undefined

  /** @param o With `isCaller`, this client has submitted the release, and its call ends when the steps do. */
  constructor(
    flow: Workflow<StackEvent>,
    record: DeployRecord,
    ref: { readonly stack: string; readonly id: string },
    o = { isCaller: false },
  ) {
    this.#isCaller = o.isCaller
    this.#flow = flow
    this.#record = record
    this.#report = new RunReport(flow, record)
    this.#ref = ref
    this.#endMs = flow.clock.now() + (flow.remainingMs ?? Infinity) + resultGraceMs
  }

  /**
   * Resolves when the leader has finished. Without `wait`, it also resolves at a wait step that was added for a moved volume, or
   * for a service replacement that an earlier release left unfinished.
   * @throws {SkeinError} the error of the release; ERR_SKEIN_ABORTED, ERR_SKEIN_NOT_CONVERGED
   */
  async follow({
    wait,
    showsProofs = true,
  }: {
    readonly wait: boolean
    readonly showsProofs?: boolean
  }): Promise<ReleaseReading> {
    const report = this.#report
    for (let reading = await this.#read(); ;) {
      // `run` has the planned steps, and one result for each finished step. It is absent until the release is submitted.
      const { run } = reading
      if (run === undefined && reading.outcome !== 'under-way') return this.#recordServices(reading)
      if (run !== undefined) {
        // Find the first proof that the leader has reached, and that this client has not reported. Report the steps before it,
        // and then show its progress until it has finished.
        const at = run.steps.findIndex((step, index) => isProof(step) && index >= report.count && index <= run.results.length)
        const next = nextStep(run)
        if (at >= 0 || next === undefined) this.#recordServices(reading)
        report.catchUp(run, at < 0 ? undefined : at)
        if (!wait && !run.failure && (next?.type === 'prove' || next?.type === 'wait')) return this.#recordServices(reading)
        if (at >= 0) {
          if (showsProofs && !hasPassed(run, at)) await this.#showProof(run, at)
          reading = await this.#readPast(at)
          report.catchUp(reading.run ?? run, at + 1)
          continue
        }
        if (next === undefined && run.failure) throw revivedError(run.failure.error)
        if (next === undefined) return reading
      }
      reading = await this.#read()
    }
  }

  async waitForEnd({ run }: ReleaseReading, wait: boolean): Promise<void> {
    if (run !== undefined && nextStep(run) === undefined) await this.#report.waitForEnd(run, wait)
  }

  /**
   * Call this if the submitter stops following. It cancels the release after an abort, and waits until stopped services start again.
   * Resolves with the release's own error, if there is one. Never rejects.
   */
  async abandon({ stopsServices }: { readonly stopsServices: boolean }): Promise<SkeinError | undefined> {
    const { clock, calls, call } = this.#flow
    const isOpen = (): boolean => this.#last?.run === undefined || nextStep(this.#last.run) !== undefined
    const isAborted = call.signal?.aborted === true
    // A lost connection cancels nothing.
    const isDeliberate = isAborted || clock.now() >= this.#endMs
    const deadlineMs = stopsServices ? 10_000 : cancelWithinMs
    try {
      if (!isOpen() || !isDeliberate) return undefined
      this.#report.setRestoring(stopsServices)
      if (isAborted) await releasesOver(calls).cancel(this.#ref, { deadlineMs })
      do this.#last = await this.#readOnce({ deadlineMs })
      while (stopsServices && this.#last.run && isOpen() && !this.#last.stale)
      const { run } = this.#recordServices(this.#last)
      const next = nextStep(run)
      if (run && hasUpdatesLeft(run) && !stopsServices) {
        const held = isMigrationStep(next)
          ? `, and updates ${next.migration.held.join(', ')} when the migration has succeeded`
          : ''
        this.#flow.note('rollout', `the release goes on${held}; see skein stack follow ${this.#ref.stack}`)
      }
      return run?.failure && revivedError(run.failure.error)
    } catch {
      this.#flow.note('rollout', `the cluster may still complete this release; see skein stack follow ${this.#ref.stack}`)
      return undefined
    } finally {
      if (this.#last?.run) this.#report.catchUp(this.#last.run)
      this.#report.setRestoring(false)
    }
  }

  /** Adds the reading's services to the deploy's record, unless they are there with the same version. Returns the reading. */
  #recordServices(reading: ReleaseReading): ReleaseReading {
    const versions = reading.run && awaitedVersions(reading.run.intent, reading.run)
    for (const service of reading.services) {
      const version = versions?.get(service.name)?.specVersion
      if (!this.#added.has(service.name) || this.#added.get(service.name) !== version) this.#record.outcomes.add(service)
      this.#added.set(service.name, version)
    }
    return reading
  }

  async #showProof(run: ReportedRun, at: number): Promise<void> {
    await this.#record.outcomes
      .wait(goalsOf(run.intent, run), (goals) => this.#verdicts(goals, at))
      .catch((error: unknown) => {
        // The error of the release is thrown once restoring has finished.
        if (this.#last?.run?.failure === undefined || this.#flow.call.signal?.aborted) throw error
      })
  }

  /** Yields progress from this client's own watch, and then the leader's verdicts, since those decide how the release continues. */
  async *#verdicts(goals: readonly Goal[], at: number): AsyncGenerator<Followed> {
    const { cluster, call } = this.#flow
    const stop = new AbortController()
    const decided = this.#readPast(at).finally(() => stop.abort())
    decided.catch(() => undefined)
    const seen = new Map<Goal, Progress>()
    try {
      for await (const { goal, progress } of cluster.follow(goals, { signal: stop.signal, onWarning: call.onWarning })) {
        if (progress === undefined) continue
        seen.set(goal, progress)
        yield { goal, state: 'under way', progress }
      }
    } catch (error) {
      if (!stop.signal.aborted) throw error
    }
    const { run, services } = await (call.signal ? abortable(decided, call.signal, this.#flow.name) : decided)
    const failure = run?.failure?.at === at ? run.failure : undefined
    for (const goal of goals) {
      const service = [...services, ...this.#record.outcomes.services].find(({ id }) => 'service' in goal && id === goal.service)
      const { name, running = 0, desired = 0 } = service ?? {}
      const verdict = failure?.verdicts.find((each) => each.name === name)
      const progress = seen.get(goal)
      const step = run?.steps[at]
      // The success of a migration says nothing of the other services, and neither does a proof that was skipped.
      if (failure === undefined && step?.type === 'wait' && !step.names.includes(name ?? '')) continue
      if (verdict?.error) yield { goal, state: 'failed', error: revivedError(verdict.error), progress }
      else if (failure === undefined || verdict !== undefined)
        yield {
          goal,
          state: 'reached',
          progress: progress?.phase === 'converged' ? progress : { slots: [], ...progress, running, desired, phase: 'converged' },
        }
    }
  }

  /** Polls until the step at index `at` has finished. */
  async #readPast(at: number): Promise<ReleaseReading> {
    let reading = this.#last
    while (reading === undefined || (reading.run?.results.length ?? Infinity) <= at) reading = await this.#read()
    return reading
  }

  /** Reads the release's state, retrying through elections and a loss of quorum. */
  async #read(): Promise<ReleaseReading> {
    const flow = this.#flow
    const { clock, call } = flow
    const endMs = Number.isFinite(this.#endMs) ? this.#endMs : clock.now() + noLeaderTimeoutMs
    for (; clock.now() < endMs; await pause(clock, retryMs, call.signal)) {
      flow.throwIfAborted()
      const response = this.#readOnce({ ...signalOf(call), deadlineMs: Math.min(10_000, Math.max(retryMs, endMs - clock.now())) })
      const reading = await (call.signal ? abortable(response, call.signal, flow.name) : response).catch((error: unknown) => {
        const isOutage = isDisconnect(error) || isOneOf(error, ['ERR_SKEIN_NO_QUORUM', 'ERR_SKEIN_TIMEOUT'])
        if (!isOutage || isOneOf(error, ['ERR_SKEIN_STOPPED']) || clock.now() + retryMs >= endMs) throw error
      })
      if (reading === undefined || reading.stale) continue
      this.#last = reading.run && !this.#isCaller ? { ...reading, run: withoutEndOfCall(reading.run) } : reading
      this.#record.release.number = reading.number
      return this.#last
    }
    const { stack } = this.#ref
    const causes = this.#last?.services.flatMap(({ name, why }) => (why === undefined ? [] : ` (${name}: ${why})`)) ?? []
    const message = `the release of stack ${stack} did not finish in time${causes[0] ?? ''}; see skein stack follow ${stack}`
    throw new SkeinError('ERR_SKEIN_NOT_CONVERGED', message, { service: stack, running: 0, desired: 0 })
  }

  #readOnce(call: Workflow['call']): Promise<ReleaseReading> {
    const { stack, id } = this.#ref
    const from = this.#last === undefined ? 0 : (this.#last.run?.results.length ?? -1) + 1
    return releasesOver(this.#flow.calls).read({ stack, release: id, from }, call)
  }
}

/**
 * True for a migration step that has already succeeded. It need not be shown, because a later wait lists the migration with the
 * other services.
 */
function hasPassed({ steps, results, failure }: ReportedRun, at: number): boolean {
  return isMigrationStep(steps[at]) && at < results.length && failure?.at !== at
}
