/**
 * The managers' RPC handlers for stack history, and for ordering concurrent deploys. Each deploy that changes a stack records a
 * "release". While it writes, it holds an expiring claim on the stack, and other deploys wait. `place` is a deploy's sequence
 * number, and `since` is the store version at which it read the stack.
 */

import { isDeepStrictEqual } from 'node:util'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import { idFrom } from '../../control/manager/api/object-id.js'
import { forecastOf } from '../../control/manager/api/present/end-state.js'
import { type CommandWriter, callerName } from '../../control/manager/api/writer.js'
import { levelFor, supports } from '../../model/capabilities.js'
import { truncateEventText } from '../../model/event.js'
import { levelOf } from '../../model/level.js'
import { isScheduled } from '../../model/spec/migration.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { isClaimed, isRestorable, lastRestorable, type Release } from '../../model/stacks/release.js'
import { rejectPartialDuring } from '../../model/stacks/release-conflicts.js'
import { warningsOf } from '../../model/stacks/release-warnings.js'
import { imageText } from '../../model/stacks/retained-service.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { stackModeInfoOf } from '../../model/stacks/stack-mode.js'
import { runsOnce } from '../../model/tasks/short-runs.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import type { CheckedChange } from '../../protocol/contract/namespaces.js'
import type { releaseMethods, StackRelease } from '../../protocol/contract/releases.js'
import type { Op } from '../../protocol/store/command.js'
import { servicesOfStack, unwritten } from '../../protocol/store/resources/release/capture.js'
import { rejectOutdated } from '../../protocol/store/resources/release/fence-ops.js'
import { concurrentDeployError } from '../../protocol/store/resources/release/ops.js'
import { unfinishedRelease } from '../../protocol/store/resources/release/queries.js'
import type { StackIdentity } from '../../protocol/store/resources/release/rows.js'
import type { StoreView } from '../../protocol/store/view.js'
import {
  confirmsOutcome,
  evaluateExistingServices,
  evaluateRelease,
  finalReleaseResult,
  haveSucceeded,
  isWritten,
} from './release-result.js'

/** How often a deploy that waits for another checks again. Most deploys write for less than a second. */
const claimPollMs = 50

export function releaseHandlers(
  { store, clock }: ControlDeps,
  { submit, once }: CommandWriter,
): Handlers<keyof typeof releaseMethods> {
  const view = () => store.view()
  const stackIn = (stack: string, { namespace }: CallContext) => ({ stack, ...inNamespace(namespace) })
  /** @throws {SkeinError} ERR_SKEIN_PRECONDITION, ERR_SKEIN_NOT_FOUND */
  const releasesOf = (stack: string, context: CallContext): readonly Release[] => {
    const found = view().releasesOf(stackIn(stack, context))
    if (found.length > 0) return found
    if (servicesOfStack(view(), stackIn(stack, context)).length === 0)
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', `no stack "${stack}"; skein stack ls lists what there is`, {
        kind: 'stack',
        ref: stack,
      })
    const level = levelOf(view().cluster)
    if (supports(level, 'releases')) return found
    const message = `the history of a stack needs feature level ${levelFor('releases')}, and the cluster is at level ${level}; see skein level show`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'level', reason: 'upgrade-required' })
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
    const replaced = last
      ? finalReleaseResult(view(), last, nowMs)
      : evaluateExistingServices(view(), servicesOfStack(view(), op), nowMs)
    if (selection === undefined) return void (await submit([{ ...op, replaced }], context))
    rejectPartialDuring(op.stack, unfinishedRelease(view(), op)?.number)
    const rest = servicesOfStack(view(), op).filter(({ spec }) => !selection.includes(spec.name))
    // `isSound` says whether a rollback may return to this partial release by default. That needs the unselected services to work
    // and to exist, because such a rollback would remove the missing ones.
    // A release that ended before its route had moved leaves that route in two specs, which no rollback could deploy.
    const isWhole = !lacksServices && !rest.some(({ served }) => served?.waiting !== undefined)
    const isSound = isWhole && haveSucceeded(view(), rest, nowMs)
    const awaitsOthers = !isSound && isWhole && supports(view().cluster, 'submittedSpecs')
    await submit([{ ...op, replaced, partial: { selection, isSound, ...(awaitsOthers && { awaitsOthers }) } }], context)
  }
  return {
    'stacks.history': async ({ stack }, context) => {
      const releases = releasesOf(stack, context)
      const items = releases.map((each) =>
        presentRelease(view(), { ...each, ...evaluateRelease(view(), each, store.time.peek()) }),
      )
      return { items: items.reverse(), version: view().version, stale: false }
    },
    // Finds the release that a rollback restores. `scaled` names the services whose replica count was set by the files of that or
    // a later release.
    'releases.target': async ({ stack, to }, context) => {
      const releases = releasesOf(stack, context)
      const target = targetOf(stack, releases, to)
      const scaled = new Set(releases.slice(releases.indexOf(target)).flatMap((each) => each.scaled))
      const wasRecreated = ({ kind, name, id }: Release['uses'][number]): boolean =>
        kind !== 'network' && (view().payloadByName(kind, name, context.namespace)?.id ?? id) !== id
      const newest = releases.at(-1) ?? target
      return {
        number: target.number,
        isNewest: target === newest,
        ...(evaluateRelease(view(), newest, store.time.peek()).outcome === 'succeeded' && { succeeded: newest.number }),
        isPartial: !isWritten(target) && !isRestorable(target) && !hasUnwritten(target),
        specs: specsOf(view(), target),
        reruns: specsOf(view(), target).flatMap((spec) => (runsAgain(view(), spec, context.namespace) ? spec.name : [])),
        scaled: target.services.map(({ name }) => name).filter((name) => scaled.has(name)),
        // Secrets and configs that were removed and created again under the same name. Networks are left out: they hold no data,
        // and each `compose down` removes them.
        namesakes: target.uses.filter(wasRecreated).map(({ kind, name }) => ({ kind, name })),
      }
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
      try {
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
      } catch (error) {
        if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what === 'level') return null
        throw error
      }
      return { id, number: numberOf(of, id) ?? 0 }
    },
    // Records a deploy's stage or outcome. A report with `place` takes or renews the claim, and returns the release's number.
    'releases.report': async ({ stack, outcome, reason = '', code, ...params }, context) => {
      const report = { ...stackIn(stack, context), ...params }
      const ofError = code !== undefined && supports(view().cluster, 'releaseResults') && { code }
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
    'releases.forget': async ({ stack }, context) =>
      await once(context, async () => {
        const of = stackIn(stack, context)
        if (supports(view().cluster, 'releaseFences'))
          await submit([{ op: 'release.forget', ...of, by: callerName(view(), context) }], context)
        else if (view().releasesOf(of).length > 0) await submit([{ op: 'release.forget', ...of }], context)
      }),
  }
}

/**
 * The extra operations to append when a stack rollback writes a service. A rollback to a successful release does not run
 * pre-deploy commands again. It does rerun jobs, unless they opt out, but their failure must not keep the services from being
 * restored.
 */
export function restorationOps(view: StoreView, namespace: string, id: string, spec: ServiceSpec): readonly Op[] {
  const stack = spec.labels?.[stackLabel]
  const level = levelOf(view.cluster)
  const concernsJobs =
    supports(level, 'jobRestoration') &&
    ((spec.mode?.job ?? spec.dependsOn) !== undefined || runsOnce(spec)) &&
    !isScheduled(spec)
  const awaitsEachRun = supports(level, 'migrationSteps') && spec.dependsOn !== undefined && isScheduled(spec)
  if (stack === undefined || (spec.preDeploy === undefined && !concernsJobs && !awaitsEachRun)) return []
  const releases = view.releasesOf({ stack, namespace })
  const { stage, rollbackTo } = releases.at(-1) ?? {}
  const target = releases.find(({ number }) => number === rollbackTo)
  const restored = stage === 'writing' && target ? specsOf(view, target).find(({ name }) => name === spec.name) : undefined
  if (restored === undefined || restored.task.image !== spec.task.image) return []
  // Specs that were never written have never had their migrations, so they wait for them as in a deploy.
  if (target && !isRestorable(target) && hasUnwritten(target)) return []
  const ops: Op[] = []
  if (spec.preDeploy !== undefined && target && isRestorable(target) && isDeepStrictEqual(restored.preDeploy, spec.preDeploy))
    ops.push({ op: 'release.restored', id })
  // The release that brings the first irreversible migration may be the first to set the option.
  const isSkipped = (view.service(id)?.spec.mode?.skipOnRollback ?? spec.mode?.skipOnRollback) === true
  if (concernsJobs) ops.push({ op: 'service.reverted', id, isSkipped })
  if (awaitsEachRun) ops.push({ op: 'service.passed', id })
  return ops
}

/** A rollback skips a service that runs once only while the cluster remembers that this version has run. */
function runsAgain(view: StoreView, spec: ServiceSpec, namespace: string): boolean {
  const service = view.serviceByName(spec.name, namespace)
  const known = service
    ? [service.spec, ...(service.kept ?? []).map(({ specVersion }) => view.spec(service.id, specVersion)?.source)]
    : []
  return runsOnce(spec) && !known.some((each) => isDeepStrictEqual(each?.task, spec.task))
}

function hasUnwritten({ services }: Release): boolean {
  return services.some(({ specVersion }) => specVersion === unwritten)
}

function specsOf(view: StoreView, release: Release): readonly ServiceSpec[] {
  return release.services.flatMap(({ digest }) => view.releasedSpec(release, digest) ?? [])
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION, ERR_SKEIN_INVALID_OPTION */
function targetOf(stack: string, releases: readonly Release[], to: number | undefined): Release {
  const target = to === undefined ? lastRestorable(releases.slice(0, -1)) : releases.find(({ number }) => number === to)
  if (target !== undefined && target.services.length > 0) return target
  const numbers = releases.flatMap(({ number, services }) => (services.length > 0 ? number : [])).join(', ')
  if (to !== undefined && numbers !== '') {
    const message = `to: expected a retained release of ${stack} that has services (${numbers}), got ${to}; see skein stack history ${stack}`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'to', got: to })
  }
  const hint =
    numbers === '' ? 'its next deploy begins its history' : `to restore another, name it with --to (the option to): ${numbers}`
  const message = `rollback: stack ${stack} has no earlier release that succeeded; ${hint}; nothing was changed`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'no earlier release', reason: 'no-rollback' })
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
