/**
 * Records a service's "lasting" changes: settings, such as the replica count, that were changed independently of a new spec
 * version. A rollback to an earlier version keeps them. Every manager runs this when it applies a service write, from feature
 * level 6. Pure.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { changedSettings, haveSameTemplate, itemsOf, type SettingPath } from '../../../../model/spec/spec-settings.js'
import type { LastingChange, RollbackCause } from '../../../../model/tasks/rollout.js'
import type { StoreView } from '../../view.js'

/**
 * Returns `next` with its list of lasting changes updated.
 * @param next The new record, with the earlier versions that it keeps for rollbacks (`kept`).
 */
export function withLastingChanges(
  view: Pick<StoreView, 'spec'>,
  was: Service,
  { lasting = [], ...next }: Service,
  cause: RollbackCause | undefined,
  resolved: ResolvedServiceSpec | undefined,
): Service {
  const { id, spec, specVersion, kept } = next
  if (kept === undefined) return next
  const madeVersion = specVersion !== was.specVersion
  // A change lasts if it made no new version, or made one only to add or remove ports. `cause` is set if this write is a
  // rollback.
  const isLasting =
    !madeVersion ||
    (!cause && haveSameTemplate(was.spec, spec) && onlyAddsOrRemovesPorts(view.spec(id, was.specVersion), resolved))
  const changes = new Map(lasting.map((change) => [keyOf(change.path), change]))
  // A path identifies one setting by field and item, such as `['routes', 'example.com/', 'allow']`.
  for (const path of changedSettings(was.spec, spec)) {
    const key = keyOf(path)
    if (isLasting) changes.set(key, { path, specVersion, ...(madeVersion && { madeVersion }) })
    // A port that this rollback takes back must not return with the next rollback.
    else if (cause && changes.get(key)?.madeVersion) changes.delete(key)
  }
  const needed = stillNeeded(view, next, [...changes.values()])
  return needed.length === 0 ? next : { ...next, lasting: needed }
}

function keyOf(path: SettingPath): string {
  return JSON.stringify(path)
}

/** A port that takes the place of another changes where the tasks must listen, and so belongs to the version. */
function onlyAddsOrRemovesPorts(was: ResolvedServiceSpec | undefined, now: ResolvedServiceSpec | undefined): boolean {
  if (was === undefined || now === undefined || isDeepStrictEqual(was.task.ports, now.task.ports)) return false
  const targetsOf = ({ task: { ports = [] } }: ResolvedServiceSpec) => new Set(ports.map(({ target, name }) => target ?? name))
  const [before, after] = [targetsOf(was), targetsOf(now)]
  return new Set([...before, ...after]).size === Math.max(before.size, after.size)
}

/** Bounds the record: a change is forgotten once no kept version precedes it, or no stored spec has its item. */
function stillNeeded(view: Pick<StoreView, 'spec'>, { id, spec, kept = [] }: Service, changes: readonly LastingChange[]) {
  const specs = [spec, ...kept.flatMap(({ specVersion }) => view.spec(id, specVersion)?.source ?? [])]
  const fields = new Set(changes.flatMap(({ path: [field = '', key] }) => (key === undefined ? [] : field)))
  const items = new Map([...fields].map((field) => [field, specs.map((each) => itemsOf(each, field))]))
  return changes.filter(
    ({ path: [field = '', key], specVersion }) =>
      specVersion > (kept[0]?.specVersion ?? 0) && (key === undefined || items.get(field)?.some((each) => each.has(key))),
  )
}
