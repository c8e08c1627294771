/** The leader's part of a deploy, for the fake cluster. It executes the real steps on the fake's services, and keeps no history. */

import { SkeinError } from '../../../lib/base/errors.js'
import type { ClientDeps } from '../../../lib/control/client/calls.js'
import { ServiceOutcomes } from '../../../lib/control/client/waiting/service-outcomes.js'
import { Workflow } from '../../../lib/control/client/workflow.js'
import type { ReportedRun } from '../../../lib/features/stacks/deploy/run-report.js'
import { OpenRelease } from '../../../lib/features/stacks/run/open-release.js'
import { carryOutStep, failureOf, foundService } from '../../../lib/features/stacks/run/steps.js'
import { ReleasePlanner } from '../../../lib/model/stacks/release-planner.js'
import { awaitedVersions, type IntendedService, nextStep, withFailure } from '../../../lib/model/stacks/release-run.js'
import { restoringSteps } from '../../../lib/model/stacks/restoring-steps.js'
import { stackLabel } from '../../../lib/model/stacks/stack-label.js'
import type { MethodParams, UnaryMethod } from '../../../lib/protocol/contract/control.js'
import type { ReleaseReading } from '../../../lib/protocol/contract/release-runs.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'

export type FakeHandlers = { readonly [M in UnaryMethod]?: (params: MethodParams<M>) => unknown }

/** `releases.submit` returns only after the last step, so a client never sees a release in progress. */
export function fakeReleaseHandlers(deps: () => ClientDeps, services: () => readonly Service[]): FakeHandlers {
  const release = { id: 'id-release', number: 1 }
  let run: ReportedRun | undefined
  return {
    'stacks.history'({ stack }) {
      if (services().some(({ spec }) => spec.labels?.[stackLabel] === stack)) return { items: [], version: 7, stale: false }
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', `no stack "${stack}"`, { kind: 'stack', ref: stack })
    },
    'stacks.memory': () => ({ removed: [], images: [], templates: [] }),
    'releases.recall': () => ({ isAnnounced: false }),
    'releases.enter': () => 1,
    'releases.begin': () => release,
    'releases.announce': () => null,
    'releases.warn': () => null,
    'releases.report': () => null,
    'releases.leave': () => null,
    'releases.forget': () => null,
    async 'releases.submit'(params) {
      run = await execute(new Workflow(deps(), 'stacks.deploy', {}), params, services())
    },
    'releases.read'(): ReleaseReading {
      const awaited = run ? [...awaitedVersions(run.intent, run).values()] : []
      return {
        ...release,
        ...(run && { run }),
        isNewest: true,
        outcome: run?.failure ? 'failed' : 'under-way',
        reason: '',
        changes: [],
        services: awaited.flatMap(({ id }) => services().filter((each) => each.id === id)),
        stale: false,
      }
    },
  }
}

async function execute(
  flow: Workflow,
  { stack, specs, services, isDetached }: MethodParams<'releases.submit'>,
  existing: readonly Service[],
): Promise<ReportedRun> {
  const intended = services.map(({ name, action }): IntendedService => {
    const [spec, service] = [specs.find((each) => each.name === name), existing.find((each) => each.name === name)]
    return { name, action, ...(spec && { spec }), ...(service && { found: foundService(service) }) }
  })
  const planner = new ReleasePlanner({ services: intended, inherited: [], isDetached, isRollback: false })
  const release = new OpenRelease(flow, { stack, since: 0 })
  let run: ReportedRun = { intent: planner.intent, steps: planner.steps(), results: [] }
  for (let step = nextStep(run); step !== undefined; step = nextStep(run)) {
    const context = { flow, planner, release, outcomes: new ServiceOutcomes(flow), run }
    try {
      const service = await carryOutStep(context, step)
      run = { ...run, results: [...run.results, service ? { service } : {}] }
    } catch (error) {
      if (run.failure !== undefined) throw error
      const failure = failureOf(context, error)
      run = withFailure(run, failure, restoringSteps(planner, run, failure))
    }
  }
  return run
}
