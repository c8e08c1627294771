/**
 * The managers' RPC handlers for stack history, and for ordering concurrent deploys. Each deploy that changes a stack records a
 * "release". While it writes, it holds an expiring claim on the stack, and other deploys wait. `place` is a deploy's sequence
 * number, and `since` is the store version at which it read the stack.
 */

import { SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import { idFrom } from '../../control/manager/api/object-id.js'
import { forecastOf } from '../../control/manager/api/present/end-state.js'
import { type CommandWriter, callerName } from '../../control/manager/api/writer.js'
import { truncateEventText } from '../../model/event.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { isClaimed, type Release } from '../../model/stacks/release.js'
import { rejectPartialDuring } from '../../model/stacks/release-conflicts.js'
import { warningsOf } from '../../model/stacks/release-warnings.js'
import { imageText } from '../../model/stacks/retained-service.js'
import { stackModeInfoOf } from '../../model/stacks/stack-mode.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import type { CheckedChange } from '../../protocol/contract/namespaces.js'
import type { releaseMethods, StackRelease } from '../../protocol/contract/releases.js'
import type { Op } from '../../protocol/store/command.js'
import { servicesOfStack } from '../../protocol/store/resources/release/capture.js'
import { rejectOutdated } from '../../protocol/store/resources/release/fence-ops.js'
import { concurrentDeployError } from '../../protocol/store/resources/release/ops.js'
import { specsOf, unfinishedRelease } from '../../protocol/store/resources/release/queries.js'
import type { StackIdentity } from '../../protocol/store/resources/release/rows.js'
import type { StoreView } from '../../protocol/store/view.js'
import { confirmsOutcome, evaluateRelease, finalResult, soundnessOf } from './outcomes.js'
import { rollbackTargetOf } from './rollback-target.js'

/** How often a deploy that waits for another checks again. Most deploys write for less than a second. */
const claimPollMs = 50

export function releaseHandlers(
  { store, clock }: ControlDeps,
  { submit, once }: CommandWriter,
): Handlers<keyof typeof releaseMethods> {
  const view = () => store.view()
  const stackIn = (stack: string, { namespace }: CallContext) => ({ stack, ...inNamespace(namespace) })
  /** @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
  const releasesOf = (stack: string, context: CallContext): readonly Release[] => {
    const found = view().releasesOf(stackIn(stack, context))
    if (found.length === 0 && servicesOfStack(view(), stackIn(stack, context)).length === 0)
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', `no stack "${stack}"; skein stack ls lists what there is`, {
        kind: 'stack',
        ref: stack,
      })
    return found
  }
  const numberOf = (of: StackIdentity, id: string) =>
    view()
      .releasesOf(of)
      .find((each) => each.id === id)?.number
  /** Waits while another deploy of the stack writes. */
  const awaitTurn = async (
    deploy: StackIdentity & { readonly id: string; readonly since?: number },
    context: CallContext,
  ): Promise<void> => {
    const { id, since = 0 } = deploy
    // The rest of the deadline is left for the write.
    for (const endMs = clock.now() + context.deadlineMs / 2; ; await pause(clock, claimPollMs, context.signal)) {
      const last = view().releasesOf(deploy).at(-1)
      if (last === undefined || last.id === id || !isClaimed(last, store.time.peek())) return
      if (clock.now() >= endMs || context.signal?.aborted) throw concurrentDeployError(last, since)
    }
  }
  // Opens a release, and records the final outcome of the one that it replaces. `selection` names the services of a partial
  // deploy.
  const begin = async (
    op: Omit<Extract<Op, { op: 'release.begin' }>, 'replaced'>,
    {
      selection,
      lacksServices,
    }: { readonly selection: readonly string[] | undefined; readonly lacksServices: boolean | undefined },
    context: CallContext,
  ): Promise<void> => {
    await awaitTurn(op, context)
    const [last, nowMs] = [view().releasesOf(op).at(-1), store.time.peek()]
    if (last !== undefined && last.version > op.since) throw concurrentDeployError(last, op.since)
    const replaced = finalResult(view(), op, nowMs)
    if (selection === undefined) return void (await submit([{ ...op, replaced }], context))
    rejectPartialDuring(op.stack, unfinishedRelease(view(), op)?.number)
    const rest = servicesOfStack(view(), op).filter(({ spec }) => !selection.includes(spec.name))
    // A rollback to a partial release would remove the services that it lacks.
    // A release that ended before its route had moved leaves that route in two specs, which no rollback could deploy.
    const isWhole = !lacksServices && !rest.some(({ served }) => served?.waiting !== undefined)
    await submit([{ ...op, replaced, partial: { selection, ...soundnessOf(view(), rest, isWhole, nowMs) } }], context)
  }
  return {
    'stacks.history': async ({ stack }, context) => {
      const releases = releasesOf(stack, context)
      const items = releases.map((each) =>
        presentRelease(view(), { ...each, ...evaluateRelease(view(), each, store.time.peek()) }),
      )
      return { items: items.reverse(), version: view().version, stale: false }
    },
    'releases.target': async ({ stack, ...options }, context) => {
      releasesOf(stack, context)
      return rollbackTargetOf(view(), stackIn(stack, context), options, store.time.peek())
    },
    // Gives a deploy its `place`, which is the Raft log index of this command.
    'releases.enter': (_params, context) => submit([{ op: 'deploy.enter' }], context),
    // Rejects if another deploy has written meanwhile. With `isUnchanged`, it records that this deploy has succeeded without
    // changes, so that earlier deploys can no longer write.
    'releases.leave': async ({ stack, place, since, isUnchanged }, context) => {
      const deploy = { ...stackIn(stack, context), place }
      if (isUnchanged) await submit([{ op: 'deploy.unchanged', ...deploy, since, by: callerName(view(), context) }], context)
      else rejectOutdated(view(), deploy, since)
      return null
    },
    'releases.begin': async ({ stack, services, removed, selection, lacksServices, ...params }, context) => {
      const [id, of] = [idFrom(context.requestId), stackIn(stack, context)]
      await once(context, () =>
        begin(
          {
            op: 'release.begin',
            ...of,
            ...params,
            ...forecastOf(view(), of, { services, removed } as CheckedChange),
            id,
            by: callerName(view(), context),
          },
          { selection, lacksServices },
          context,
        ),
      )
      return { id, number: numberOf(of, id) ?? 0 }
    },
    // Records a deploy's stage or outcome. A report with `place` takes or renews the claim, and returns the release's number.
    'releases.report': async ({ stack, outcome, reason = '', code, ...params }, context) => {
      const report = { ...stackIn(stack, context), ...params }
      const ofError = code !== undefined && { code }
      const release = view()
        .releasesOf(report)
        .find(({ id }) => id === report.id)
      const isConfirmed = outcome && release && confirmsOutcome(view(), release, outcome, store.time.peek())
      const verdict = isConfirmed && { verdict: { outcome, reason: truncateEventText(reason), ...ofError } }
      if (report.place !== undefined) await awaitTurn(report, context)
      await submit([{ op: 'release.report', ...report, ...verdict }], context)
      return report.place === undefined ? null : (numberOf(report, report.id) ?? null)
    },
    // Deletes the history of a stack that is being removed.
    'releases.forget': ({ stack }, context) =>
      once(context, () =>
        submit([{ op: 'release.forget', ...stackIn(stack, context), by: callerName(view(), context) }], context),
      ),
  }
}

/** Converts a release to its public form. Specs are omitted, because the viewer role may not see the values of variables. */
function presentRelease(view: StoreView, release: Release): StackRelease {
  const { stack, number, by, startedAtMs, outcome, reason, changes, rollbackTo, selection, uses, message } = release
  // The warnings about the files may quote the values of variables.
  const warnings = warningsOf(release).filter(({ about }) => about !== undefined)
  const names = (kind: string) => uses.filter((use) => use.kind === kind).map(({ name }) => name)
  const specs = specsOf(view, release)
  const { mode, project } = stackModeInfoOf(specs)
  return {
    stack,
    ...inNamespace(release.namespace),
    number,
    at: new Date(startedAtMs),
    ...(by !== '' && { by }),
    outcome,
    ...(reason !== '' && { reason }),
    ...(warnings.length > 0 && { warnings }),
    ...(message !== undefined && { message }),
    ...(rollbackTo !== undefined && { rollbackTo }),
    ...(selection && { selection }),
    ...(release.id === '' && { isFound: true }),
    ...(mode === 'compose' && { mode }),
    ...(project !== undefined && { project }),
    changes,
    services: specs.map(({ name, task }) => ({ name, ...imageOf(task) })),
    secrets: names('secret'),
    configs: names('config'),
    networks: names('network'),
  }
}

function imageOf(task: ServiceSpec['task']): { readonly image: string } | undefined {
  const image = imageText(task)
  return image === undefined ? undefined : { image }
}
