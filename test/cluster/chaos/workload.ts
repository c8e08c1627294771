/**
 * The chaos test's clients. Each runs random key-value operations, and records their timing and outcome for the linearizability
 * check. `ok: null` records an unknown outcome.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { pick, type Random, randomBelow } from '../../../lib/base/random.js'
import type { Cluster } from '../../../lib/index.js'
import type { Operation, Value } from '../../../lib/lab/sim/linearizability/index.js'

/** What the chaos test provides to a client. */
export interface WorkloadDeps {
  readonly random: Random
  /** Microseconds of the one clock that all operations are timed by. */
  nowUs(): number
  /** The keys to use now. They change periodically, which bounds the length of each key's history. */
  keys(): readonly string[]
  record(operation: Operation): void
}

/** The timeout of one operation. After it, the outcome is unknown. */
const deadlineMs = 2_000
/** Maximum think time between a client's operations. */
const thinkTimeMaxMs = 25
/** These errors guarantee that the operation had no effect. After any other error the outcome is unknown. */
const noEffectCodes: ReadonlySet<string> = new Set([
  'ERR_SKEIN_NO_QUORUM',
  'ERR_SKEIN_NOT_LEADER',
  'ERR_SKEIN_BUSY',
  'ERR_SKEIN_UNREACHABLE',
])

/** A client's last view of a key. Every value is unique, so comparing versions is equivalent to comparing values. */
interface Seen {
  readonly value: Value
  readonly version: number | 'absent'
}

/** Runs puts, gets and compare-and-sets one at a time, and records the outcome that it observed for each. */
export class Client {
  readonly name: string
  readonly #cluster: Pick<Cluster, 'kv'>
  readonly #deps: WorkloadDeps
  readonly #seen = new Map<string, Seen>()
  #written = 0

  constructor(name: string, cluster: Pick<Cluster, 'kv'>, deps: WorkloadDeps) {
    this.name = name
    this.#cluster = cluster
    this.#deps = deps
  }

  /** Works until the signal aborts; the operation under way then is finished. */
  async work(signal: AbortSignal): Promise<void> {
    const { random } = this.#deps
    while (!signal.aborted) {
      const key = pick(random, this.#deps.keys()) as string
      const chance = random()
      if (chance < 0.4) await this.get(key)
      else if (chance < 0.7) await this.put(key)
      else await this.#cas(key)
      await sleep(randomBelow(random, thinkTimeMaxMs))
    }
  }

  /** Resolves to whether the read succeeded. */
  async get(key: string): Promise<boolean> {
    const head = { client: this.name, op: 'get', key, invokeUs: this.#deps.nowUs() } as const
    try {
      const found = await this.#cluster.kv.get(key, { deadlineMs })
      const value = found === undefined ? null : Buffer.from(found.value).toString()
      this.#seen.set(key, { value, version: found?.version ?? 'absent' })
      this.#record({ ...head, value, ok: true, returnUs: this.#deps.nowUs() })
      return true
    } catch (error) {
      this.#record({ ...head, value: null, ok: false, refused: codeOf(error), returnUs: this.#deps.nowUs() })
      return false
    }
  }

  /** Whether the write was acknowledged. */
  async put(key: string): Promise<boolean> {
    return await this.#write({ client: this.name, op: 'put', key, value: this.#nextValue(), invokeUs: this.#deps.nowUs() }, {})
  }

  async #cas(key: string): Promise<void> {
    // Usually read first, so that many attempts succeed. Otherwise use an older version.
    if (!this.#seen.has(key) || this.#deps.random() < 0.7) await this.get(key)
    const seen = this.#seen.get(key)
    if (seen === undefined) return
    const head = {
      client: this.name,
      op: 'cas',
      key,
      from: seen.value,
      value: this.#nextValue(),
      invokeUs: this.#deps.nowUs(),
    } as const
    await this.#write(head, { ifVersion: seen.version })
  }

  async #write(
    head: Pick<Operation, 'client' | 'op' | 'key' | 'from' | 'value' | 'invokeUs'>,
    o: { readonly ifVersion?: number | 'absent' },
  ): Promise<boolean> {
    try {
      const version = await this.#cluster.kv.put(head.key, String(head.value), { ...o, deadlineMs })
      this.#seen.set(head.key, { value: head.value, version })
      this.#record({ ...head, ok: true, returnUs: this.#deps.nowUs() })
      return true
    } catch (error) {
      const code = codeOf(error)
      const returnUs = this.#deps.nowUs()
      if (code === 'ERR_SKEIN_VERSION_CONFLICT' && head.op === 'cas') this.#record({ ...head, ok: false, returnUs })
      else if (noEffectCodes.has(code)) this.#record({ ...head, ok: false, refused: code, returnUs })
      else this.#record({ ...head, ok: null, returnUs: null })
      return false
    }
  }

  #nextValue(): string {
    return `${this.name}-${++this.#written}`
  }

  #record(operation: Operation): void {
    this.#deps.record(operation)
  }
}

function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : String(error)
}
