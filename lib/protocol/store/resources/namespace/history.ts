/**
 * Supports freeing a namespace's quota by dropping its history: old stack releases and service versions that are kept for
 * rollbacks. It finds when each blob, secret and config was last needed, and removes the history that depends on those about to
 * be deleted.
 */

import { supports } from '../../../../model/capabilities.js'
import { blobsOfTask } from '../../../../model/data/blob.js'
import type { Service } from '../../../../model/spec/service.js'
import { lastRestorable, type Release, specsStoredBy } from '../../../../model/stacks/release.js'
import { nextStep } from '../../../../model/stacks/release-run.js'
import { hasEnded, isProven, lastGood } from '../../../../model/tasks/rollout.js'
import { isTerminal } from '../../../../model/tasks/task.js'
import { defaultNamespace } from '../../../../model/tenants/namespace.js'
import { secretsOfRoutes } from '../../../../model/traffic/http-route.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { withLayers } from '../blob/queries.js'
import { writeReleases } from '../release/capture.js'
import { forgetSpecIfUnused } from '../service/forget-spec.js'

/** The time of last use of an object that is still needed, and so must not be dropped. */
export const stillUsed = Number.POSITIVE_INFINITY

/** Whether the cluster's feature level allows dropping history to free quota. */
export function canReclaimHistory(view: Pick<StoreView, 'cluster'>): boolean {
  return supports(view.cluster, 'quotaReclaim')
}

/** When the last release or version that needs a blob, secret or config was replaced. The keys are digests and ids. */
export function lastUsesIn(view: StoreView, namespace: string): ReadonlyMap<string, number> {
  const uses = new Map<string, number>()
  const record = (keys: readonly string[], atMs: number): void => {
    for (const key of keys) uses.set(key, Math.max(uses.get(key) ?? 0, atMs))
  }
  for (const release of view.releasesIn(namespace))
    record(needsOfRelease(view, release), endOf(release, view.releasesOf(release)))
  for (const service of view.servicesIn(namespace)) {
    record(needsOfVersion(view, service.id, service.specVersion), stillUsed)
    // `kept` lists the earlier versions. Until the current one has rolled out and is known to work, the last good one is still
    // needed for a rollback.
    const fallback = hasEnded(service.rollout) && isProven(service) ? undefined : lastGood(service.kept)
    for (const version of service.kept ?? [])
      record(needsOfVersion(view, service.id, version.specVersion), version === fallback ? stillUsed : version.replacedAtMs)
  }
  for (const id of namespace === defaultNamespace ? view.servicesOfTasks() : view.servicesOfTasksIn(namespace)) {
    const versions = new Set([...view.tasksOfService(id)].flatMap((task) => (isTerminal(task.observed) ? [] : task.specVersion)))
    for (const specVersion of versions) record(needsOfVersion(view, id, specVersion), stillUsed)
  }
  return uses
}

/** Drops the releases and versions that could not be restored without these objects. Call it before they are deleted. */
export function dropHistoryOf(draft: StoreDraft, namespace: string, keys: ReadonlySet<string>): void {
  const { tables } = draft
  const isLost = (needs: readonly string[]): boolean => needs.some((key) => keys.has(key))
  for (const release of [...tables.releasesIn(namespace)].filter((each) => isLost(needsOfRelease(tables, each)))) {
    const all = tables.releasesOf(release)
    writeReleases(
      draft,
      all,
      all.filter((each) => each !== release),
    )
  }
  for (const service of [...tables.servicesIn(namespace)]) {
    const { id, kept = [] } = service
    const lost = kept.filter(({ specVersion }) => isLost(needsOfVersion(tables, id, specVersion)))
    if (lost.length === 0) continue
    const record: Service = { ...service, kept: kept.filter((each) => !lost.includes(each)) }
    draft.write({ kind: 'service', key: id, record })
    for (const { specVersion } of lost) forgetSpecIfUnused(draft, id, specVersion)
  }
}

/**
 * When the next release replaced this one. Returns `stillUsed` for a release in progress, the newest, the one that the newest
 * rolls back to, and the last good one.
 */
function endOf(release: Release, all: readonly Release[]): number {
  if (nextStep(release.run) || release === lastRestorable(all) || release.number === all.at(-1)?.rollbackTo) return stillUsed
  return all[all.indexOf(release) + 1]?.startedAtMs ?? stillUsed
}

function needsOfRelease(view: StoreView, release: Release): readonly string[] {
  const digests = specsStoredBy(release).flatMap(({ digest }) => blobsOfTask(view.releasedSpec(release, digest)?.task ?? {}))
  return [...withLayers(view, digests, release.namespace).map(({ digest }) => digest), ...release.uses.map(({ id }) => id)]
}

function needsOfVersion(view: StoreView, service: string, specVersion: number): readonly string[] {
  const { task, routes } = view.spec(service, specVersion) ?? {}
  if (task === undefined) return []
  const ofRoutes = secretsOfRoutes(routes).flatMap((name) => view.secretByName(name, task.namespace) ?? [])
  return [
    ...withLayers(view, blobsOfTask(task), task.namespace).map(({ digest }) => digest),
    ...[...task.secrets, ...task.configs, ...ofRoutes].map(({ id }) => id),
  ]
}
