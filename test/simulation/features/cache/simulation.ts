// Looks for stale reads by running the real cache clients, batchers and handlers in virtual time. Raft is reduced to a changing
// leader, and to a leadership confirmation that only the newest leader gets.
//
// A "pass" is a single-use, expiring token that a batch needs in order to set values. A "ticket" lets `getOrSet` store its loaded
// value only if the key was not written meanwhile.

import { setImmediate } from 'node:timers/promises'
import { SkeinError } from '../../../../lib/base/errors.js'
import { pause } from '../../../../lib/base/pause.js'
import { type Random, seededRandom } from '../../../../lib/base/random.js'
import { releaseLevel } from '../../../../lib/base/version.js'
import { cacheOver } from '../../../../lib/features/cache/cache.js'
import { type CacheDeps, cacheHandlers } from '../../../../lib/features/cache/handlers.js'
import type { Cache } from '../../../../lib/features/cache/types.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { CacheBatch, CacheResponse } from '../../../../lib/model/apps/cache.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import { readParams } from '../../../../lib/protocol/contract/read-params.js'

/** Each removes one safeguard. */
export const bugs = ['no confirmation', 'sets need no pass', 'a lost set is repeated', 'tickets never change'] as const
type Bug = (typeof bugs)[number]
type Leader = (batch: CacheBatch) => Promise<CacheResponse>

interface Span {
  /** The `begin` and `end` of a call on this key are logical times, from one counter for all processes. */
  readonly key: string
  readonly begin: number
  end: number
}
interface Write extends Span {
  isResolved: boolean
}

const [stepMs, runMs] = [10, 20_000]
const notLeader = new SkeinError('ERR_SKEIN_NOT_LEADER', 'deposed', { leader: undefined })
const linkLost = new SkeinError('ERR_SKEIN_LINK_LOST', 'link lost', { node: 'leader' })

export class Simulation {
  readonly stale: string[] = []
  readonly counts = { hits: 0, sharedLoads: 0, setsAsDeletes: 0, rejections: 0, elections: 0 }
  readonly #clock = new ManualClock()
  readonly #random: Random
  readonly #bug: Bug | undefined
  /** A set's value is its position here. */
  readonly #writes: Write[] = []
  /** The app's database, and the newest version of each row whose cache entry has been deleted. */
  readonly #rows = new Map<string, { version: number; invalidated: number }>()
  #leader: Leader
  #logicalTime = 0

  constructor(seed: number, bug?: Bug) {
    this.#random = seededRandom(seed)
    this.#bug = bug
    this.#leader = this.#elect()
  }

  async run(): Promise<this> {
    let running = 0
    for (let count = 0; count < 4; count++) {
      const cache = this.#startProcess()
      for (const action of [this.#useKey, this.#useRow, this.#useRow]) {
        running++
        void this.#repeat(() => action.call(this, cache), 80).then(() => running--)
      }
    }
    while (running > 0) {
      this.#clock.advance(stepMs)
      await setImmediate()
    }
    return this
  }

  async #repeat(action: () => Promise<void>, pauseMsMax: number): Promise<void> {
    while (this.#clock.now() < runMs) {
      await pause(this.#clock, this.#random() * pauseMsMax)
      await action().catch((error) => (error instanceof SkeinError ? this.counts.rejections++ : Promise.reject(error)))
    }
  }

  /** The previous leader is not informed, and still answers the processes on its side of the partition. */
  #elect(): Leader {
    const [clock, term] = [this.#clock, new AbortController().signal]
    const linearizable = async (): Promise<void> => {
      await pause(clock, stepMs)
      const isConfirmed = this.#leader === leader || this.#bug === 'no confirmation'
      await pause(clock, this.#random() * 2 * stepMs)
      if (!isConfirmed) throw notLeader
    }
    const store = { view: () => ({ cluster: { level: releaseLevel } }) }
    const deps = { clock, random: this.#random, store, leading: () => true, term: () => term, linearizable }
    const { 'cache.batch': handler } = cacheHandlers(deps as unknown as CacheDeps)
    const handle: Leader = (batch) => handler(readParams('cache.batch', batch), { namespace: 'default' } as never)
    const leader = this.#withBug(handle)
    this.counts.elections++
    return leader
  }

  #withBug(handle: Leader): Leader {
    if (this.#bug === 'sets need no pass' || this.#bug === 'a lost set is repeated')
      return async (batch) => {
        const { pass: id = '' } = await handle({ ops: [] })
        return await handle({ ...batch, pass: { id, ageMsMax: runMs } })
      }
    if (this.#bug !== 'tickets never change') return handle
    return async (batch) => {
      const response = await handle(batch)
      const results = response.results.map((each, at) => (typeof each === 'string' ? JSON.stringify(batch.ops[at]) : each))
      return { ...response, results }
    }
  }

  #startProcess(): Cache<number> {
    const [clock, random] = [this.#clock, this.#random]
    // While `stuckWith` is set, this process keeps calling that deposed leader.
    let [stuckWith, isCut]: [Leader | undefined, boolean] = [undefined, false]
    void this.#repeat(async () => {
      const fault = random()
      if (fault < 0.4) {
        stuckWith = this.#leader
        this.#leader = this.#elect()
      } else isCut = fault < 0.7
      await pause(clock, random() * 2_000)
      ;[stuckWith, isCut] = [undefined, false]
    }, 8_000)
    const delay = () => pause(clock, random() < 0.04 ? random() * 1_500 : random() * stepMs)
    const send = (batch: CacheBatch): Promise<CacheResponse> => {
      const response = Promise.withResolvers<CacheResponse>()
      clock.after(300, () => response.reject(linkLost))
      const travel = async (): Promise<void> => {
        await (this.#bug === 'a lost set is repeated' ? undefined : delay())
        const handled = (stuckWith ?? this.#leader)(batch)
        await Promise.allSettled([handled])
        await delay()
        if (!isCut) await handled.then(response.resolve, response.reject)
      }
      // A disconnected process still delivers some requests, but receives no response.
      if (!isCut || random() < 0.3) void travel()
      return this.#bug === 'a lost set is repeated' ? response.promise.catch(() => send(batch)) : response.promise
    }
    const caller = { call: (_method: string, batch: CacheBatch) => send(batch) } as unknown as ControlCaller
    return cacheOver({ caller, clock }, 'sim', {})
  }

  async #useKey(cache: Cache<number>): Promise<void> {
    const [key, choice, begin] = [`key${Math.floor(this.#random() * 2)}`, this.#random(), ++this.#logicalTime]
    if (choice < 0.6) return this.#check(await cache.get(key), begin)
    const write: Write = { key, begin, end: Number.POSITIVE_INFINITY, isResolved: false }
    const [value, o] = [this.#writes.push(write) - 1, { deadlineMs: choice < 0.7 ? 200 : 3_000 }]
    try {
      if (choice >= 0.9) await (choice < 0.97 ? cache.delete(key, o) : cache.clear(key, o))
      else if (!(await cache.set(key, value, o))) this.counts.setsAsDeletes++
      write.isResolved = true
    } finally {
      write.end = Math.min(write.end, ++this.#logicalTime)
    }
  }

  /**
   * A value is stale once a later write has resolved. A write is later if it began after the value's `set` had ended, or after
   * the value was first read.
   */
  #check(value: number | undefined, readBegin: number): void {
    if (value === undefined) return
    const source = this.#writes[value] as Write & { seen?: number }
    source.seen ??= ++this.#logicalTime
    const since = Math.min(source.end, source.seen)
    this.counts.hits++
    if (
      this.#writes.some(({ key, begin, end, isResolved }) => key === source.key && isResolved && begin > since && end < readBegin)
    )
      this.stale.push(`${source.key} was ${value} at ${this.#clock.now()} ms`)
  }

  /** The cache-aside pattern: either updates a database row and deletes its entry, or reads the row through `getOrSet`. */
  async #useRow(cache: Cache<number>): Promise<void> {
    const key = `row${Math.floor(this.#random() * 2)}`
    const row = this.#rows.get(key) ?? { version: 0, invalidated: 0 }
    this.#rows.set(key, row)
    if (this.#random() < 0.15) {
      const version = ++row.version
      await cache.delete(key, { deadlineMs: 3_000 })
      row.invalidated = Math.max(row.invalidated, version)
      return
    }
    const [{ invalidated }, beganMs] = [row, this.#clock.now()]
    let hasLoaded = false
    const version = await cache.getOrSet(key, async () => {
      const loaded = row.version
      hasLoaded = true
      await pause(this.#clock, this.#random() * 600)
      return loaded
    })
    // A hit takes less time.
    if (!hasLoaded && this.#clock.now() - beganMs > 400) this.counts.sharedLoads++
    if (version < invalidated) this.stale.push(`${key} was ${version} at ${this.#clock.now()} ms`)
  }
}
