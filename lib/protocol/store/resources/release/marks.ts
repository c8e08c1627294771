/**
 * Records what the services of a release (one deploy of a stack) did, in the command in which it happens. A release succeeds only
 * through these marks, and a rollback reads nothing else. Every manager computes them. Pure.
 */

import { isDeepStrictEqual } from 'node:util'
import { supports } from '../../../../model/capabilities.js'
import { isScheduled } from '../../../../model/spec/migration.js'
import { isOneOff, preDeployLabels } from '../../../../model/spec/one-off.js'
import type { Service, ServiceSpec } from '../../../../model/spec/service.js'
import { haveSameTemplate } from '../../../../model/spec/spec-settings.js'
import {
  awaitedServicesOf,
  isRestorable,
  isWritten,
  marksOf,
  type Release,
  type ReleasedService,
  type ServiceMarks,
} from '../../../../model/stacks/release.js'
import { nextStep, writtenBy } from '../../../../model/stacks/release-run.js'
import { isProven, restoresGood } from '../../../../model/tasks/rollout.js'
import { isPeriodic, runsToCompletion } from '../../../../model/tasks/short-runs.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { actsAsServer, asFinished, hasFinished, recordCompletion } from '../service/finished-work.js'
import { preDeployJobIdOf } from '../service/migrations.js'
import { hasCompletedTask, verdictOnReplaced } from '../service/version-verdict.js'
import { servicesOfStack } from './capture.js'
import { endHandover } from './fence-ops.js'
import { withInferredMarks } from './legacy/unmarked-releases.js'
import { confirmRestoredWork, hasLostData, holdRestoredWork, stacksWithoutData } from './lost-data.js'
import { stackOf } from './queries.js'
import { prefixOf, releaseKey, type StackIdentity } from './rows.js'

/** `false` removes a mark. */
type MarkChange = { readonly [Mark in Exclude<keyof ServiceMarks, 'digest'>]?: boolean }

/** A stack's releases, oldest first, with their marks at any feature level. */
export function markedReleases(view: StoreView, of: StackIdentity): readonly Release[] {
  const releases = view.releasesOf(of)
  return supports(view.cluster, 'releaseMarks') ? releases : releases.map((each) => withInferredMarks(view, each))
}

const markedKinds: ReadonlySet<string> = new Set(['cluster', 'service', 'task', 'volume', 'release'])

/** Follows the operations of every command, and derives the marks from the rows that they have written. */
export function recordMarks(draft: StoreDraft, ops: readonly { readonly op: string; readonly name?: unknown }[]): void {
  const { tables } = draft
  // Most commands write only keys or jobs.
  if (!draft.previous.some(({ kind }) => markedKinds.has(kind)) || !supports(tables.cluster, 'releaseMarks')) return
  const services = new Set<string>()
  const completed = new Set<string>()
  const stacks = new Map<string, StackIdentity>()
  // The loop also visits the rows that it writes.
  for (const row of draft.previous) {
    const { kind, key, record: was } = row
    if (kind === 'cluster' && !supports(was, 'releaseMarks')) markOldHistories(draft)
    else if (kind === 'service') services.add(key)
    else if (kind === 'task') {
      const { observed = was?.observed, service = '' } = tables.task(key) ?? {}
      if (observed !== was?.observed && observed === 'complete') completed.add(service)
      const started = observed !== was?.observed && observed === 'running' ? tables.service(service) : undefined
      if (started !== undefined) {
        services.add(service)
        confirmRestoredWork(draft, started)
      }
    } else if (kind === 'volume') {
      const isRemoved = ops.some(({ op, name }) => op === 'volume.forget' && name === key)
      if (!hasLostData(was, tables.volume(key), isRemoved)) continue
      holdRestoredWork(draft, key)
      for (const of of stacksWithoutData(tables, key)) mark(draft, of, () => true, { finished: false })
    } else if (kind === 'release') {
      const release = tables.read(row).record as Release | undefined
      if (release) stacks.set(prefixOf(release), release)
    }
  }
  if (services.size + completed.size + stacks.size === 0) return
  for (const id of [...services, ...completed]) recordCompletion(draft, id)
  for (const id of completed) markPreDeploy(draft, id)
  for (const of of stacks.values()) addMissingMarks(draft, of)
  for (const { key, record: was } of draft.previous.filter((row) => row.kind === 'service')) {
    const now = tables.service(key)
    const of = now && stackOf(now)
    if (now === undefined || of === undefined || isOneOff(now.spec)) continue
    markChange(draft, of, was, now)
    stacks.set(prefixOf(of), of)
  }
  for (const of of stacks.values()) if (!nextStep(tables.releasesOf(of).at(-1)?.run)) settle(draft, of)
}

/**
 * Marks the versions that would count as good if they were replaced now, although their monitor period may not be over.
 * @param moment `converged`: a wait for the services has succeeded. `closing`: the newest release is about to be replaced.
 */
export function judgeServices(draft: StoreDraft, of: StackIdentity, moment: 'converged' | 'closing'): void {
  const { tables, atMs } = draft
  if (!supports(tables.cluster, 'releaseMarks')) return
  addMissingMarks(draft, of)
  for (const service of servicesOfStack(tables, of)) {
    const hasIt = (spec: ServiceSpec, entry: ReleasedService) => hasVersion(service, spec, entry)
    if (isGood(tables, service, atMs)) mark(draft, of, hasIt, { worked: true }, service.spec.name)
    // A global service that suits no node converges without a task.
    else if (moment === 'converged' && service.spec.mode === 'global' && tables.taskCountOfService(service.id) === 0)
      mark(draft, of, hasIt, { idle: true }, service.spec.name)
  }
  if (moment === 'closing') settle(draft, of)
}

/** A rollback to a good release undoes all later ones. It does so before it writes, so that a retry has the same target. */
export function markUndone(draft: StoreDraft, of: StackIdentity, to: number | undefined): void {
  const target = draft.tables.releasesOf(of).find(({ number }) => number === to)
  if (target?.marks && isRestorable(target))
    mark(draft, of, (_spec, _entry, { number }) => number > target.number, { undone: true })
}

/** True if the service has the version of this entry of a release, or has restarted it. */
export function hasVersion({ id, spec, rollout }: Service, released: ServiceSpec, entry: ReleasedService): boolean {
  const hasFailed = rollout?.rollback?.failure !== undefined && id === entry.id && rollout.rollback.from === entry.specVersion
  return !hasFailed && haveSameTemplate(released, spec)
}

/** True if any release has finished the same work as this spec has. */
export function isFinishedWork(view: StoreView, of: StackIdentity, spec: ServiceSpec): boolean {
  return siblingsOf(view, of, spec).some(({ finished }) => finished)
}

/** Marks what this change of a service shows. */
function markChange(draft: StoreDraft, of: StackIdentity, was: Service | undefined, changed: Service): void {
  const { tables, atMs } = draft
  const { id, spec, specVersion, rollout, kept, runs } = changed
  const set = (matches: Parameters<typeof mark>[2], change: MarkChange) => mark(draft, of, matches, change, spec.name)
  let now = changed
  if (was !== undefined && rollout?.specVersion !== was.rollout?.specVersion) {
    if (kept?.at(-1)?.verdict === 'good') set((each, entry) => hasVersion(was, each, entry), { worked: true })
    // As for a stack, only a return to a good version rejects the one that it leaves.
    if (restoresGood(now) && rollout?.rollback?.failure === undefined) {
      set((each) => haveSameTemplate(each, was.spec), { undone: true })
      set((each) => haveSameTemplate(each, spec), { undone: false })
    }
    const restored = rollout?.rollback && (tables.spec(id, rollout.rollback.to)?.source ?? spec)
    if (restored && isFinishedWork(tables, of, restored) && !actsAsServer(tables, now)) {
      now = asFinished(now)
      draft.write({ kind: 'service', key: id, record: now })
    }
  }
  if (hasWorked(tables, now, atMs)) set((each, entry) => hasVersion(now, each, entry), { worked: true })
  if (hasFinished(now)) {
    if (was?.specVersion !== specVersion || !hasFinished(was)) set((each) => haveSameWork(each, spec), { finished: true })
  } else if (runsToCompletion(spec) && !spec.mode?.job && isProven(now) && tables.runningOfService(id).size > 0)
    // It keeps running, so it is a worker that has exited with 0 once. A rollback must start it.
    set((each) => haveSameWork(each, spec), { finished: false })
  // A migration that has started may finish after its job was updated.
  for (const run of runs === was?.runs || isScheduled(spec) ? [] : (runs ?? []))
    if (run.state === 'succeeded' && run.specVersion < specVersion && !was?.runs?.includes(run))
      set((_spec, entry) => entry.id === id && entry.specVersion === run.specVersion, { worked: true, finished: true })
}

/** A pre-deploy command that has started may finish after its service was updated. */
function markPreDeploy(draft: StoreDraft, job: string): void {
  const service = draft.tables.service(draft.tables.service(job)?.spec.labels?.[preDeployLabels.service] ?? '')
  const of = service && stackOf(service)
  if (service === undefined || of === undefined || runsToCompletion(service.spec)) return
  mark(draft, of, (spec, entry) => preDeployJobIdOf({ ...entry, spec }) === job, { finished: true }, service.spec.name)
}

/** Gives their first marks to the services that a release has just recorded. While it writes, it lists the earlier specs. */
function addMissingMarks(draft: StoreDraft, of: StackIdentity): void {
  const { tables, atMs } = draft
  for (const [at, release] of tables.releasesOf(of).entries()) {
    const { stage, services, marks, run } = release
    if (
      stage === 'writing' ||
      (marks?.length === services.length && marks.every(({ digest }, i) => digest === services[i]?.digest))
    )
      continue
    const [before, written] = [tables.releasesOf(of)[at - 1], run && writtenBy(run, 'write', 'retry')]
    const first = (entry: ReleasedService, spec: ServiceSpec): MarkChange => {
      const service = tables.serviceByName(entry.name, of.namespace)
      const own = service && hasVersion(service, spec, entry) ? service : undefined
      const inherited = before && !written?.has(entry.name) ? marksOf(before, entry) : {}
      // Services that were found without a history are judged at once, because the next release replaces them.
      const works = own && (hasWorked(tables, own, atMs) || (release.id === '' && isGood(tables, own, atMs)))
      const siblings = siblingsOf(tables, of, spec)
      const isNews = siblings.length === 0 || run?.intent.services.some(({ name, spec }) => name === entry.name && spec)
      return {
        worked: Boolean(works || inherited.worked),
        idle: Boolean(isScheduled(spec) || spec.mode?.replicas === 0 || inherited.idle),
        finished: Boolean(siblings.some(({ finished }) => finished) || (isNews && own && hasFinished(own))),
      }
    }
    const complete = services.map((entry) => {
      const known = marks?.find(({ digest }) => digest === entry.digest)
      const spec = tables.releasedSpec(of, entry.digest)
      return known ?? changedMarks({ digest: entry.digest }, spec ? first(entry, spec) : {})
    })
    write(draft, { ...release, marks: complete })
  }
}

/** The newest release succeeds once everything that it should start has worked, whatever its outcome was until then. */
function settle(draft: StoreDraft, of: StackIdentity): void {
  const newest = draft.tables.releasesOf(of).at(-1)
  if (newest?.marks === undefined || newest.outcome === 'succeeded' || newest.stage === 'writing' || !isWritten(newest)) return
  if (awaitedServicesOf(newest).length > 0) return
  const { code: _, ...release } = newest
  write(draft, { ...release, outcome: 'succeeded', reason: '' })
  // Success frees the node capacity that was reserved for the successors of stopped services.
  endHandover(draft, of)
}

/** Runs once, in the command that raises the feature level. */
function markOldHistories(draft: StoreDraft): void {
  const { tables } = draft
  for (const { id } of [...tables.services()]) recordCompletion(draft, id)
  for (const release of Array.from(tables.releases(), (each) => withInferredMarks(tables, each))) write(draft, release)
}

function isGood(view: StoreView, service: Service, atMs: number): boolean {
  return service.spec.mode?.job === undefined && !keepsExiting(view, service) && verdictOnReplaced(view, service, atMs) === 'good'
}

/** A first version has no rollout that would fail, and an exit with 0 is no failure. It has not worked either, unless it is meant to exit. */
function keepsExiting(view: StoreView, service: Service): boolean {
  const { id, spec, rollout } = service
  return rollout === undefined && !isProven(service) && !isPeriodic(spec) && !runsToCompletion(spec) && hasCompletedTask(view, id)
}

function hasWorked(view: StoreView, service: Service, atMs: number): boolean {
  return (runsToCompletion(service.spec) && hasFinished(service)) || (isProven(service) && isGood(view, service, atMs))
}

function haveSameWork(one: ServiceSpec, other: ServiceSpec): boolean {
  const workOf = (spec: ServiceSpec) => [runsToCompletion(spec), spec.mode?.job, spec.preDeploy, spec.task]
  return isDeepStrictEqual(workOf(one), workOf(other))
}

/** The marks of this service in the releases in which it has the same work. */
function siblingsOf(view: StoreView, of: StackIdentity, spec: ServiceSpec): readonly ServiceMarks[] {
  if (!runsToCompletion(spec) && spec.preDeploy === undefined) return []
  return view.releasesOf(of).flatMap(({ services, marks }) => {
    const digest = services.find(({ name }) => name === spec.name)?.digest ?? ''
    const other = view.releasedSpec(of, digest)
    return (other && haveSameWork(other, spec) && marks?.find((each) => each.digest === digest)) || []
  })
}

/** Changes the marks of the matching services in every release of the stack. */
function mark(
  draft: StoreDraft,
  of: StackIdentity,
  matches: (spec: ServiceSpec, entry: ReleasedService, release: Release) => boolean,
  change: MarkChange,
  name?: string,
): void {
  for (const release of draft.tables.releasesOf(of)) {
    let { marks = [] } = release
    for (const entry of release.services) {
      if (name !== undefined && name !== entry.name) continue
      const was = marks.find(({ digest }) => digest === entry.digest)
      if (was === undefined || !alters(change, was)) continue
      const spec = draft.tables.releasedSpec(of, entry.digest)
      if (spec && matches(spec, entry, release)) marks = marks.with(marks.indexOf(was), changedMarks(was, change))
    }
    if (release.marks && marks !== release.marks) write(draft, { ...release, marks })
  }
}

function alters(change: MarkChange, was: ServiceMarks): boolean {
  return Object.entries(change).some(([name, isSet]) => isSet !== name in was)
}

function changedMarks(was: ServiceMarks, change: MarkChange): ServiceMarks {
  const { digest, worked, idle, finished, undone } = { ...was, ...change }
  return { digest, ...(worked && { worked }), ...(idle && { idle }), ...(finished && { finished }), ...(undone && { undone }) }
}

function write(draft: StoreDraft, record: Release): void {
  draft.write({ kind: 'release', key: releaseKey(record), record })
}
