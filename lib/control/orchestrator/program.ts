/** Compares a task's template with the current template of its service. Pure. */

import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import { haveSameProgram } from '../../model/spec/spec-change.js'
import type { View } from '../../protocol/store/view.js'

/**
 * True if this spec version has the service's current task template. Placement and restart policy are ignored.
 * Versions from before a `service.restart` of all tasks always count as different.
 */
export function isSameProgram(view: View, service: Service, spec: ResolvedServiceSpec, specVersion: number): boolean {
  if (specVersion === service.specVersion) return true
  if (specVersion < (service.restartedVersion ?? 0)) return false
  const own = view.spec(service.id, specVersion)
  return own !== undefined && haveSameProgram(own, spec)
}
