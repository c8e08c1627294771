/**
 * Prevents an update from accidentally turning a container into a host process. A stack file's service with a Dockerfile, a
 * command and volumes is read as a container only by a loader that consults the cluster; other loaders read it as a process.
 */

import { invalidSpecError } from '../validate.js'
import type { ServiceSpec } from './service.js'

/** Marks such a container. `loadStack` without `services` reads the same file as a process. */
export const builtContainerLabel = 'skein.built-container'

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function rejectAccidentalProcess({ name, labels }: ServiceSpec, { task }: ServiceSpec): void {
  if (labels?.[builtContainerLabel] === undefined || (task.image ?? task.driver) !== undefined) return
  const message = `${name} is a container, and this update would run its command on the host, without volumes; write \`x-skein-driver: docker\` or \`x-skein-driver: process\` in the stack file`
  throw invalidSpecError('task.driver', message, undefined)
}
