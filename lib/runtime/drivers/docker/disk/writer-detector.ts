/**
 * When several containers mount a volume or path (a "source") that grows, finds those that did not write to it ("idle"), so that
 * they are not blamed for filling the disk. It compares each container's write counter with the growth. Without evidence, all
 * count as writers.
 */
import type { DataSizes } from './sizes.js'
import type { DiskWriter } from './writers.js'

type Sharer = Pick<DiskWriter, 'container' | 'sources' | 'writtenBytes'> & { readonly task: { readonly service: string } }

/** A source at the last change of its size. */
interface Change {
  readonly sizeBytes: number
  /** By container, its write counter in bytes. Undefined if it could not be read. */
  readonly written: ReadonlyMap<string, number | undefined>
  readonly idle: ReadonlySet<string>
  /** No container was seen to write, so the growth was put down to an earlier writer. */
  readonly isPresumed: boolean
  /** The service whose container has ended since. */
  ended?: string
}

/**
 * A container that has written less than this fraction of the growth is idle. Sizes lag behind the counters, so a larger fraction
 * would miss writers.
 */
const idleShare = 0.1
/** A file system adds blocks of its own when it flushes, long after the write. */
const lateBytesMax = 64 * 1_024

export class WriterDetector {
  /** By source. */
  #changes = new Map<string, Change>()

  /** True if the container is idle: it did not cause the source's last growth. */
  has(source: string, { container }: Sharer): boolean {
    return this.#changes.get(source)?.idle.has(container) === true
  }

  ended({ sources, task }: Sharer): void {
    for (const change of sources.flatMap((source) => this.#changes.get(source) ?? [])) change.ended = task.service
  }

  update(sizes: DataSizes, all: readonly Sharer[]): void {
    const changes = new Map<string, Change>()
    for (const [source, sizeBytes] of sizes) {
      const was = this.#changes.get(source)
      const mounts = ({ sources }: Sharer): boolean => sources.includes(source)
      changes.set(source, was?.sizeBytes === sizeBytes ? was : changeOf(was, sizeBytes, all.filter(mounts)))
    }
    this.#changes = changes
  }
}

/**
 * The counters miss some writes, such as `fallocate`, so a container is idle only if another one explains the growth. A
 * measurement may miss a writer's last bytes, so an earlier writer also explains one further change.
 */
function changeOf(was: Change | undefined, sizeBytes: number, sharers: readonly Sharer[]): Change {
  const written = new Map(sharers.map((each) => [each.container, each.writtenBytes()]))
  const grownBytes = sizeBytes - (was?.sizeBytes ?? 0)
  const leastBytes = idleShare * grownBytes
  const quiet = sharers.filter(
    ({ container }) => (written.get(container) ?? Number.POSITIVE_INFINITY) - (was?.written.get(container) ?? 0) < leastBytes,
  )
  const isSeen = quiet.length < sharers.length
  // If no counter explains the growth, a container is still idle if it was idle last time, or if a container of another service
  // has exited since.
  const isExcused = ({ container, task }: Sharer): boolean =>
    was !== undefined &&
    (!was.isPresumed || grownBytes <= lateBytesMax) &&
    (was.idle.has(container) || (was.ended ?? task.service) !== task.service)
  const idle = isSeen ? quiet : quiet.filter(isExcused)
  const isPresumed = !isSeen && idle.length > 0
  return { sizeBytes, written, idle: new Set(idle.map(({ container }) => container)), isPresumed }
}
