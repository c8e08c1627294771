/**
 * Decides which BuildKit cache records and classic-builder stage images of earlier builds to delete, so that builds do not fill
 * the engine's disk. Pure.
 */
import { sumBy } from '../../../../base/values/sum.js'

/** What one build added to the engine. */
export interface CacheGeneration {
  readonly image: string
  readonly startedAtMs: number
  /** BuildKit's cache records, by id. */
  readonly records: readonly string[]
  /** The classic builder's stages, by image id. */
  readonly stages: readonly string[]
}

/** A record of BuildKit's cache, as the engine lists it. */
export interface CacheRecord {
  readonly ID: string
  readonly Type: string
  readonly Size: number
  readonly CreatedAt: string
  readonly LastUsedAt?: string | null
}

export interface CachePlan {
  /** Oldest first. Includes what is to be removed, because the engine keeps what another build or record still needs. */
  readonly generations: readonly CacheGeneration[]
  readonly records: readonly string[]
  readonly stages: readonly string[]
}

/** With one generation, going back to the previous source would build everything again. More only fill the disk. */
const generationsRetained = 2
/** Bounds builds that get a new tag each time. The latest build is kept, whatever its size. */
export const cacheBytesMax = 5 * 1024 ** 3
const generationsMax = 32

/** @param records The whole cache. Records that no build of skein created are never removed. */
export function planCache(
  earlier: readonly CacheGeneration[],
  build: Omit<CacheGeneration, 'records'>,
  records: readonly CacheRecord[],
): CachePlan {
  const byId = new Map(records.map((record) => [record.ID, record]))
  const known = new Set(earlier.flatMap((each) => each.records))
  const isSince = (time: string | null | undefined): boolean => Date.parse(time ?? '') >= build.startedAtMs
  const touched = records.filter(({ ID, CreatedAt, LastUsedAt }) => isSince(CreatedAt) || (known.has(ID) && isSince(LastUsedAt)))
  const latest = { ...build, records: touched.map(({ ID }) => ID) }
  // What this build has reused moves from its earlier generation to the latest.
  const moved = new Set([...latest.records, ...latest.stages])
  const generations = [
    ...earlier.map((each) => ({
      ...each,
      records: each.records.filter((id) => byId.has(id) && !moved.has(id)),
      stages: each.stages.filter((id) => !moved.has(id)),
    })),
    latest,
  ].filter((each) => each.records.length + each.stages.length > 0)
  const plan = { generations, records: [] as string[], stages: [] as string[] }
  const newer: CacheGeneration[] = []
  // Each build sends its context anew, so that copy is of no further use.
  const isContext = (id: string): boolean => byId.get(id)?.Type === 'source.local'
  const isCache = (id: string): boolean => byId.get(id)?.Type === 'exec.cachemount'
  let retainedBytes = 0
  for (const generation of [...generations].reverse()) {
    const layers = generation.records.filter((id) => !isContext(id))
    const successors = newer.filter(({ image }) => image === generation.image).length
    const isSuperseded = successors >= generationsRetained
    // A step that is cached touches no record of `RUN --mount=type=cache`, so only the bounds remove such a record.
    const retained = isSuperseded ? layers.filter(isCache) : layers
    retainedBytes += sumBy(retained, (id) => byId.get(id)?.Size ?? 0)
    const exceedsLimits = newer.length > 0 && (retainedBytes > cacheBytesMax || newer.length >= generationsMax)
    plan.records.push(...generation.records.filter((id) => exceedsLimits || !retained.includes(id)))
    // The classic builder lists cached stages too, so the latest build names all that are of use.
    if (exceedsLimits || successors > 0) plan.stages.push(...generation.stages)
    if (layers.length + generation.stages.length > 0) newer.push(generation)
  }
  return plan
}

/**
 * Superseded records are pruned once they reach either limit. With lower limits, most deploys would rebuild everything; with
 * higher ones, small disks would fill.
 */
const flushAt = { bytes: 2 * 1024 ** 3, records: 1_000 }

/**
 * With containerd's store, the removal of any record makes BuildKit forget all its results (seen on Docker 26 and 28). Each next
 * build then gives a new image, which replaces its service's tasks. So superseded records are gathered first.
 */
export function isWorthAFlush(superseded: readonly string[], records: readonly CacheRecord[]): boolean {
  const ids = new Set(superseded)
  return ids.size >= flushAt.records || sumBy(records, ({ ID, Size }) => (ids.has(ID) ? Size : 0)) >= flushAt.bytes
}
