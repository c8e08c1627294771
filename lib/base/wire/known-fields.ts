/** Forward compatibility between releases: lets a sender mark the new fields of a message that an older receiver may ignore. */
import { SkeinError } from '../errors.js'

/**
 * A field name with this suffix may be ignored by a reader that does not know it. Any other unknown field is refused by name,
 * because it may change the request's meaning.
 */
const ignorableSuffix = '?'

/**
 * Strips the `ignorableSuffix` suffix from known fields and drops unknown fields that have it.
 * @param known has a key for each field that the reader knows
 */
export function withoutMarks(value: unknown, known: object): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || value instanceof Uint8Array) return value
  if (!Object.keys(value).some((name) => name.endsWith(ignorableSuffix))) return value
  const plain = Object.entries(value).flatMap(([name, field]): [string, unknown][] => {
    if (!name.endsWith(ignorableSuffix)) return [[name, field]]
    const baseName = name.slice(0, -ignorableSuffix.length)
    return Object.hasOwn(known, baseName) ? [[baseName, field]] : []
  })
  return Object.fromEntries(plain)
}

/** As `withoutMarks`. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE naming a field of a newer release that may not be ignored */
export function knownFields(value: unknown, known: object, path: string): unknown {
  const plain = withoutMarks(value, known)
  if (typeof plain !== 'object' || plain === null) return plain
  const unknown = Object.keys(plain).find((name) => !Object.hasOwn(known, name))
  if (unknown !== undefined) throw unknownField(unknown, path)
  return plain
}

function unknownField(name: string, path: string): SkeinError<'ERR_SKEIN_BAD_MESSAGE'> {
  const message = `${path}: this release does not know the field ${JSON.stringify(name.slice(0, 80))}; upgrade this peer, or ask another one`
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', message, { path: `${path}.${name.slice(0, 80)}` })
}
