/**
 * Implements `stacks.follow` in the client. It attaches to a release (one deploy of a stack) that any client has started, and
 * reports its progress and result as `stacks.deploy` would.
 */

import { SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import type { ClientDeps } from '../../../control/client/calls.js'
import { addressesOf } from '../../../control/client/waiting/addresses.js'
import { awaitRoutes } from '../../../control/client/waiting/routes.js'
import { Workflow } from '../../../control/client/workflow.js'
import { invalidOption } from '../../../protocol/contract/call-options.js'
import type { ReleaseReading } from '../../../protocol/contract/release-runs.js'
import type { DeployResult, FollowReleaseOptions, StackEvent } from '../../../protocol/contract/stacks.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import { releasesOver } from '../releases.js'
import { revivedError } from '../run/stored-error.js'
import { DeployRecord } from './deploy-record.js'
import { ReleaseFollower } from './follower.js'

/** How long to wait for the leader to record that the new versions work. A client can see that slightly earlier. */
const proofLagMs = 3_000
const pollMs = 100

export async function followStack(deps: ClientDeps, stack: string, o: FollowReleaseOptions | undefined): Promise<DeployResult> {
  const flow = new Workflow<StackEvent>(deps, 'stacks.follow', o, ['release'])
  const { release } = o ?? {}
  if (release !== undefined && !(Number.isSafeInteger(release) && release >= 0))
    throw invalidOption('release', `${flow.name}: release: expected the number of a release`, release)
  return await followRelease(flow, stack, release, { wait: true })
}

/** @param release An id or a number. Default: the newest. */
export async function followRelease(
  flow: Workflow<StackEvent>,
  stack: string,
  release: string | number | undefined,
  { wait }: { readonly wait: boolean },
): Promise<DeployResult> {
  const first = await releasesOver(flow.calls).read({ stack, ...(release !== undefined && { release }) }, flow.call)
  // A deploy that was killed during its build has left no release, so the newest may not be the one that the caller expects.
  if (release === undefined)
    flow.note(
      'rollout',
      `following release ${first.number} of ${stack}${first.outcome === 'under-way' ? '' : ', which has already finished'}`,
    )
  const record = new DeployRecord(
    flow,
    { name: stack, notHonoured: [], warnings: first.warnings?.filter(({ about }) => about === undefined) ?? [] },
    { number: first.number },
    first.rollbackTo,
  )
  // `run` holds the release's steps and their results. It exists once the deploy has been submitted to the leader.
  record.isSubmitted = first.run !== undefined
  const follower = new ReleaseFollower(flow, record, { stack, id: first.id })
  try {
    repeatWarnings(flow, first)
    // `showsProofs` reports each service's progress while the leader waits for it to work.
    const last = await follower.follow({ wait, showsProofs: first.isNewest })
    repeatWarnings(flow, last)
    for (const { kind, action, name } of last.changes) if (kind !== 'service' || !last.run) record.add(kind, action, name)
    // The current state of the services is irrelevant to a release that has since been replaced.
    const isLive = last.isNewest && last.run !== undefined && first.outcome !== 'succeeded'
    if (isLive) await awaitResult(flow, follower, { stack, wait }, last)
    else if (last.outcome !== 'succeeded') throw errorOfOutcome(stack, last)
    if (wait && last.isNewest) await awaitRoutes(flow, record.outcomes.services)
    for (const service of record.outcomes.services) record.addresses.set(service.name, await addressesOf(flow, service))
    const result = record.result()
    return isLive
      ? result
      : { ...result, converged: true, services: result.services.map((each) => ({ ...each, state: 'converged' })) }
  } catch (cause) {
    const error = record.errorFor(cause)
    flow.emit({ type: 'failed', error, result: record.result() })
    throw error
  }
}

/**
 * Emits the warnings that the original deploy emitted. Those without a topic (`about`) come from parsing its files, and go only
 * into the result.
 */
function repeatWarnings(flow: Workflow, { warnings = [] }: ReleaseReading): void {
  for (const { about, why } of warnings) if (about !== undefined) flow.warn(about as Remark['about'], why)
}

/**
 * Watches the services for progress and a detailed error. The result comes from the cluster, so that it matches the stack's
 * history.
 */
async function awaitResult(
  flow: Workflow,
  follower: ReleaseFollower,
  { stack, wait }: { readonly stack: string; readonly wait: boolean },
  last: ReleaseReading,
): Promise<void> {
  await follower.waitForEnd(last, wait)
  for (const endMs = flow.clock.now() + proofLagMs; wait; await pause(flow.clock, pollMs, flow.call.signal)) {
    const reading = await releasesOver(flow.calls).read({ stack, release: last.id }, flow.call)
    repeatWarnings(flow, reading)
    const isOver = flow.clock.now() >= endMs || !reading.isNewest
    if (reading.outcome === 'succeeded' || (isOver && reading.outcome === 'under-way')) return
    if (isOver) throw errorOfOutcome(stack, reading)
  }
}

function errorOfOutcome(stack: string, { number, outcome, reason, code }: ReleaseReading): SkeinError {
  const message = `release ${number} of stack ${stack} ${outcome === 'failed' ? 'has' : 'was'} ${outcome}${reason && `: ${reason}`}`
  if (code !== undefined && code !== 'ERR_SKEIN_NOT_CONVERGED')
    return revivedError({ code, message, detail: { task: undefined, reason, lines: [] } })
  return outcome === 'superseded'
    ? new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, { expected: number, current: { id: stack, version: 0 } })
    : new SkeinError('ERR_SKEIN_NOT_CONVERGED', message, { service: stack, running: 0, desired: 0 })
}
