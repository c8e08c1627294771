/** The read-modify-write loop of `services.update`. */
import { createHash } from 'node:crypto'
import { nanoid } from 'nanoid'
import { copyInput } from '../../base/copy.js'
import { isSkeinError } from '../../base/errors.js'
import { dismissPromise, kindOf } from '../../base/user-code.js'
import { invalidOption } from '../../model/options.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { unknownOutcome } from '../../protocol/contract/control.js'
import type { Service } from '../../protocol/contract/service-state.js'

const conflictsMax = 10

/**
 * Reads the service and writes the change, and starts over after a version conflict.
 *
 * The cluster deduplicates writes by request id, and may store a conflict as an id's result. So a sequence of ids is derived from
 * the caller's id, and the loop moves to the next one only after such a stored conflict. If the caller retries the whole call, it
 * therefore reaches the id that succeeded, and the change is not applied twice.
 */
export async function updateService(
  read: () => Promise<Service>,
  write: (service: Service, requestId: string) => Promise<Service>,
  providedId: string | undefined,
): Promise<Service> {
  let skipped = 0
  for (let conflicts = 0; ;) {
    const [service, callId] = [await read(), providedId ?? nanoid()]
    try {
      return await write(service, createHash('sha256').update(`${service.id} ${skipped} ${callId}`).digest('base64url'))
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN')) throw unknownOutcome('services.replace', callId, error)
      if (!isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) throw error
      // A conflict about an older version than the one just read is the stored result of an earlier attempt.
      const isRemembered = providedId !== undefined && error.detail.expected < service.version
      if ((isRemembered ? ++skipped : ++conflicts) === conflictsMax) throw error
    }
  }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkChange(change: unknown): void {
  if (typeof change === 'function') return
  throw invalidChange('expected a function, such as (spec) => ({ ...spec, labels }); to write a whole spec, use services.replace')
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, and whatever `change` throws */
export function changedSpec(change: (spec: ServiceSpec) => ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const changed = change(spec)
  if (dismissPromise(changed))
    throw invalidChange('the function returned a promise; it must not be async, so await what it needs before the update')
  if (typeof changed !== 'object' || changed === null)
    throw invalidChange(`the function returned ${kindOf(changed)}; return the new spec`)
  return copyInput(changed)
}

function invalidChange(message: string): Error {
  return invalidOption('change', `services.update: change: ${message}`, undefined)
}
