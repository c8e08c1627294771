/**
 * The building blocks of the table that translates service specs between Docker and skein. Each row pairs the path of a Docker
 * field with a `Lens`, which converts that field in both directions. Pure.
 */

import { dayMs } from '../../../base/clock.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { invalidSpecError } from '../../../model/validate.js'
import type { DockerSpec } from './shape.js'

/** How a row reports a value that skein cannot honour. Both methods add the field's path to the message. */
export interface FieldReporter {
  warn(message: string): void
  /**
   * For a value that is invalid, or unsafe to ignore.
   * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
   */
  reject(message: string): never
}

/** How two values of a list are compared. */
interface Comparison {
  /** The order of the list means nothing. The docker command sorts some lists on every update. */
  readonly isSet?: true
  /** For a set whose items have several notations. An update keeps the stored notation. */
  readonly meaningOf?: (item: unknown) => unknown
}

export interface Lens<Value> extends Comparison {
  /** The field as Docker's clients see it, based on skein's spec alone. */
  show(spec: ServiceSpec): Value | undefined
  /** Sets what the field stands for, or Swarm's default. Settings that Docker cannot express stay in the spec. */
  apply(spec: ServiceSpec, sent: Value | undefined, reporter: FieldReporter): ServiceSpec
}

export interface DockerField extends Lens<unknown> {
  /** The keys that lead to the field in Docker's spec, joined by dots. */
  readonly path: string
}

/** The type at a dotted path, or `never` if there is no such path. */
export type TypeAtPath<T, Path extends string> = Path extends `${infer Key}.${infer Rest}`
  ? TypeAtPath<TypeAtPath<T, Key>, Rest>
  : Path extends keyof T
    ? NonNullable<T[Path]>
    : never

export function field<Path extends string>(path: Path, lens: Lens<TypeAtPath<DockerSpec, Path>>): DockerField {
  return { path, ...lens }
}

/** Converts one value. Undefined leaves the field out. */
export interface FieldCodec<Theirs, Ours> extends Comparison {
  read(sent: Theirs, reporter: FieldReporter): Ours | undefined
  write(value: Ours): Theirs | undefined
}

/** A Docker field that stands for the one field of skein at `path`. */
export function converted<Path extends string, Theirs>(
  path: Path,
  { read, write, ...comparison }: FieldCodec<Theirs, TypeAtPath<ServiceSpec, Path>>,
): Lens<Theirs> {
  return {
    show(spec) {
      const value = valueAt(spec, path) as TypeAtPath<ServiceSpec, Path> | undefined
      return value === undefined || isEmpty(value) ? undefined : write(value)
    },
    apply: (spec, sent, reporter) => withValue(spec, path, sent === undefined ? sent : read(sent, reporter)),
    ...comparison,
  }
}

/** A field that has the same value on both sides. Zero, false and empty values are the defaults of both. */
export function same<Path extends string>(path: Path): Lens<TypeAtPath<ServiceSpec, Path>> {
  const unlessZero = (value: TypeAtPath<ServiceSpec, Path>) => value || undefined
  return converted(path, { read: unlessZero, write: unlessZero })
}

export function asSet<Value>(lens: Lens<Value>): Lens<Value> {
  return { ...lens, isSet: true }
}

/**
 * A field that skein has no setting for. The callback may warn or reject. The value survives only in the service's `note`, which
 * stores the spec as the client sent it.
 */
export function unsupportedField<Value>(object: (sent: Value, reporter: FieldReporter) => void): Lens<Value> {
  return {
    show: () => undefined,
    apply(spec, sent, reporter) {
      if (sent !== undefined) object(sent, reporter)
      return spec
    },
  }
}

export function fieldReporter(path: string, warnings: string[] = []): FieldReporter {
  return {
    warn: (message) => void warnings.push(`${path}: ${message}`),
    reject(message) {
      throw invalidSpecError(path, message, undefined)
    },
  }
}

export function valueAt(root: unknown, path: string): unknown {
  return path.split('.').reduce((value, key) => (value as Readonly<Record<string, unknown>> | undefined)?.[key], root)
}

/** A copy with another value at the path. An empty value removes the key, and every parent that becomes empty. */
export function withValue<Root extends object>(root: Root, path: string, value: unknown): Root {
  const [key = '', ...rest] = path.split('.')
  const { [key]: old, ...others } = root as Readonly<Record<string, object | undefined>>
  const next = rest.length === 0 ? value : withValue(old ?? {}, rest.join('.'), value)
  return (next === undefined || isEmpty(next) ? others : { ...root, [key]: next }) as Root
}

function isEmpty(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.keys(value).length === 0
}

/** Drops the keys whose value is undefined. */
export function dropUndefined<T extends object>(value: T): { [Key in keyof T]?: Exclude<T[Key], undefined> } {
  return Object.fromEntries(Object.entries(value).filter(([, each]) => each !== undefined)) as never
}

export function unlessEmpty<T extends object>(value: T | undefined): T | undefined {
  return isEmpty(value) ? undefined : value
}

const nanosPerMs = 1e6

/** Rounds up, because skein takes some zeros for "no limit". */
export function toMs(nanos: number, reporter: FieldReporter, mostMs = dayMs): number {
  if (nanos < 0) reporter.reject('a duration cannot be negative')
  if (nanos > mostMs * nanosPerMs) reporter.warn(`shortened to ${mostMs / 3_600_000} hours, the most that skein allows`)
  return Math.min(mostMs, Math.ceil(nanos / nanosPerMs))
}

export function toNanos(ms: number): number {
  return ms * nanosPerMs
}
