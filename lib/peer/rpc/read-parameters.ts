/** Validates untrusted RPC parameters. */
import * as v from 'valibot'
import { SkeinError } from '../../base/errors.js'
import { knownFields } from '../../base/wire/known-fields.js'

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readParameters<S extends v.GenericSchema>(schema: S, value: unknown): v.InferOutput<S> {
  const known = 'entries' in schema ? knownFields(value, schema.entries as object, 'parameters') : value
  const result = v.safeParse(schema, known)
  if (result.success) return result.output
  const path = v.getDotPath(result.issues[0]) ?? 'parameters'
  throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', `${path}: ${result.issues[0].message}`, { path })
}
