/**
 * A follower forwards workers' heartbeats to the leader in batches, because the leader's cost is per message, not per heartbeat.
 * Each heartbeat carries its age, so batching does not affect failure detection.
 */
import * as v from 'valibot'
import { SkeinBug } from '../../base/assert.js'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { errorFromWire, errorToWire, type LinkPool } from '../../overlay/transport/index.js'
import type { ObservationReport, SessionApi } from '../../protocol/contract/peers/session.js'
import { readParameters } from '../rpc/read-parameters.js'
import { observationSchema } from './observation-schema.js'

export interface BeatRelayDeps {
  readonly clock: Clock
  pool(): Pick<LinkPool, 'call' | 'ended'>
}

type RelayedResponse = Awaited<ReturnType<SessionApi['beat']>>

interface Beat {
  readonly node: string
  readonly session: string
  readonly heardMs: number
  /** The worker's report of how reliably it has been able to observe its tasks. */
  readonly observation: ObservationReport | undefined
  readonly response: PromiseWithResolvers<RelayedResponse>
}

interface HeartbeatBatch {
  readonly beats: Beat[]
  readonly cancel: () => void
}

const batchDelayMs = 100
/** Maximum heartbeats in one batch. A full batch is sent at once. */
const beatsMax = 1_000
/** Matches the worker's own timeout. */
const relayMs = 5_000

const short = v.pipe(v.string(), v.maxLength(255))
const age = v.pipe(v.number(), v.minValue(0), v.maxValue(60_000))
const beatsSchema = v.object({
  beats: v.pipe(
    v.array(v.object({ node: short, session: short, agoMs: age, observation: observationSchema })),
    v.maxLength(beatsMax),
  ),
})
const rejectionSchema = v.object({ code: v.string(), message: v.string(), detail: v.unknown() })
const responsesSchema = v.array(
  v.union([
    v.object({
      heartbeatMs: v.number(),
      ledAgoMs: v.optional(v.pipe(v.number(), v.minValue(0))),
      observe: v.exactOptional(v.picklist(['fresh', 'recent'])),
    }),
    v.object({ refusal: rejectionSchema }),
  ]),
)

export class HeartbeatRelay {
  readonly #deps: BeatRelayDeps
  /** By leader. */
  readonly #batches = new Map<string, HeartbeatBatch>()
  #isWatchingPool = false

  constructor(deps: BeatRelayDeps) {
    this.#deps = deps
  }

  /** Resolves with what the leader answers. @throws as `SessionApi.beat` and `LinkPool.call` */
  async beat(leader: string, node: string, session: string, observation?: ObservationReport): Promise<RelayedResponse> {
    const gathered = this.#batches.get(leader) ?? this.#startBatch(leader)
    const response = Promise.withResolvers<RelayedResponse>()
    gathered.beats.push({ node, session, heardMs: this.#deps.clock.now(), observation, response })
    // Each gap lists tasks that the worker could not observe. Send it at once, because many such lists could exceed the message
    // size limit.
    if (gathered.beats.length >= beatsMax || observation?.gaps.length) this.#flush(leader)
    return await response.promise
  }

  #startBatch(leader: string): HeartbeatBatch {
    if (!this.#isWatchingPool) void this.#deps.pool().ended.then(() => this.#flushAll())
    this.#isWatchingPool = true
    const gathered = { beats: [], cancel: this.#deps.clock.after(batchDelayMs, () => this.#flush(leader)) }
    this.#batches.set(leader, gathered)
    return gathered
  }

  /** Flushes all batches when the pool stops, so that callers get an error and no timer remains. */
  #flushAll(): void {
    for (const leader of [...this.#batches.keys()]) this.#flush(leader)
  }

  #flush(leader: string): void {
    const gathered = this.#batches.get(leader)
    if (gathered === undefined) return
    this.#batches.delete(leader)
    gathered.cancel()
    void this.#sendRequest(leader, gathered.beats)
  }

  /** Never rejects. */
  async #sendRequest(leader: string, beats: readonly Beat[]): Promise<void> {
    const nowMs = this.#deps.clock.now()
    const relayed = beats.map(({ node, session, heardMs, observation }) => ({
      node,
      session,
      agoMs: nowMs - heardMs,
      ...(observation && { observation }),
    }))
    try {
      const options = { deadlineMs: relayMs, channel: 'session' } as const
      const responses = readParameters(
        responsesSchema,
        await this.#deps.pool().call(leader, 'relay.beats', { beats: relayed }, options),
      )
      for (const [at, { response }] of beats.entries()) {
        const reply = responses[at]
        if (reply === undefined) response.reject(missingResponseError())
        else if ('refusal' in reply) {
          const { code, message, detail } = reply.refusal
          response.reject(errorFromWire(code, message, detail, 'relay.beats'))
        } else {
          const { ledAgoMs, ...rest } = reply
          response.resolve({ ...rest, ...(ledAgoMs !== undefined && { ledAgoMs }) })
        }
      }
    } catch (error) {
      for (const { response } of beats) response.reject(error)
    }
  }
}

/** The leader's handler for a batch. Returns one response for each heartbeat, in order. */
export async function handleBeats(api: Pick<SessionApi, 'beat'>, value: unknown): Promise<readonly unknown[]> {
  const { beats } = readParameters(beatsSchema, value)
  return await Promise.all(
    beats.map(async ({ node, session, agoMs, observation }) => {
      try {
        return await api.beat(node, session, agoMs, observation)
      } catch (error) {
        if (error instanceof SkeinBug) throw error
        return { refusal: errorToWire(error, 'relay.beats') }
      }
    }),
  )
}

function missingResponseError(): SkeinError {
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', 'the leader did not answer every heartbeat', { path: 'answers' })
}
