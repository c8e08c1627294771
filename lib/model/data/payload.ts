/**
 * Payloads are small named values that tasks receive as files. Only tasks may read a secret; operators may also read a config.
 */
import { SkeinError } from '../../base/errors.js'
import type { NamedHead } from '../head.js'
import { checkSchema, invalidSpecError, text } from '../validate.js'

export type PayloadKind = 'secret' | 'config'

/** Largest payload of each kind, in bytes: Docker Swarm's bounds. */
export const payloadBytesMax: Readonly<Record<PayloadKind, number>> = { secret: 500 * 1024, config: 1000 * 1024 }

/** Fields shared by secrets and configs. A payload's value is immutable. */
export type PayloadHead = NamedHead

/** The owner and permissions of a payload's file in a container. Default: 0, 0 and 0o444, as in Swarm. */
export interface FileAccess {
  /** In a container, the user that owns the file. Only a peer that runs as root can set it. Default 0. */
  readonly uid?: number
  /** In a container, the group that owns the file. Default 0. */
  readonly gid?: number
  /** In a container, the file's permission bits. Default 0o444. */
  readonly mode?: number
}

/** A reference to a secret or config. It uses the id, so that a later object with the same name never replaces it. */
export interface PayloadRef extends FileAccess {
  /** The id of the secret or config. */
  readonly id: string
  /** Where a task finds the payload: a secret's file name (in a container, any path), or a config's path without the leading slash. */
  readonly target: string
}

const nameForm = /^(?=.{1,64}$)[A-Za-z0-9](?:[-_.A-Za-z0-9]*[A-Za-z0-9])?$/
const expectedName = '1 to 64 letters, digits, - _ and ., first and last a letter or digit'

/** @internal */
export const payloadNameSchema = text(nameForm, expectedName)

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkPayloadName(value: unknown, path = 'name'): string {
  return checkSchema(payloadNameSchema, value, path)
}

/**
 * Errors never include the value.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC if the data is empty or not bytes, ERR_SKEIN_TOO_LARGE
 */
export function checkPayload(kind: PayloadKind, data: unknown): Uint8Array {
  if (!(data instanceof Uint8Array)) throw invalidSpecError('data', 'expected bytes or a text', undefined)
  if (data.length === 0) throw invalidSpecError('data', 'expected at least one byte; is the file empty?', undefined)
  rejectLargePayload(kind, data.length, payloadBytesMax[kind])
  return data
}

/** @throws {SkeinError} ERR_SKEIN_TOO_LARGE */
export function rejectLargePayload(kind: PayloadKind, size: number, limit: number): void {
  if (size <= limit) return
  const message = `${kind}: ${size} bytes, at most ${limit}; keep large data elsewhere and its key or address here`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: kind, size, limit })
}
