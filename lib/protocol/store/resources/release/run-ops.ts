/**
 * The Raft log operations that record a stack deploy (a release) while the leader executes it. The specs are staged first. Then
 * the plan is submitted as the release's `run`, and each step's result is stored, so that a new leader can continue. Every
 * manager applies them. Pure.
 */

import { abortedError, SkeinError } from '../../../../base/errors.js'
import { anything, array, natural, object, optional, type Reader, record, string } from '../../../../base/wire/decode.js'
import { supports } from '../../../../model/capabilities.js'
import type { ServiceSpec } from '../../../../model/spec/service.js'
import type { Note } from '../../../../model/stacks/note.js'
import type { Release } from '../../../../model/stacks/release.js'
import { nextStep, type ReleaseRun, type ReleaseStep, withFailure } from '../../../../model/stacks/release-run.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { rejectOverQuota } from '../namespace/quotas.js'
import { userSpec } from '../service/forms.js'
import { measureSpec, writeReleases } from './capture.js'
import { supersededDeployError } from './fence-ops.js'
import { writeWithEviction } from './ops.js'
import { releasedSpecKey, type StackIdentity } from './rows.js'

type Ref = StackIdentity & { readonly id: string }

const ref = { stack: string, namespace: optional(string), id: string }
const error = object({ code: string, message: string, detail: anything })
/** The leader builds these values itself. None is taken from a caller. */
const trustedRecord = <T>() => record(anything) as Reader<T>

export const releaseRunOps = {
  /** Stores final specs. A large release needs several commands. */
  'release.stage': operation({ fields: { ...ref, specs: array(userSpec.unpack) } }, (draft, op) =>
    writeWithinQuota(draft, withStaged(draft, requireUnsubmitted(draft, op), op.specs)),
  ),
  /**
   * Hands the release to the leader. Also stores the specs needed to undo it: those of the services as it `found` them, and those
   * that restart services which a superseded release had stopped (`inherited`).
   */
  'release.submit': operation({ fields: { ...ref, run: trustedRecord<ReleaseRun>() } }, (draft, { run, ...op }) => {
    const { tables } = draft
    const { services, inherited } = run.intent
    const specOf = (digest: string, id = ''): ServiceSpec => {
      const spec = tables.releasedSpec(op, digest) ?? tables.service(id)?.spec
      if (spec === undefined || measureSpec(spec).digest !== digest) throw supersededDeployError(tables, op)
      return spec
    }
    const retained = [
      ...services.flatMap(({ found }) => (found ? specOf(found.spec, found.id) : [])),
      ...inherited.map(({ undo }) => specOf(undo)),
    ]
    writeWithinQuota(draft, { ...withStaged(draft, requireUnsubmitted(draft, op), retained), run })
  }),
  /** Finishes a step. It follows the step's write in one command, so that no leader repeats or skips the step. */
  'release.step': operation(
    { fields: { ...ref, at: natural, service: optional(string), error: optional(error), warning: optional(string) } },
    (draft, { at, service: id, error, warning, ...op }) => {
      const was = requireAtStep(draft, op, at)
      if (id !== undefined) rejectAfterStop(was.run)
      const written = id === undefined ? undefined : draft.tables.service(id)
      const service = id !== undefined && { service: { id, specVersion: written?.specVersion ?? 0 } }
      // The write has pinned the spec's image, and a rollback must restore that one.
      const isKept = written && nextStep(was.run)?.type === 'write' && supports(draft.tables.cluster, 'submittedSpecs')
      const release = isKept ? withStaged(draft, was, [written.spec]) : was
      const result = { ...service, ...(isKept && { digest: measureSpec(written.spec).digest }) }
      const run = {
        ...was.run,
        results: [...was.run.results, { ...result, ...(error && { error }), ...(warning && { warning }) }],
      }
      // A takeover stops a service so that its successor can have its volume or port. After the last step, keep only the specs
      // that undo a takeover, because a later release may inherit it.
      const isRetained = (digest: string) => nextStep(run) !== undefined || run.takeovers.some(({ undo }) => undo === digest)
      replaceRelease(draft, { ...release, run, staged: release.staged?.filter(({ digest }) => isRetained(digest)) ?? [] })
    },
  ),
  /** Records that step `failure.at` has failed, and replaces the remaining steps with the `restoring` ones. */
  'release.fail': operation(
    {
      fields: {
        ...ref,
        failure: object({ at: natural, error, verdicts: array(object({ name: string, error: optional(error) })) }),
        restoring: array(trustedRecord<ReleaseStep>()),
      },
    },
    (draft, { failure, restoring, ...op }) => {
      const release = requireAtStep(draft, op, failure.at)
      replaceRelease(draft, { ...release, run: withFailure(release.run, failure, restoring) })
    },
  ),
  /** Replaces the warnings that the deploy's client has given. */
  'release.warn': operation(
    { fields: { ...ref, warnings: array(trustedRecord<Note>()), omitted: natural } },
    (draft, { warnings, omitted, ...op }) => {
      const release = find(draft, op)
      if (release !== undefined) replaceRelease(draft, { ...release, warnings, warningsOmitted: omitted })
    },
  ),
  'release.cancel': operation({ fields: ref }, (draft, op) => {
    const release = find(draft, op)
    if (release?.run && nextStep(release.run)) replaceRelease(draft, { ...release, run: { ...release.run, isCancelled: true } })
  }),
}

function find({ tables }: StoreDraft, ref: Ref): Release | undefined {
  return tables.releasesOf(ref).find(({ id }) => id === ref.id)
}

function requireUnsubmitted({ tables }: StoreDraft, ref: Ref): Release {
  const newest = tables.releasesOf(ref).at(-1)
  if (newest?.id !== ref.id || newest.run !== undefined || newest.outcome !== 'under-way')
    throw supersededDeployError(tables, ref)
  return newest
}

function requireAtStep(draft: StoreDraft, ref: Ref, at: number): Release & { readonly run: ReleaseRun } {
  const release = find(draft, ref)
  if (release?.run?.results.length === at) return { ...release, run: release.run }
  const message = `the release of stack ${ref.stack} is no longer at step ${at}`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'step', reason: 'changed' })
}

/** A write that was in flight when a service was stopped must not start it again. The leader then fails the release. */
function rejectAfterStop({ stoppedService, failure }: ReleaseRun): void {
  if (stoppedService === undefined || failure !== undefined) return
  const message = `the deploy was cancelled, because ${stoppedService} was stopped`
  throw abortedError('stacks.deploy', message)
}

function withStaged(draft: StoreDraft, release: Release, specs: readonly ServiceSpec[]): Release {
  const staged = new Map(release.staged?.map((each) => [each.digest, each]))
  for (const spec of specs) {
    const { digest, sizeBytes } = measureSpec(spec)
    staged.set(digest, { name: spec.name, digest, sizeBytes })
    if (draft.tables.releasedSpec(release, digest) === undefined)
      draft.write({ kind: 'releasedSpec', key: releasedSpecKey(release, digest), record: spec })
  }
  return { ...release, staged: [...staged.values()] }
}

export function replaceRelease(draft: StoreDraft, release: Release): void {
  const was = draft.tables.releasesOf(release)
  writeReleases(
    draft,
    was,
    was.map((each) => (each.id === release.id ? release : each)),
  )
}

function writeWithinQuota(draft: StoreDraft, newest: Release): void {
  const was = draft.tables.releasesOf(newest)
  const growth = writeWithEviction(draft, newest, was, was.with(-1, newest), 0)
  rejectOverQuota(draft.tables, newest.namespace, 'releaseBytes', { subject: `the history of stack ${newest.stack}`, ...growth })
}
