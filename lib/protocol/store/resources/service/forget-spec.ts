import type { StoreDraft } from '../../draft.js'
import { specKey } from './keys.js'

/** A spec version is kept while it is the service's current version, a rollback may restore it, or a task refers to it. */
export function forgetSpecIfUnused(draft: StoreDraft, service: string, specVersion: number): void {
  const { tables } = draft
  if (tables.service(service)?.specVersion === specVersion || tables.taskCountOfSpec(service, specVersion) > 0) return
  if (tables.service(service)?.kept?.some((version) => version.specVersion === specVersion)) return
  if (tables.spec(service, specVersion) === undefined) return
  draft.write({ kind: 'spec', key: specKey(service, specVersion), record: undefined })
}
