/**
 * Executes the steps of a release (one deploy of a stack) in the client. Below the capability `submittedReleases`, the leader
 * cannot do so. After a failure it runs the planner's restoring steps, which restart services that were stopped for a
 * replacement, and then rethrows the first error.
 */

import type { Workflow } from '../../../control/client/workflow.js'
import { ReleasePlanner } from '../../../model/stacks/release-planner.js'
import { endsProven, nextStep, type ReleaseIntent, withFailure } from '../../../model/stacks/release-run.js'
import { restoringSteps } from '../../../model/stacks/restoring-steps.js'
import type { StackEvent } from '../../../protocol/contract/stacks.js'
import type { DeployRecord } from '../deploy/deploy-record.js'
import type { PreparedDeploy } from '../deploy/prepare.js'
import { type ReportedRun, RunReport } from '../deploy/run-report.js'
import { sendFiles } from '../deploy/stack-files.js'
import type { OpenRelease } from '../run/open-release.js'
import { carryOutStep, failureOf } from '../run/steps.js'
import { storedError } from '../run/stored-error.js'

export async function runInClient(
  flow: Workflow<StackEvent>,
  { files, services }: PreparedDeploy,
  { intent, release, record }: { readonly intent: ReleaseIntent; readonly release: OpenRelease; readonly record: DeployRecord },
): Promise<void> {
  const [planner, report, { outcomes }] = [new ReleasePlanner(intent), new RunReport(flow, record), record]
  let run: ReportedRun = { intent, steps: planner.steps(), results: [] }
  let cause: unknown
  for (let step = nextStep(run); step !== undefined; step = nextStep(run)) {
    // Restoring steps run without the deploy's abort signal and deadline.
    const context = { flow: run.failure ? flow.forCleanup() : flow, planner, release, outcomes, run }
    // Emit progress events for the steps finished so far.
    report.catchUp(run)
    // A `prove` step waits until the services in `outcomes` work, as does the final wait. Include the unchanged services in both.
    if (run.failure === undefined && (step.type === 'prove' || step.type === 'end'))
      for (const service of services.unchanged) if (!outcomes.has(service.name) && !service.stopped) outcomes.add(service)
    try {
      const name = step.type === 'write' ? step.name : undefined
      // Make sure that the uploads still exist: another deploy of the same files may have ended their reservation.
      await sendFiles(
        flow,
        files.uploads.filter(({ service }) => service === name),
      )
      const service = await carryOutStep(context, step)
      run = { ...run, results: [...run.results, service ? { service } : {}] }
    } catch (error) {
      const failure = failureOf(context, error)
      cause ??= error
      run = run.failure
        ? { ...run, results: [...run.results, { error: storedError(error) }] }
        : withFailure(run, failure, restoringSteps(planner, run, failure))
    }
  }
  report.catchUp(run)
  if (run.failure !== undefined) throw cause
  // If the services have yet to be seen working, mark the release as fully written. That lets other deploys of the stack proceed
  // during the final wait.
  if (!endsProven(run)) await release.rest('written')
  await report.waitForEnd(run, !intent.isDetached)
}
