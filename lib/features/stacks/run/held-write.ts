/**
 * A deploy holds back a service's update until its migration has finished, and an operator may change the service meanwhile.
 * Decides what to write afterwards: the operator's changes are kept on top of the held spec, and a removal or manual rollback
 * cancels the update.
 */

import type { ServiceSpec } from '../../../model/spec/service.js'
import { withChangesOnTop } from '../../../model/stacks/held-spec.js'
import type { FoundService } from '../../../model/stacks/release-run.js'
import type { Service } from '../../../protocol/contract/service-state.js'

/**
 * Returns no spec if the update is to be discarded.
 * @param found The service as it was when the deploy was submitted.
 */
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
