/**
 * Validates the rules of `placement` that name other services: `with` (run on the same nodes as them) and `apartFrom` (never
 * share a node with them).
 */

import { invalidSpecError } from '../../validate.js'
import type { ServiceSpec } from '../service.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkPlacement({ name, placement = {} }: ServiceSpec): void {
  const { with: partners = [], apartFrom = [] } = placement
  if (partners.includes(name))
    throw invalidSpecError(
      'placement.with',
      "names the service itself; to keep its tasks together, set placement.strategy to 'binpack'",
      name,
    )
  if (apartFrom.includes(name))
    throw invalidSpecError(
      'placement.apartFrom',
      'names the service itself; for one task on each node, set placement.maxPerNode to 1',
      name,
    )
  const both = apartFrom.find((other) => partners.includes(other))
  if (both !== undefined)
    throw invalidSpecError('placement.apartFrom', `${both} is in placement.with too; remove one of the two`, both)
}
