/**
 * Decides what `services.ensure` does. It applies a spec only if the service has never had it, so that an old instance of an app
 * cannot undo a newer one's update. Specs have no version order, so the service remembers digests of its past specs. A "shape" is
 * the digest of a spec without its replica count.
 */
import { createHash } from 'node:crypto'
import type { EnsureRecord, Service, ServiceSpec } from './service.js'
import { declaredReplicas } from './service.js'

/** The number of digests to remember. An older spec counts as new again. Each digest costs about 20 bytes in the record. */
const digestsMax = 200

/** Adds rather than replaces digests, so that concurrent callers lose none. */
export function mergeEnsureRecords(was: EnsureRecord | undefined, { digests, replicas }: EnsureRecord): EnsureRecord {
  return { digests: [...new Set([...(was?.digests ?? []), ...digests])].slice(-digestsMax), replicas }
}

/** A rollback may restore the earlier replica count. That is not manual scaling, so the next new spec may still set the count. */
export function ensuredAfterRollback({ spec, ensured }: Service, restored: ServiceSpec): EnsureRecord | undefined {
  if (ensured === undefined || ensured.replicas !== declaredReplicas(spec)) return ensured
  return { ...ensured, replicas: declaredReplicas(restored) ?? 0 }
}

export type EnsurePlan =
  /** The service has or had this spec. */
  | { readonly type: 'leave' }
  /** The service has this spec, which was set by other means. */
  | { readonly type: 'remember'; readonly ensured: EnsureRecord }
  | { readonly type: 'write'; readonly spec: ServiceSpec; readonly ensured: EnsureRecord }

/**
 * @param inputSpec The caller's spec, before its image is pinned. A tag that has moved therefore does not make a spec new.
 * @param earlier The earlier specs that the store still holds for this service.
 */
export function planEnsure(
  inputSpec: ServiceSpec,
  service: Pick<Service, 'spec' | 'ensured'> | undefined,
  earlier: readonly ServiceSpec[],
): EnsurePlan {
  const [shape, replicas] = [shapeOf(inputSpec), declaredReplicas(inputSpec)]
  const digest = `${shape}/${replicas ?? ''}`
  // `ensured` holds the remembered digests, and the replica count of the last ensured spec.
  const known = service?.ensured?.digests ?? []
  if (known.includes(digest)) return { type: 'leave' }
  const current = service === undefined ? [] : shapesOf(service.spec)
  const past = earlier.flatMap(shapesOf)
  const isKnown = (each: string): boolean => known.some((entry) => entry.startsWith(each))
  const isCurrent = current.includes(shape)
  if (!isCurrent && (isKnown(shape) || past.includes(shape))) return { type: 'leave' }
  const digests = [...new Set([...past, ...current].filter((each) => !isKnown(each))), digest]
  const ensured = { digests, replicas: replicas ?? 0 }
  if (service === undefined) return { type: 'write', spec: inputSpec, ensured }
  const running = declaredReplicas(service.spec)
  // Without an earlier `ensure`, any change of the service may have been manual scaling.
  const isScaled = service.ensured === undefined ? earlier.length > 0 : running !== service.ensured.replicas
  // Keep a replica count that someone has set manually.
  const count = isScaled && replicas !== undefined ? (running ?? replicas) : replicas
  if (isCurrent && count === running) return { type: 'remember', ensured }
  // If only the count changes, keep the stored spec with its pinned image.
  const spec = isCurrent ? service.spec : inputSpec
  return {
    type: 'write',
    spec: count === undefined || count === declaredReplicas(spec) ? spec : { ...spec, mode: { replicas: count } },
    ensured,
  }
}

/**
 * Warns if `planEnsure` ignored a spec that differs from the current one. Manual scaling and a suspended schedule are an
 * operator's choices, and do not count as differences.
 */
export function ignoredSpecWarnings(
  inputSpec: ServiceSpec,
  { spec, ensured }: Pick<Service, 'spec' | 'ensured'>,
): readonly string[] {
  const [requested, running] = [declaredReplicas(inputSpec), declaredReplicas(spec)]
  const hasOtherCount = requested !== undefined && requested !== running && running === ensured?.replicas
  if (!hasOtherCount && shapesOf(unsuspended(spec)).includes(shapeOf(unsuspended(inputSpec)))) return []
  return [
    `services.ensure changed nothing: ${spec.name} has had this spec before, and now has another; to return to it, call services.update('${spec.name}', () => spec)`,
  ]
}

function unsuspended(spec: ServiceSpec): ServiceSpec {
  const { mode } = spec
  if (typeof mode !== 'object' || mode.schedule === undefined) return spec
  return { ...spec, mode: { ...mode, schedule: { ...mode.schedule, suspended: false } } }
}

/** The shapes that a caller may have given for this stored spec: the leader may have pinned its image. */
function shapesOf(stored: ServiceSpec): readonly string[] {
  const [tag, pin] = stored.task.image?.split('@') ?? []
  if (tag === undefined || pin === undefined) return [shapeOf(stored)]
  return [shapeOf(stored), shapeOf({ ...stored, task: { ...stored.task, image: tag } })]
}

/** A digest of everything except the number of replicas. Digests are stored, so this function must not change. */
function shapeOf(spec: ServiceSpec): string {
  const task = { ...spec.task, image: spec.task.image?.replace(/:latest$/, ''), localImage: undefined }
  const text = JSON.stringify(
    { ...spec, note: undefined, task, mode: declaredReplicas(spec) === undefined ? spec.mode : undefined },
    sortKeys,
  )
  return createHash('sha256').update(text).digest('base64url').slice(0, 16)
}

function sortKeys(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
}
