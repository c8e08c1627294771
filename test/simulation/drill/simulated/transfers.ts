/**
 * A simulated engine's side of volume moves, snapshots and restores. A "pass" is one round of copying: the sender offers the data
 * under a ticket, and the receiver fetches it. It takes a while, and fails if either end is lost meanwhile.
 */
import type { Clock } from '../../../../lib/base/clock.js'
import { messageOf } from '../../../../lib/base/errors.js'
import { pause } from '../../../../lib/base/pause.js'
import { isPath } from '../../../../lib/model/data/volume.js'
import { volumeLabel } from '../../../../lib/runtime/drivers/docker/labels.js'
import type { DataCalls, DataHost, PassReport } from '../../../../lib/runtime/drivers/engine-data.js'
import type { EngineStore } from '../../../../lib/runtime/drivers/engine-store.js'
import type { HostName } from '../steps.js'
import type { Host } from './host.js'
import type { Site } from './site.js'
import { offerExport, offerUpload } from './uploads.js'

type Calls = Awaited<ReturnType<NonNullable<EngineStore['data']>>>

export interface TransferParts extends Pick<DataHost, 'confirm'>, Pick<Calls, 'fetchImage'> {
  readonly node: string
  readonly cluster: string
  readonly clock: Clock
}

/**
 * For each ticket, a function that returns the offered volume or path. It returns undefined once the peer that made the offer has
 * exited.
 */
const offers = new WeakMap<Site, Map<string, () => string | undefined>>()

export function dataCallsOf(sim: Site, host: Host, { node, cluster, clock, confirm, fetchImage }: TransferParts): Calls {
  const { engine } = host
  const offered = offers.get(sim) ?? new Map<string, () => string | undefined>()
  offers.set(sim, offered)
  const passes = new Map<string, { readonly pass: number; readonly ending: AbortController; report: PassReport }>()

  /** Runs one pass on the receiver. A volume's content is represented by a number, so only that number is copied. */
  async function copy({ id, pass, from, places: [location] }: DataCalls['startPass'][0], signal: AbortSignal): Promise<void> {
    if (!(await confirm(id, pass, signal))) throw new Error('the pass is no longer wanted')
    const sender = sim.host(from.address as HostName)
    const read = (): number => {
      const data = sender.engine.data.get(offered.get(from.ticket)?.() ?? '')
      if (data === undefined || !sender.engine.isUp || !sim.network.reaches(host.name, sender.name))
        throw new Error(`${sender.name} does not send`)
      if (!engine.isUp || host.isFull) throw new Error(`${host.name} cannot write`)
      return data.content
    }
    const [content, { source = '', labels } = {}] = [read(), location]
    const data = engine.data.get(source) ?? {
      id: sim.serial(),
      cluster,
      isEmpty: false,
      content,
      ...(labels?.[volumeLabel.slot] && { labels }),
    }
    // Until the pass ends, the data is neither the old nor the new.
    engine.data.set(source, Object.assign(data, { content: sim.serial() }))
    await pause(clock, sim.takesMs(300, 3_000), signal)
    signal.throwIfAborted()
    read()
    data.content = content
  }

  return {
    fetchImage,
    lookAtData: async ({ places }) =>
      places.map(({ source }) => {
        const top = { holds: 'files', mode: 0o755, uid: 0, gid: 0 } as const
        const data = engine.data.get(source)
        if (data === undefined) return { state: 'missing', identity: '' }
        return { state: isPath(source) && data.isEmpty ? 'empty' : 'data', identity: String(data.id), top }
      }),
    surveyData: async ({ places }) => {
      const disk = { sizeBytes: 1e9, freeBytes: host.isFull ? 0 : 1e8 }
      return { places: places.map(({ source }) => (engine.data.has(source) ? { usedBytes: 1e6, disk } : null)), engineDisk: disk }
    },
    checkCopy: async () => null,
    offerPass: async ({ places: [location] }) => {
      const [ticket, { peer }] = [String(sim.serial()), host]
      offered.set(ticket, () => (host.peer === peer ? location?.source : undefined))
      return offerExport({ node, address: host.name, ticket }, () => {
        const data = engine.data.get(offered.get(ticket)?.() ?? '')
        if (data === undefined || !engine.isUp) throw new Error(`${host.name} does not send`)
        return data.content
      })
    },
    startPass: async (order) => {
      passes.get(order.id)?.ending.abort()
      const report: PassReport = { doneBytes: 0, totalBytes: 0 }
      const running = { pass: order.pass, ending: new AbortController(), report }
      passes.set(order.id, running)
      void copy(order, running.ending.signal).then(
        () => Object.assign(report, { changedBytes: 0 }),
        (error: unknown) => Object.assign(report, { failure: { why: messageOf(error), isFinal: false } }),
      )
      return null
    },
    readPass: async ({ id, pass }) => {
      await pause(clock, 500)
      const running = passes.get(id)
      const failure = { why: 'the peer has restarted', isFinal: false }
      return running?.pass === pass ? { ...running.report } : { doneBytes: 0, totalBytes: 0, failure }
    },
    endData: async ({ id }) => {
      passes.get(id)?.ending.abort()
      return null
    },
    discardData: async ({ id, places }, signal) => {
      passes.get(id)?.ending.abort()
      if (!(await confirm(id, undefined, signal))) return null
      for (const { source } of places) if (!engine.removeVolume(source)) throw new Error(`a container uses ${source}`)
      return null
    },
    offerUpload: async ({ id, places: [location] }) =>
      offerUpload({ node, address: host.name, ticket: id }, (content) =>
        engine.data.set(location?.source ?? '', { id: sim.serial(), cluster, isEmpty: false, content }),
      ),
  }
}
