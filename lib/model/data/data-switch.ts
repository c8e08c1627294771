/** Warns when an update changes a service's mounts so that its tasks no longer see their existing data. */

import { resolveServiceSpec } from '../spec/resolve-service.js'
import type { ServiceSpec } from '../spec/service.js'
import { remountWarnings } from './outcome-messages.js'

export function dataSwitchWarnings(from: ServiceSpec | undefined, to: ServiceSpec): readonly string[] {
  if (from?.task.mounts === undefined) return []
  const warnings = remountWarnings(resolveServiceSpec(from).resolved, resolveServiceSpec(to).resolved)
  return warnings.map((warning) => `${to.name}: ${warning}`)
}
