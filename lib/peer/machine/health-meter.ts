/** What this peer knows of itself that matters before a peer is stopped: its disk, its log, its datagrams, its certificate. */
import type { OwnHealth } from '../../api/worker-rows.js'
import type { Summary } from '../../raft/index.js'

export interface HealthMeterWorld {
  /** Of the disk with the peer's directory; undefined: it has none, or the system does not say. Never rejects. */
  diskFreeBytes(): Promise<number | undefined>
  /** Of all writes to the raft log since it was opened; undefined on a worker. */
  syncSeconds(): Summary | undefined
  /** Whether they pass; undefined: they are not used. */
  datagrams(): boolean | undefined
  certificate(): { readonly notAfterMs: number } | undefined
}

/** Weight of the writes since the last sample. */
const newest = 0.3

export class HealthMeter {
  readonly #world: HealthMeterWorld
  #diskFreeBytes: number | undefined
  #isLooking = false
  #syncs: Summary | undefined
  #syncMs: number | undefined

  constructor(world: HealthMeterWorld) {
    this.#world = world
  }

  /** As it is now; of the disk, as the look that the sample before began has found it. */
  sample(): OwnHealth {
    const { datagrams, certificate } = this.#world
    this.#lookAtDisk()
    this.#meterSyncs()
    const [diskFreeBytes, syncMs, passes, ends] = [this.#diskFreeBytes, this.#syncMs, datagrams(), certificate()?.notAfterMs]
    return {
      ...(diskFreeBytes !== undefined && { diskFreeBytes }),
      ...(syncMs !== undefined && { syncMs: Math.ceil(syncMs) }),
      ...(passes !== undefined && { datagrams: passes }),
      ...(ends !== undefined && { certificateEndsMs: ends }),
    }
  }

  /** One look at a time: a network disk that does not answer holds one thread, not one more with every sample. */
  #lookAtDisk(): void {
    if (this.#isLooking) return
    this.#isLooking = true
    void this.#world.diskFreeBytes().then((bytes) => {
      this.#diskFreeBytes = bytes
      this.#isLooking = false
    })
  }

  #meterSyncs(): void {
    const now = this.#world.syncSeconds()
    // A lower count: the log was opened anew, by a node that was demoted and promoted again.
    const before = now !== undefined && this.#syncs !== undefined && this.#syncs.count <= now.count ? this.#syncs : undefined
    this.#syncs = now
    if (now === undefined) this.#syncMs = undefined
    const count = (now?.count ?? 0) - (before?.count ?? 0)
    if (now === undefined || count === 0) return
    const meanMs = (1_000 * (now.sum - (before?.sum ?? 0))) / count
    this.#syncMs = this.#syncMs === undefined ? meanMs : this.#syncMs + newest * (meanMs - this.#syncMs)
  }
}
