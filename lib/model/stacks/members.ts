/** Finds the services that a caller names within a stack, and their volumes. */

import { SkeinError } from '../../base/errors.js'
import type { ServiceSpec } from '../spec/service.js'
import { stackLabel } from './stack-label.js'

/**
 * A service may be named as in the file (`db`) or as in the cluster (`shop_db`). The file's name wins.
 * @param known The cluster names of the stack's services.
 * @returns Cluster names, each once.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND
 */
export function membersNamed(stack: string, refs: readonly string[], known: readonly string[]): readonly string[] {
  const names = refs.map((ref) => {
    const name = [`${stack}_${ref}`, ref].find((each) => known.includes(each))
    if (name !== undefined) return name
    const others = known.map((each) => keyOf(stack, each)).join(', ') || 'none'
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `stack ${stack} has no service "${ref}"; it has ${others}`, {
      kind: 'service',
      ref,
    })
  })
  return [...new Set(names)]
}

/** The name that a service has in its stack's file. */
export function keyOf(stack: string, service: string): string {
  return service.startsWith(`${stack}_`) ? service.slice(stack.length + 1) : service
}

/** The named volumes that these services mount, without the external ones. */
export function declaredVolumesOf(stack: string, specs: readonly ServiceSpec[]): readonly string[] {
  const mounts = specs.flatMap(({ task }) => task.mounts ?? [])
  return [
    ...new Set(mounts.flatMap((each) => (each.type === 'volume' && each.labels?.[stackLabel] === stack && each.source) || [])),
  ]
}
