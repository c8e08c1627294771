/** Samples this peer's health: free disk space, log sync time, datagram connectivity and certificate expiry. */

import { isLagging, ticksPerSync } from '../../model/nodes/overload.js'
import { isStalled } from '../../model/nodes/stalled-disk.js'
import type { OwnHealth } from '../../protocol/contract/peers/worker-rows.js'
import type { Summary } from '../../raft/runner/index.js'
import type { EventLoopLag } from './lag-meter.js'

/** A running total of syncs, and of their seconds. */
export type SyncTimes = Pick<Summary, 'count' | 'sum'>

export interface HealthMeterDeps {
  /** Free space for the peer's directory; undefined without a directory or if unknown. Never rejects. */
  diskFreeBytes(): Promise<number | undefined>
  /** The syncs of the Raft log since it was opened, and those of the test writes; undefined on a worker. */
  syncSeconds(): SyncTimes | undefined
  /** How long the oldest unfinished write to the data directory has waited. A long wait counts as a stalled disk. */
  writeAgeMs(): number
  /** Whether datagrams get through; undefined if they are disabled. */
  datagrams(): boolean | undefined
  certificate(): { readonly notAfterMs: number } | undefined
}

/** Weight that the moving averages give to the writes since the last sample. */
const smoothingWeight = 0.3
/** A disk query wakes two threads, and its result is usually published only once a minute. */
const diskEverySamples = 5

export class HealthMeter {
  readonly #deps: HealthMeterDeps
  #diskFreeBytes: number | undefined
  #isChecking = false
  #samples = 0
  #wasStalled = false
  #syncs: SyncTimes | undefined
  /**
   * Moving averages of the sync time, which test writes keep current while the log is idle. `diskMs` excludes event loop lag, so
   * that the disk does not look slow after an overload.
   */
  #sync: { readonly totalMs: number; readonly diskMs: number } | undefined

  constructor(deps: HealthMeterDeps) {
    this.#deps = deps
  }

  /** The current health. Disk space is measured asynchronously, so it lags by up to `diskEverySamples` samples. */
  sample(lag: EventLoopLag = { latestMs: 0, sustainedMs: 0 }): OwnHealth {
    const { datagrams, certificate } = this.#deps
    if (this.#samples++ % diskEverySamples === 0) this.#checkDisk()
    const writeAgeMs = this.#deps.writeAgeMs()
    // A stall has its own report. In the average it would make the disk look slow long after it has recovered.
    if (this.#wasStalled || isStalled({ writeAgeMs })) this.#syncs = this.#deps.syncSeconds()
    this.#wasStalled = isStalled({ writeAgeMs })
    this.#meterSyncs(Math.max(lag.latestMs, lag.sustainedMs))
    const { totalMs, diskMs } = this.#sync ?? {}
    // While the event loop lags, the lag in the same report explains a long sync time. Otherwise report only the disk's share.
    const syncMs = isLagging({ sustainedLagMs: lag.sustainedMs, syncMs: totalMs }) ? totalMs : diskMs
    const diskFreeBytes = this.#diskFreeBytes
    const passes = datagrams()
    const ends = certificate()?.notAfterMs
    return {
      ...(diskFreeBytes !== undefined && { diskFreeBytes }),
      ...(syncMs !== undefined && { syncMs: Math.ceil(syncMs) }),
      ...(writeAgeMs > 0 && { writeAgeMs }),
      ...(passes !== undefined && { datagrams: passes }),
      ...(ends !== undefined && { certificateEndsMs: ends }),
    }
  }

  /**
   * Runs one query at a time, so that a hung network disk blocks only one thread. If the previous query is still running, the
   * free space becomes unknown.
   */
  #checkDisk(): void {
    if (this.#isChecking) {
      this.#diskFreeBytes = undefined
      return
    }
    this.#isChecking = true
    void this.#deps.diskFreeBytes().then((bytes) => {
      this.#diskFreeBytes = bytes
      this.#isChecking = false
    })
  }

  #meterSyncs(lagMs: number): void {
    const now = this.#deps.syncSeconds()
    // A lower count means that the log was reopened after a demotion and a promotion.
    const before = now !== undefined && this.#syncs !== undefined && this.#syncs.count <= now.count ? this.#syncs : undefined
    this.#syncs = now
    if (now === undefined) this.#sync = undefined
    const count = (now?.count ?? 0) - (before?.count ?? 0)
    if (now === undefined || count === 0) return
    const meanMs = (1_000 * (now.sum - (before?.sum ?? 0))) / count
    // A sync waits for the event loop up to `ticksPerSync` times. Subtract those waits to get the disk's share.
    const ownMs = isLagging({ sustainedLagMs: lagMs, syncMs: meanMs }) ? Math.max(1, meanMs - ticksPerSync * lagMs) : meanMs
    const { totalMs = meanMs, diskMs = ownMs } = this.#sync ?? {}
    this.#sync = { totalMs: totalMs + smoothingWeight * (meanMs - totalMs), diskMs: diskMs + smoothingWeight * (ownMs - diskMs) }
  }
}
