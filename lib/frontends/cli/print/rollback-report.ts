/** Prints on stderr what a rollback has changed. */

import { dataSwitchWarnings } from '../../../model/data/data-switch.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { hiddenValue, redactValues } from '../../../model/tenants/hidden.js'
import { guardWarnings } from '../../../model/traffic/route-guards.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import { settingDifferences } from '../service-spec/differences.js'
import type { CliSession } from '../session.js'

/** Prints nothing unless the service's last write was a rollback. `--quiet` leaves the warnings. */
export function reportRollback({ output }: CliSession, { name, spec, previous, rollout, updatedAt }: Service): void {
  if (rollout?.rollback === undefined || previous === undefined || rollout.startedAt < updatedAt) return
  if (!output.options.quiet)
    for (const text of [`${name} returns to version ${rollout.rollback.to}`, ...changeLines(previous, spec)]) output.print(text)
  // Warn if the rollback changes which data the service mounts, or removes or changes a route's access rules.
  for (const text of [...dataSwitchWarnings(previous, spec), ...guardWarnings(previous, spec)]) output.warn(text)
}

/**
 * Lists the changed settings as `service update` does. The user did not type these values, so those that the viewer role may not
 * see are hidden.
 */
export function changeLines(was: ServiceSpec, now: ServiceSpec): readonly string[] {
  const real = settingDifferences(was, now)
  const redacted = settingDifferences(redactValues(was) as ServiceSpec, redactValues(now) as ServiceSpec)
  return [...new Set(real.map(({ flag }) => flag))].flatMap((flag) => {
    // The lines of variables hold only names.
    const displayed = (flag === 'env' || flag === 'pre-deploy-env' ? real : redacted).filter((each) => each.flag === flag)
    return displayed.length === 0 ? `~ ${flag} ${hiddenValue}` : displayed.map(({ text }) => text)
  })
}
