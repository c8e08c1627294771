/**
 * JSON decoders that normalise a service spec as Swarm does. They drop the zero values that Go's `omitempty` drops, and `orElse`
 * fills in the defaults that Swarm always returns. Pure.
 */
import * as decode from '../decode.js'
import { rpcError } from '../errors.js'

/** Takes undefined for an absent field, and returns undefined for a field that Go omits. @throws {DockerError} 400 */
export type OmitEmptyReader<T> = (value: unknown, path: string) => T | undefined
export type Read<R> = R extends OmitEmptyReader<infer T> ? T : never

/** Keeps a zero, as a pointer does in Go. */
function pointer<T>(read: decode.Reader<T>): OmitEmptyReader<T> {
  return (value, path) => (value === undefined ? undefined : read(value, path))
}

function unlessZero<T>(read: decode.Reader<T>): OmitEmptyReader<T> {
  return (value, path) => {
    const result = pointer(read)(value, path)
    return !result || (typeof result === 'object' && Object.keys(result).length === 0) ? undefined : result
  }
}

export const anyInteger = pointer(decode.integer)
export const anyFlag = pointer(decode.boolean)
export const text = unlessZero(decode.string)
export const integer = unlessZero(decode.integer)
export const fraction = unlessZero(decode.float)
export const flag = unlessZero(decode.boolean)
export const texts: OmitEmptyReader<readonly string[]> = unlessZero(decode.listOf(decode.string))
export const textMap: OmitEmptyReader<Readonly<Record<string, string>>> = unlessZero(decode.mapOf(decode.string))

export function list<T>(item: OmitEmptyReader<T>): OmitEmptyReader<readonly T[]> {
  return unlessZero((value, path) =>
    decode
      .listOf(item)(value, path)
      .filter((each): each is T => each !== undefined),
  )
}

export function oneOf<const Choice extends string>(...choices: readonly Choice[]): OmitEmptyReader<Choice> {
  return (value, path) => {
    const choice = text(value, path)?.toLowerCase() as Choice | undefined
    if (choice === undefined || choices.includes(choice)) return choice
    throw rpcError(
      'InvalidArgument',
      `${path}: expected one of ${choices.join(', ')}, got ${JSON.stringify(choice.slice(0, 64))}`,
    )
  }
}

export function orElse<T>(read: OmitEmptyReader<T>, absent: NoInfer<T>): OmitEmptyReader<T> {
  return (value, path) => read(value, path) ?? absent
}

/** The result has its keys in the order of the shape. */
export function struct<Shape extends Readonly<Record<string, OmitEmptyReader<unknown>>>>(
  shape: Shape,
): OmitEmptyReader<{ readonly [Key in keyof Shape]?: Read<Shape[Key]> | undefined }> {
  const readKeys = decode.struct(Object.fromEntries(Object.keys(shape).map((key) => [key, (value: unknown) => value])))
  return pointer((value, path) => {
    const input = readKeys(value, path)
    const fields = Object.entries(shape).map(([key, read]) => [key, read(input[key], path === '' ? key : `${path}.${key}`)])
    return Object.fromEntries(fields.filter(([, each]) => each !== undefined))
  })
}
