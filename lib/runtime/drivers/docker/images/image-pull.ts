/** Pulls one image and reports the progress. */

import { sumBy } from '../../../../base/values/sum.js'
import { type Credentials, parseImage, registryErrorMessage } from '../../../../model/data/image.js'
import { driverPhrases } from '../../../../model/legacy-text/tasks.js'
import type { EngineStoreHost } from '../../engine-store.js'
import type { Engine } from '../engine.js'
import { authHeader, type EngineEvent, eventsOf, failureOf } from './image-requests.js'

/** Each progress report costs a Raft log entry. Commands that wait for the task give up after 60 s without one. */
const reportEveryMs = 5_000
/**
 * A pull that makes no progress for this long is abandoned. The engine reports nothing while it syncs a large layer to a slow
 * disk.
 */
const stalledMs = 300_000

/** Sums up the events of a pull. Pure. */
export class PullProgress {
  readonly #layers = new Map<string, { total: number; Downloading: number; Extracting: number }>()

  /** Returns whether the pull advanced. Bytes that are downloaded again after a retry do not count. */
  take({ id, status, progressDetail }: EngineEvent): boolean {
    const done = status === 'Pull complete' ? this.#layers.get(id ?? '') : undefined
    if (done !== undefined) done.Downloading = done.Extracting = done.total
    if (id === undefined || (status !== 'Downloading' && status !== 'Extracting')) return status === 'Pull complete'
    const { current = 0, total = 0, units } = progressDetail ?? {}
    const layer = this.#layers.get(id) ?? { total, Downloading: 0, Extracting: 0 }
    this.#layers.set(id, layer)
    // With containerd's store, the unpacking of a layer is counted in seconds.
    const isTime = status === 'Extracting' && (units === 's' || total === 0)
    if (isTime) layer.Downloading = layer.total
    if (isTime) return true
    if (current <= layer[status]) return false
    layer[status] = current
    if (status === 'Extracting') layer.Downloading = layer.total
    return true
  }

  get message(): string {
    const megabytes = (field: 'total' | 'Downloading' | 'Extracting'): string =>
      (sumBy(this.#layers.values(), (layer) => layer[field]) / 1e6).toFixed(1)
    return `${megabytes('Downloading')} of ${megabytes('total')} MB downloaded, ${megabytes('Extracting')} MB unpacked`
  }
}

export async function pullImage(
  engine: Engine,
  host: Pick<EngineStoreHost, 'credentials' | 'progress'>,
  image: string,
  platform: string | undefined,
  signal: AbortSignal,
): Promise<void> {
  const { registry, repository, tag, digest } = parseImage(image)
  const credentials = await host.credentials(image, signal)
  const stalled = new AbortController()
  const watchdog = setTimeout(() => stalled.abort(), stalledMs)
  const progress = new PullProgress()
  // A pull that takes under a second is not worth a report.
  let reportAtMs = performance.now() + 1_000
  try {
    const events = eventsOf(engine, '/images/create', {
      query: { fromImage: `${registry}/${repository}`, tag: digest ?? tag, platform },
      headers: authHeader(registry, credentials),
      signal: AbortSignal.any([signal, stalled.signal]),
    })
    for await (const event of events) {
      if (!progress.take(event)) continue
      watchdog.refresh()
      if (performance.now() < reportAtMs) continue
      reportAtMs = performance.now() + reportEveryMs
      host.progress(image, progress.message)
    }
  } catch (error) {
    if (stalled.signal.aborted) throw new Error(`the pull made no progress for ${stalledMs / 1000} s`)
    throw new Error(transferFailureMessage(error, registry, credentials))
  } finally {
    clearTimeout(watchdog)
  }
}

/** Explains a failed pull or push. */
export function transferFailureMessage(error: unknown, registry: string, credentials: Credentials | undefined): string {
  const { type, why } = failureOf(error, credentials)
  if (type === 'platform') return `${driverPhrases.wrongPlatform} for this node (${why})`
  if (type === 'disk') return `the engine's disk is full (${why})`
  return type === 'other' ? why : registryErrorMessage(registry, { type, why }, credentials)
}
