/**
 * Turns the finished steps of a release (one deploy of a stack) into progress events and entries of the deploy's result. It runs
 * in the client. "Restoring" is the phase after a failure in which services that were stopped for a replacement start again.
 */

import type { Workflow } from '../../../control/client/workflow.js'
import {
  endsProven,
  isMigrationStep,
  nextStep,
  type ReleaseStep,
  type ReleaseStepResult,
  writtenBy,
} from '../../../model/stacks/release-run.js'
import type { ReleaseReading } from '../../../protocol/contract/release-runs.js'
import type { StackEvent } from '../../../protocol/contract/stacks.js'
import { waitUntilEnded } from '../remove/remove.js'
import { goalsOf } from '../run/steps.js'
import type { DeployRecord } from './deploy-record.js'

export type ReportedRun = NonNullable<ReleaseReading['run']>

/** True for a step in which the leader waits for services or migrations, and decides whether each has succeeded. */
export function isProof(step: ReleaseStep | undefined): boolean {
  return step?.type === 'prove' || isMigrationStep(step)
}

export class RunReport {
  /** The number of steps that have been reported. */
  count = 0
  readonly #flow: Workflow<StackEvent>
  readonly #record: DeployRecord
  #isRestoring = false

  constructor(flow: Workflow<StackEvent>, record: DeployRecord) {
    this.#flow = flow
    this.#record = record
  }

  /**
   * Reports the finished steps before the index `end`. `results` has one entry for each finished step, and `failure.at` is the
   * index of the step that failed, if any.
   */
  catchUp(run: ReportedRun, end = run.results.length): void {
    const { steps, results, failure, intent } = run
    for (const step of steps.slice(this.count, end)) {
      if (this.count !== failure?.at) this.#report(run, step, results[this.count] ?? {})
      else {
        if (!isProof(step)) this.#flow.emit({ type: 'halted', result: this.#record.result() })
        this.setRestoring(steps.some(({ phase, takeover }) => phase === 'restoring' && takeover !== undefined))
      }
      this.count++
    }
    for (const { name, staysStopped } of intent.services) if (staysStopped) this.#record.unawaited.add(name)
    if (isProof(steps[this.count]) || (failure === undefined && nextStep(run) === undefined))
      this.#record.unchanged = intent.services.flatMap(({ name, action, staysStopped }) =>
        action === 'keep' || action === 'retry' || staysStopped ? name : [],
      )
  }

  setRestoring(isRestoring: boolean): void {
    if (isRestoring !== this.#isRestoring) this.#flow.emit({ type: isRestoring ? 'restoring' : 'restored' })
    this.#isRestoring = isRestoring
  }

  /** Waits for the services to converge, and for pruned ones to exit. No step depends on this, so only the client waits. */
  async waitForEnd(run: ReportedRun, wait: boolean): Promise<void> {
    const goalOf = goalsOf(run.intent, run)
    const hasWaited = run.steps.some(({ type }) => type === 'prove')
    // `endsProven` means that a step has already seen all services work after the last write.
    if ((wait || hasWaited) && !endsProven(run)) await this.#record.outcomes.wait(goalOf)
    const removed = Array.from(writtenBy(run, 'remove'), ([name, { id }]) => ({ name, id }))
    if (wait) this.#record.ended.push(...(await waitUntilEnded(this.#flow, removed)))
  }

  #report(run: ReportedRun, step: ReleaseStep, { service, error, warning }: ReleaseStepResult): void {
    const { intent, steps } = run
    const record = this.#record
    const note = (text: string): void => this.#flow.note('handover', text)
    // Skip the note that announces a wait for migrations if the release has already finished.
    const isPastWait = step.type === 'note' && isMigrationStep(steps[this.count + 1]) && nextStep(run) === undefined
    if ('text' in step && !isPastWait) this.#flow.emit({ type: step.type, about: step.about, text: step.text })
    if (warning !== undefined) this.#flow.warn('rollout', warning)
    // The write was skipped, because an operator removed or rolled back the service during a migration.
    if (step.type === 'write' && service === undefined && warning !== undefined) record.unawaited.add(step.name)
    if (step.type === 'end') this.setRestoring(false)
    if (error !== undefined) note(`${step.takeover} stays stopped: ${error.message}`)
    if (service === undefined || !('name' in step)) return
    const { name, type, phase } = step
    if (type === 'write')
      record.add('service', intent.services.some((each) => each.name === name && each.found) ? 'update' : 'create', name)
    else if (type === 'restart') {
      record.takeBack('remove', name)
      note(`${name} starts again`)
    } else if (type === 'remove' && phase === 'restoring') {
      record.takeBack('create', name)
      note(`${name} is removed again`)
    } else if (type === 'remove') record.add('service', 'remove', name)
  }
}
