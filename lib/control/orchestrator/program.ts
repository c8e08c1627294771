/**
 * Decides whether two versions of a service run the same "program", that is, have the same task template. A `good` version is an
 * earlier one that is recorded as having worked.
 */

import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import { haveSameProgram } from '../../model/spec/spec-change.js'
import { canaryRoleOf } from '../../protocol/store/resources/service/canary-role.js'
import type { StoreView } from '../../protocol/store/view.js'

/**
 * True if this spec version has the service's current task template. Placement and restart policy are ignored.
 * Versions from before a `service.restart` of all tasks always count as different.
 */
export function isSameProgram(view: StoreView, service: Service, spec: ResolvedServiceSpec, specVersion: number): boolean {
  if (specVersion === service.specVersion) return true
  if (specVersion < (service.restartedVersion ?? 0)) return false
  const own = view.spec(service.id, specVersion)
  return own !== undefined && haveSameProgram(own, spec)
}

/**
 * True if the tasks of this earlier version run what a good version ran, with the same environment, secrets and mounts. Its number
 * does not matter, because a rollback restores a template under a new one. A restart of all tasks may load other code.
 */
export function runsGoodProgram(view: StoreView, service: Service, specVersion: number): boolean {
  const { id, kept = [] } = service
  // `kept` is the history of earlier versions, oldest first.
  const own = view.spec(id, specVersion)
  const replaced = kept.find((version) => version.specVersion >= specVersion)
  // A canary that was never promoted does not count.
  if (own === undefined || replaced === undefined || canaryRoleOf(view, service, specVersion) !== undefined) return false
  return kept.some((version) => {
    const good = version.verdict === 'good' ? view.spec(id, version.specVersion) : undefined
    return good !== undefined && version.restartedVersion === replaced.restartedVersion && haveSameProgram(own, good)
  })
}
