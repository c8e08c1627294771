import { SkeinError } from '../../base/errors.js'
import { sumBy } from '../../base/values/sum.js'
import { type Reader, string } from '../../base/wire/decode.js'
import { checkLabels } from '../../model/nodes/check-node.js'

type Labels = Readonly<Record<string, string>>

/** The limit on all labels of one object, so that repeated updates cannot make its record too large to decode. */
export const labelsBytesMax = 64 * 1024
/** The limit on the labels of a joining node. It is low because one join token can add many nodes. */
export const joinLabelsBytesMax = 4 * 1024

/**
 * Applies label changes. A null value removes a label.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC with the label's path, ERR_SKEIN_TOO_LARGE
 */
export function mergeLabels(was: Labels, changes: Readonly<Record<string, string | null>>): Labels {
  const merged: Record<string, string | null> = { ...was, ...changes }
  const labels = checkLabels(Object.fromEntries(Object.entries(merged).filter(([, value]) => value !== null)))
  const size = labelsBytes(labels)
  if (size <= labelsBytesMax || size <= labelsBytes(was)) return labels
  const message = `labels: ${size} bytes together, at most ${labelsBytesMax}; take some away, or keep the data in a key or a config`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'labels', size, limit: labelsBytesMax })
}

export function labelsBytes(labels: Labels): number {
  return sumBy(Object.entries(labels), ([key, value]) => Buffer.byteLength(key) + Buffer.byteLength(value))
}

/** In an operation, null removes the label. */
export const labelChange: Reader<string | null> = (value, path) => (value === null ? null : string(value, path))
