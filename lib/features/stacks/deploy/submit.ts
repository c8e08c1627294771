/**
 * Submits a release (the service changes of one deploy) from the client to the leader, and follows its progress. The `intent`
 * lists an action for each service, and `place` is the sequence number that orders concurrent deploys. Specs that do not fit in
 * the submission are staged in batches beforehand.
 */

import { isSkeinError } from '../../../base/errors.js'
import { encode } from '../../../base/wire/codec.js'
import type { Workflow } from '../../../control/client/workflow.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { ReleasePlanner } from '../../../model/stacks/release-planner.js'
import { builtImagesMax, type ReleaseIntent } from '../../../model/stacks/release-run.js'
import type { StackEvent } from '../../../protocol/contract/stacks.js'
import { releasesOver } from '../releases.js'
import type { OpenRelease } from '../run/open-release.js'
import type { DeployRecord } from './deploy-record.js'
import { ReleaseFollower } from './follower.js'

/** A third of the size limit of a Raft command, which leaves space for the release's steps. */
const batchBytesMax = 512 * 1024

export async function runOnLeader(
  flow: Workflow<StackEvent>,
  { place, ...ref }: NonNullable<OpenRelease['ticket']>,
  {
    intent,
    release,
    record,
    revertAccessRules,
  }: {
    readonly intent: ReleaseIntent
    readonly release: OpenRelease
    readonly record: DeployRecord
    readonly revertAccessRules?: boolean
  },
  builtImages: readonly string[],
): Promise<void> {
  // Plan the steps as the leader will, to learn which specs it needs, and whether it waits for or stops any service.
  const releases = releasesOver(flow.calls)
  const planner = new ReleasePlanner(intent)
  const { isDetached } = intent
  // `seen` lets the leader detect that a service has changed since this client read it.
  const services = intent.services.map(({ name, action, found, starts }) => ({
    name,
    action,
    ...(starts && { starts }),
    ...(found && { seen: { id: found.id, version: found.version, specVersion: found.specVersion, isRolling: found.isRolling } }),
  }))
  // Even a detached deploy waits if it has a `prove` step, which waits until the new versions work.
  const wait = !isDetached || planner.steps().some(({ type }) => type === 'prove')
  await record.writing(async () => {
    const [specs = [], ...more] = batchesOf([...planner.specs.values()])
    // `claim` renews this deploy's exclusive claim on the stack, and returns call options with its fencing token.
    for (const batch of more) await releases.stage({ ...ref, specs: batch }, await release.claim())
    const { signal: _signal, ...call } = await release.claim()
    const { remainingMs } = flow
    flow.throwIfAborted()
    // Submit without the abort signal. Otherwise an abort would leave it unknown whether there is a release to cancel.
    await releases
      .submit(
        {
          ...ref,
          place,
          specs,
          services,
          isDetached,
          ...(revertAccessRules && { revertAccessRules }),
          ...(builtImages.length > 0 && { builtImages: builtImages.slice(0, builtImagesMax) }),
          ...(wait && remainingMs !== undefined && { withinMs: Math.ceil(remainingMs) }),
        },
        call,
      )
      .catch((error: unknown) => {
        if (isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN')) release.handOver()
        throw error
      })
  })
  // From here on the leader records the release's outcome, not this client.
  release.handOver()
  record.isSubmitted = true
  flow.emit({ type: 'submitted', stack: ref.stack, release: release.number ?? 0 })
  const follower = new ReleaseFollower(flow, record, ref, { isCaller: true })
  const reading = await follower.follow({ wait }).catch(async (error: unknown) => {
    // After an abort, cancel the release. If it has stopped services for their replacements (`takeovers`), wait until they are
    // started again.
    const own = await follower.abandon({ stopsServices: planner.takeovers.length > 0 })
    throw flow.call.signal?.aborted ? error : (own ?? error)
  })
  await follower.waitForEnd(reading, !isDetached).catch(async (error: unknown) => {
    await release.askForVerdict(error)
    throw error
  })
  if (record.result().converged) await release.askForVerdict()
}

/** The first batch is sent with the submission, and is empty if the first spec alone is too large for that. */
function batchesOf(specs: readonly ServiceSpec[]): readonly (readonly ServiceSpec[])[] {
  const batches: ServiceSpec[][] = [[]]
  let usedBytes = 0
  for (const spec of specs) {
    const { length } = encode(spec)
    if (usedBytes + length > batchBytesMax) {
      batches.push([])
      usedBytes = 0
    }
    batches.at(-1)?.push(spec)
    usedBytes += length
  }
  return batches
}
