/**
 * Prepares a stack's rollback on the leader: it chooses the release (an earlier deploy), and gives its specs today's access rules
 * and external secrets. The client then deploys those specs like any others.
 */

import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../base/errors.js'
import { withPresentSecrets } from '../../control/orchestrator/index.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { isRestorable, isWritten, lastRestorable, marksOf, type Release } from '../../model/stacks/release.js'
import { nextStep } from '../../model/stacks/release-run.js'
import { runsToCompletion } from '../../model/tasks/short-runs.js'
import { keepingStackGuards } from '../../model/traffic/stack-guards.js'
import type { RollbackTarget } from '../../protocol/contract/releases.js'
import type { Op } from '../../protocol/store/command.js'
import { servicesOfStack, unwritten } from '../../protocol/store/resources/release/capture.js'
import { isFinishedWork, markedReleases } from '../../protocol/store/resources/release/marks.js'
import { releasesOfStack, removedSpecsOf, specsOf, stackOf } from '../../protocol/store/resources/release/queries.js'
import type { StackIdentity } from '../../protocol/store/resources/release/rows.js'
import { actsAsServer } from '../../protocol/store/resources/service/finished-work.js'
import type { StoreView } from '../../protocol/store/view.js'
import { evaluateRelease } from './outcomes.js'

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION, ERR_SKEIN_INVALID_OPTION */
export function rollbackTargetOf(
  view: StoreView,
  of: StackIdentity,
  { to, revertAccessRules }: { readonly to?: number | undefined; readonly revertAccessRules?: boolean | undefined },
  nowMs: number,
): RollbackTarget {
  const releases = markedReleases(view, of)
  const target = targetOf(view, of.stack, releases, to, nowMs)
  const newest = releases.at(-1) ?? target
  const present = servicesOfStack(view, of).map(({ spec }) => spec)
  const stored = specsOf(view, target).map((spec) => withPresentSecrets(view, of.namespace, spec))
  const specs = revertAccessRules ? stored : keepingStackGuards([...present, ...removedSpecsOf(view, of)], stored)
  const isChanged = ({ name, task }: ServiceSpec) =>
    !present.some((each) => each.name === name && isDeepStrictEqual(each.task, task))
  // The services whose replica count was set by the files of the target or of a later release.
  const scaled = new Set(releases.slice(releases.indexOf(target)).flatMap((each) => each.scaled))
  const wasRecreated = ({ kind, name, id }: Release['uses'][number]): boolean =>
    kind !== 'network' && (view.payloadByName(kind, name, of.namespace)?.id ?? id) !== id
  return {
    number: target.number,
    isNewest: target === newest,
    ...(target !== newest && isRestorable(newest) && newest.rollbackTo === undefined && { succeeded: newest.number }),
    isPartial:
      !isWritten(target) && !isRestorable(target) && target.services.every(({ specVersion }) => specVersion !== unwritten),
    specs,
    skipped: specs.flatMap((spec) =>
      runsToCompletion(spec) && isChanged(spec) && skipsWork(view, target, spec) ? spec.name : [],
    ),
    scaled: target.services.map(({ name }) => name).filter((name) => scaled.has(name)),
    // Networks are left out: they hold no data, and each `compose down` removes them.
    namesakes: target.uses.filter(wasRecreated).map(({ kind, name }) => ({ kind, name })),
  }
}

/** The operations that follow a rollback's write of a service, and count its finished work as complete. */
export function finishedWorkOps(view: StoreView, namespace: string, id: string, spec: ServiceSpec): readonly Op[] {
  const { run, rollbackTo } = releasesOfStack(view, { spec, namespace }).at(-1) ?? {}
  const of = stackOf({ spec, namespace })
  const step = rollbackTo === undefined ? undefined : nextStep(run)
  if (of === undefined || (step?.type !== 'write' && step?.type !== 'retry') || step.name !== spec.name) return []
  const target = markedReleases(view, of).find(({ number }) => number === rollbackTo)
  if (target === undefined || !skipsWork(view, target, spec)) return []
  return [runsToCompletion(spec) ? { op: 'service.reverted', id, isSkipped: true } : { op: 'release.restored', id }]
}

function skipsWork(view: StoreView, target: Release, spec: ServiceSpec): boolean {
  const { name, mode } = spec
  const entry = target.services.find((each) => each.name === name)
  const service = view.serviceByName(name, target.namespace)
  if (service && actsAsServer(view, service)) return false
  // The release that brings the first reversible migration may be the first to set the option.
  const skips = service?.spec.mode?.skipOnRollback ?? mode?.skipOnRollback ?? true
  // With today's secrets, the spec may be that of another release.
  return skips && entry !== undefined && (marksOf(target, entry).finished === true || isFinishedWork(view, target, spec))
}

function targetOf(view: StoreView, stack: string, releases: readonly Release[], to: number | undefined, nowMs: number): Release {
  const target = to === undefined ? lastRestorable(releases.slice(0, -1)) : releases.find(({ number }) => number === to)
  if (target !== undefined && target.services.length > 0) return target
  const choices = releases.filter(({ services }) => services.length > 0)
  if (to !== undefined && choices.length > 0) {
    const message = `to: expected a retained release of ${stack} that has services (${choices.map(({ number }) => number).join(', ')}), got ${to}; see skein stack history ${stack}`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'to', got: to })
  }
  const described = choices.map((each) => {
    const state = each.marks?.some(({ undone }) => undone) ? 'rolled back' : evaluateRelease(view, each, nowMs).outcome
    return `${each.number} (${state === 'succeeded' && !isRestorable(each) ? 'partly untried' : state})`
  })
  const hint =
    choices.length === 0
      ? 'its next deploy begins its history'
      : `to restore another, name it with --to (the option to): ${described.join(', ')}`
  const message = `rollback: stack ${stack} has no earlier release that succeeded and was not rolled back; ${hint}; nothing was changed`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'no earlier release', reason: 'no-rollback' })
}
