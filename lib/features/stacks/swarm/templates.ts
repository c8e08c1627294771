/**
 * Rejects unsupported `{{...}}` templates in `hostname` and `driver_opts`. The check runs at deploy time instead of in the file
 * loader, because templates that deployed services already have must still be accepted.
 */

import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { templateAdvice, unknownTemplates } from '../../../model/tasks/task-templates.js'
import { invalidStackError, originOf } from '../compose/load-from.js'

/** @param deployed A template that the service already has among these stays as text. */
export function rejectNewTemplates(stack: Stack, deployed: readonly ServiceSpec[]): void {
  const origin = originOf(stack)
  if (origin === undefined) return
  const problems = stack.services.flatMap((spec) => {
    const retained = deployed.filter(({ name }) => name === spec.name).flatMap(unsupportedIn)
    return unsupportedIn(spec)
      .filter(({ template }) => !retained.some((each) => each.template === template))
      .map(({ path, template }) => ({
        ...origin.locationOf({ kind: 'service', name: spec.name, path }),
        why: `${template} is not filled in by this version; ${templateAdvice}`,
      }))
  })
  if (problems.length > 0) throw invalidStackError(origin.files, problems)
}

function unsupportedIn({ task: { container, mounts = [] } }: ServiceSpec) {
  const at = (path: string, text = '') => unknownTemplates(text).map((template) => ({ path, template }))
  const inMounts = mounts.flatMap((mount, index) =>
    mount.type === 'volume' ? at(`task.mounts[${index}]`, Object.values(mount.driverOptions ?? {}).join()) : [],
  )
  return [...at('task.container.hostname', container?.hostname), ...inMounts]
}
