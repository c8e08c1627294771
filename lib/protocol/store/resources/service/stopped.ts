/** Finds out whether a service is stopped. Pure. */

import { SkeinError } from '../../../../base/errors.js'
import { preDeployLabels } from '../../../../model/spec/one-off.js'
import type { Service } from '../../../../model/spec/service.js'
import type { StoreView } from '../../view.js'

/** A pre-deploy job is stopped with its service. */
export function stopOf(view: Pick<StoreView, 'service'>, { stopped, spec }: Service): Service['stopped'] {
  const parent = spec.labels?.[preDeployLabels.service]
  return parent === undefined ? stopped : view.service(parent)?.stopped
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function rejectStopped({ stopped, spec: { name } }: Service): void {
  if (stopped === undefined) return
  const message = `service ${name} is stopped; start it first with skein service start ${name}; nothing was changed`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'stopped', reason: 'service-stopped', name })
}
