/**
 * The Raft log operations on a stack's history. A release is the stored record of one deploy, and a verdict is its outcome with
 * the reason. Every manager applies these operations. Pure.
 *
 * A release's `stage` is `writing` while the deploy writes services and blocks other deploys, `partial` if it has stopped with
 * more to write, and then `written`. A deploy's `place` is the log index at which it began. Once a later deploy has written, an
 * earlier one is "overtaken" and may not write again.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, boolean, natural, number, object, oneOf, optional, record, string } from '../../../../base/wire/decode.js'
import { supports } from '../../../../model/capabilities.js'
import {
  isClaimed,
  lastRestorable,
  type Release,
  releaseOutcomes,
  releaseStages,
  releasesRetained,
} from '../../../../model/stacks/release.js'
import { nextStep } from '../../../../model/stacks/release-run.js'
import { defaultNamespace, inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { checkNamespace } from '../namespace/queries.js'
import { quotaOf, rejectOverQuota, surgeFactor } from '../namespace/quotas.js'
import { forgetRetainedServices } from '../retained-service/ops.js'
import { captureRelease, writeReleases } from './capture.js'
import { endHandover, forgetFences, overtakeAll, rejectOutdated, rejectOvertaken, supersededDeployError } from './fence-ops.js'
import { judgeServices, markUndone } from './marks.js'
import { releaseBytesIn } from './queries.js'
import type { StackIdentity } from './rows.js'

const ofStack = { stack: string, namespace: optional(string) }
const verdict = object({
  outcome: oneOf(...releaseOutcomes),
  reason: string,
  code: optional(string),
  isRestorable: optional(boolean),
})

export const releaseOps = {
  /** Closes the stack's newest release, and opens the next. Services without a history become release 1 first. */
  'release.begin': operation(
    {
      fields: {
        ...ofStack,
        id: string,
        by: string,
        /** The version of the store from which the deploy was worked out. */
        since: natural,
        place: optional(natural),
        // The services whose replica count the stack's files state.
        scaled: array(string),
        rollbackTo: optional(natural),
        request: optional(string),
        message: optional(string),
        /**
         * Set if only the services in `selection` are deployed. `isSound` means that the other services exist, and have
         * succeeded.
         */
        partial: optional(object({ selection: array(string), isSound: boolean, awaitsOthers: optional(boolean) })),
        /** The leader's verdict on what the new release replaces. */
        replaced: verdict,
        // The quota that the deploy will free by pruning or shrinking services, and may use in advance.
        overlap: optional(object({ before: record(number), leaving: array(object({ id: string, keeps: record(number) })) })),
        /** An estimate of what the release will add to the history once its services are written. */
        comingBytes: optional(natural),
      },
    },
    (
      draft,
      { since, place, replaced, rollbackTo, request, message, partial, namespace, overlap, comingBytes = 0, ...fields },
    ) => {
      const { tables, atMs, version } = draft
      checkNamespace(tables, namespace)
      const head = { ...fields, ...inNamespace(namespace), startedAtMs: atMs, stageAtMs: atMs, version }
      const blank = { ...head, number: 1, reason: '', services: [], uses: [], changes: [] }
      if (place !== undefined) {
        rejectOvertaken(tables, { ...head, place })
        rejectOutdated(tables, { ...head, place }, since)
      }
      judgeServices(draft, head, 'closing')
      markUndone(draft, head, rollbackTo)
      const was = tables.releasesOf(head)
      const newest = was.at(-1)
      if (newest !== undefined && newest.version > since) throw concurrentDeployError(newest, since)
      // Record the stack's services as they are now.
      const found: Release = { ...captureRelease(draft, { ...blank, stage: 'writing', outcome: 'under-way' }), changes: [] }
      const closed: readonly Release[] = newest
        ? [...was.slice(0, -1), withVerdict(draft, asReplaced(stoppedWriting(draft, newest)), replaced)]
        : found.services.length > 0
          ? [{ ...found, id: '', by: '', stage: 'written', ...replaced }]
          : []
      const next = {
        ...found,
        number: (closed.at(-1)?.number ?? 0) + 1,
        ...(rollbackTo !== undefined && { rollbackTo }),
        ...(overlap && { overlap }),
        ...(request !== undefined && { request }),
        ...(message !== undefined && { message }),
        ...(partial && { selection: partial.selection, ...(!partial.isSound && { isRestorable: false }) }),
        ...(partial?.awaitsOthers && { awaitsOthers: partial.awaitsOthers }),
      }
      const all = [...closed, next]
      const isRetained = (each: Release, at: number): boolean => at >= all.length - releasesRetained || isIndispensable(each, all)
      const { used, more } = writeWithEviction(draft, head, was, all.filter(isRetained), comingBytes)
      rejectOverQuota(tables, namespace, 'releaseBytes', { subject: `the history of stack ${fields.stack}`, used, more })
      // A deploy without a place cannot be ordered, so it overtakes all that have begun.
      if (place === undefined) overtakeAll(draft, head)
    },
  ),
  /**
   * Records the stage and outcome that a deploy reports. An overtaken deploy may still report its outcome, but may not write
   * again. Quotas never reject a report.
   */
  'release.report': operation(
    {
      fields: { ...ofStack, id: string, stage: oneOf(...releaseStages), verdict: optional(verdict), place: optional(natural) },
    },
    (draft, { id, stage, verdict, place, ...of }) => {
      if (stage === 'writing' && place !== undefined) resume(draft, { ...of, place }, id)
      const was = draft.tables.releasesOf(of)
      const [own, newest] = [was.find((each) => each.id === id), was.at(-1)]
      if (stage === 'writing' && (own === undefined || own !== newest)) throw supersededDeployError(draft.tables, of)
      if (own === undefined) return
      // Success frees the node capacity that was reserved for the successors of stopped services.
      const hasConverged = own === newest && verdict?.outcome === 'succeeded'
      if (hasConverged) endHandover(draft, of)
      const isMoved = own === newest && (stage === 'writing' || own.stage === 'writing')
      const moved = isMoved && { stage, stageAtMs: draft.atMs, version: draft.version }
      const now = withVerdict(draft, { ...(stage === 'writing' ? own : stoppedWriting(draft, own)), ...moved }, verdict)
      const { used, more } = writeWithEviction(draft, of, was, was.with(was.indexOf(own), now), 0)
      if (hasConverged) judgeServices(draft, of, 'converged')
      const limit = quotaOf(draft.tables, of.namespace, 'releaseBytes')
      if (limit === undefined || more <= 0 || used + more <= surgeFactor * limit) return
      // Far more was written than the deploy announced. The history stays bounded, and this release cannot be restored.
      const retained = draft.tables.releasesOf(of)
      writeReleases(
        draft,
        retained,
        retained.map((each) => (each.id === id ? { ...each, services: [], uses: [], changes: [] } : each)),
      )
    },
  ),
  'release.forget': operation({ fields: { ...ofStack, by: optional(string) } }, (draft, { by = '', ...of }) => {
    writeReleases(draft, draft.tables.releasesOf(of), [])
    forgetRetainedServices(draft, draft.tables.retainedServicesOf(of))
    if (of.namespace === undefined || draft.tables.namespace(of.namespace)) overtakeAll(draft, { ...of, by, kind: 'removal' })
  }),
  /**
   * Begins a stack removal that retains the services' specs. The newest release gets its verdict, and the specs that it has not
   * yet applied are discarded.
   */
  'release.down': operation(
    {
      fields: { ...ofStack, by: string, keepsHistory: boolean, closed: optional(object({ id: string, verdict })) },
    },
    (draft, { closed, keepsHistory, ...of }) => {
      checkNamespace(draft.tables, of.namespace)
      judgeServices(draft, of, 'closing')
      const was = draft.tables.releasesOf(of)
      const close = (release: Release): Release => ({
        ...withVerdict(draft, stoppedWriting(draft, release), closed?.verdict),
        ...(release.run && nextStep(release.run) && { run: { ...release.run, isCancelled: true } }),
      })
      writeReleases(draft, was, keepsHistory ? was.map((each) => (each.id === closed?.id ? close(each) : each)) : [])
      overtakeAll(draft, { ...of, kind: 'removal', remembers: true })
    },
  ),
  /** Follows the write of a service that a rollback restores: its pre-deploy command has run for that spec before. */
  'release.restored': operation({ fields: { id: string } }, (draft, { id }) => {
    const was = draft.tables.service(id)
    if (was !== undefined) draft.write({ kind: 'service', key: id, record: { ...was, preDeployedVersion: was.specVersion } })
  }),
}

/** Histories do not keep a namespace from being removed. They go with it. */
export function forgetReleasesIn(draft: StoreDraft, namespace: string): void {
  writeReleases(draft, [...draft.tables.releasesIn(namespace)], [])
  forgetFences(draft, [...draft.tables.stackFencesIn(namespace)])
  forgetRetainedServices(draft, [...draft.tables.retainedServicesIn(namespace)])
}

/**
 * Lets an earlier deploy continue if a later one opened a release but wrote nothing, and so did not overtake it. The earlier
 * deploy's release becomes the newest again.
 */
function resume(draft: StoreDraft, deploy: StackIdentity & { readonly place: number }, id: string): void {
  rejectOvertaken(draft.tables, deploy)
  const was = draft.tables.releasesOf(deploy)
  const [own, newest] = [was.find((each) => each.id === id), was.at(-1)]
  // `isClaimed`: the later deploy is still writing, and has reported recently.
  if (own === undefined || newest === undefined || own === newest || isClaimed(newest, draft.atMs)) return
  rejectOutdated(draft.tables, deploy, own.version)
  const outcome = newest.outcome === 'under-way' ? 'superseded' : newest.outcome
  writeReleases(draft, was, [
    ...was.slice(0, -1).filter((each) => each !== own),
    { ...asReplaced(stoppedWriting(draft, newest)), outcome },
    { ...own, number: newest.number + 1, outcome: 'under-way', reason: '' },
  ])
}

/**
 * True for the releases that are never evicted: one that is still running, the newest, the one that the newest restores, and the
 * one that a rollback would restore.
 */
function isIndispensable(release: Release, all: readonly Release[]): boolean {
  const newest = all.at(-1)
  if (nextStep(release.run)) return true
  return release === newest || release.number === newest?.rollbackTo || release === lastRestorable(all.slice(0, -1))
}

/**
 * Writes a stack's releases, then evicts the namespace's oldest releases while it is over its quota. Returns the bytes used
 * before, and the growth including `comingBytes`.
 */
export function writeWithEviction(
  draft: StoreDraft,
  of: Pick<Release, 'namespace' | 'stack'>,
  was: readonly Release[],
  now: readonly Release[],
  comingBytes: number,
): { readonly used: number; readonly more: number } {
  const { tables } = draft
  const { namespace = defaultNamespace } = of
  const limit = quotaOf(tables, namespace, 'releaseBytes')
  const used = limit === undefined ? 0 : releaseBytesIn(tables, namespace)
  writeReleases(draft, was, now)
  if (limit === undefined) return { used, more: 0 }
  for (const oldest of [...tables.releasesIn(namespace)].sort((a, b) => a.version - b.version)) {
    const all = tables.releasesOf(oldest)
    if (isIndispensable(oldest, all)) continue
    if (releaseBytesIn(tables, namespace) + comingBytes <= limit) break
    writeReleases(
      draft,
      all,
      all.filter((each) => each !== oldest),
    )
  }
  return { used, more: releaseBytesIn(tables, namespace) + comingBytes - used }
}

/** With marks, a success is final, and no verdict can bring it about. */
function withVerdict({ tables }: StoreDraft, release: Release, verdict: Partial<Release> | undefined): Release {
  const isIgnored = supports(tables.cluster, 'releaseMarks') && [release.outcome, verdict?.outcome].includes('succeeded')
  return isIgnored ? release : { ...release, ...verdict }
}

/** Drops what only the newest release needs: its quota credit (`overlap`), and specs that were staged but never submitted. */
function asReplaced({ overlap: _, staged, ...release }: Release): Release {
  return { ...release, ...(staged && release.run && { staged }) }
}

/** Ends the stage `writing`, and copies the stack's current services into the release. */
function stoppedWriting(draft: StoreDraft, release: Release): Release {
  return release.stage === 'writing' ? { ...captureRelease(draft, release), stage: 'partial' } : release
}

export function concurrentDeployError({ stack, number, by, version }: Release, expected: number): SkeinError {
  const message = `stack ${stack} is being changed by ${by || 'another deploy'} (release ${number}); try again; nothing was changed`
  return new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, { expected, current: { id: stack, version } })
}
