/** Decides what a release writes to a service that it has held back for a migration. Pure. */

import type { ServiceSpec } from '../../../model/spec/service.js'
import { withChangesOnTop } from '../../../model/stacks/held-spec.js'
import type { FoundService } from '../../../model/stacks/release-run.js'
import type { Service } from '../../../protocol/contract/service-state.js'

/** Without a spec, the held spec is discarded. */
export function heldWrite(
  held: ServiceSpec,
  found: FoundService,
  now: Service | undefined,
): { readonly spec?: ServiceSpec; readonly warning?: string } {
  const { name } = held
  if (now === undefined) return { warning: `${name} was removed during the migration, and stays removed` }
  const rollback = (now.rollout?.specVersion ?? 0) > found.specVersion ? now.rollout?.rollback : undefined
  if (rollback !== undefined && !rollback.isAutomatic)
    return { warning: `${name} was rolled back during the migration, so this release does not update it` }
  // The cluster has undone an earlier deploy's version. That must not undo the deploy that brings the fix.
  const isUndone = rollback !== undefined && rollback.from <= found.specVersion
  const changed = isUndone ? { ...found.spec, ...(now.spec.mode && { mode: now.spec.mode }) } : now.spec
  const { spec, overridden } = withChangesOnTop(held, found.spec, changed)
  if (overridden.length === 0) return { spec }
  return { spec, warning: `${name} was changed during the migration, and keeps that change of ${overridden.join(', ')}` }
}
