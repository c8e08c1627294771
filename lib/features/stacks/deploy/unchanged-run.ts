/**
 * Runs a deploy that changes nothing. It opens no release for the leader to execute, so the client retries the services that have
 * failed or are to start, and then waits for all services.
 */

import type { Workflow } from '../../../control/client/workflow.js'
import { ReleasePlanner } from '../../../model/stacks/release-planner.js'
import type { ReleaseIntent } from '../../../model/stacks/release-run.js'
import type { StackEvent } from '../../../protocol/contract/stacks.js'
import type { OpenRelease } from '../run/open-release.js'
import { carryOutStep } from '../run/steps.js'
import type { DeployRecord } from './deploy-record.js'
import type { PreparedDeploy } from './prepare.js'
import { type ReportedRun, RunReport } from './run-report.js'

export async function runUnchanged(
  flow: Workflow<StackEvent>,
  { services }: PreparedDeploy,
  { intent, release, record }: { readonly intent: ReleaseIntent; readonly release: OpenRelease; readonly record: DeployRecord },
): Promise<void> {
  const planner = new ReleasePlanner(intent)
  const report = new RunReport(flow, record)
  const { outcomes } = record
  let run: ReportedRun = { intent, steps: planner.steps(), results: [] }
  report.catchUp(run)
  for (const step of run.steps) {
    const service = await carryOutStep({ flow, planner, release, outcomes, run }, step).catch((error: unknown) => {
      flow.emit({ type: 'halted', result: record.result() })
      throw error
    })
    run = { ...run, results: [...run.results, service ? { service } : {}] }
  }
  for (const service of services.unchanged) if (!outcomes.has(service.name) && !service.stopped) outcomes.add(service)
  report.catchUp(run)
  await release.rest('written')
  await report.waitForEnd(run, !intent.isDetached)
}
