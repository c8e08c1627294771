/**
 * The clients that load the example shop during the drill (the fault-injection test). Each repeats one kind of request (its
 * errand) through one host (its door), over a keep-alive connection, and never retries a request.
 */
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { text as readText } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { WebSocket } from 'ws'
import type { HostName } from '../steps.js'
import { BrokenPromise } from '../transcript.js'
import type { Errand } from './anomalies.js'
import type { Ledger } from './ledger.js'
import type { Failure } from './requests.js'

export const shopHost = 'shop.test'

/** Longer than the 5 s for which a proxy waits for a task, so that the proxy's own response is seen. */
const timeoutMs = 6_000
/** Twelve clients at this pace leave two cores enough time for three hosts. */
const pauseMs = 250

const socketLifetimeMs = 3_000

export interface Door {
  readonly name: HostName
  readonly address: string
}

/** Receives a client's results. The ledgers record the writes that the shop has acknowledged. */
export interface ClientObserver {
  readonly ledgers: Readonly<Record<'order' | 'cart', Ledger>>
  /** Whether a WebSocket stays open for ever, or is replaced after a few seconds. */
  holdsSockets(): boolean
  /** The other end has closed a WebSocket. */
  lostSocket(door: Door): void
  failed(failure: Failure): void
  recovered(last: Failure): void
}

export class Client {
  readonly door: Door
  readonly errand: Errand
  /** Undefined once a later request has succeeded. */
  failure: Failure | undefined
  /** The start of the first success after the last failure. */
  wellSinceMs = Infinity
  /** When its last successful request ended. */
  servedAtMs = -Infinity
  successes = 0
  readonly #observer: ClientObserver
  readonly #agent = new Agent({ keepAlive: true })
  #socket: WebSocket | undefined
  #socketSinceMs = 0

  constructor(door: Door, errand: Errand, observer: ClientObserver) {
    this.door = door
    this.errand = errand
    this.#observer = observer
  }

  /** Sends requests until the signal aborts. Rejects with `BrokenPromise` if one of the drill's guarantees is violated. */
  async run(signal: AbortSignal): Promise<void> {
    for (; !signal.aborted; await sleep(pauseMs)) {
      const startMs = performance.now()
      try {
        await this.#doErrand()
      } catch (error) {
        if (error instanceof BrokenPromise) throw error
        this.#fail(startMs, error as Error)
        continue
      }
      if (this.failure !== undefined) this.#observer.recovered(this.failure)
      this.failure = undefined
      this.wellSinceMs = Math.min(this.wellSinceMs, startMs)
      this.servedAtMs = performance.now()
      this.successes++
    }
    this.#agent.destroy()
    this.#socket?.terminate()
  }

  #fail(startMs: number, { name, message }: Error): void {
    const text = name === 'AbortError' ? 'no answer' : message
    const gapStartMs = this.failure?.gapStartMs ?? startMs
    this.failure = { door: this.door.name, errand: this.errand, startMs, endMs: performance.now(), gapStartMs, text }
    this.wellSinceMs = Infinity
    this.#observer.failed(this.failure)
  }

  async #doErrand(): Promise<void> {
    const { errand } = this
    if (errand === 'socket') return await this.#ping()
    if (errand === 'page') return expect(200, await sendHttp(this.door, 'GET', '/api/version', this.#agent))
    const ledger = this.#observer.ledgers[errand]
    const id = ledger.nextId()
    expect(201, await sendHttp(this.door, 'PUT', `/api/${errand}s/${id}`, this.#agent))
    ledger.acknowledge(id)
    // Read an earlier write back. `owes` is true if the shop must still have it.
    const old = ledger.sample()
    if (old === undefined) return
    const response = await sendHttp(this.door, 'GET', `/api/${errand}s/${old}`, this.#agent)
    // The proxy also responds with 404, for a host without a route, but not in JSON.
    if (response.status !== 404 || !response.body.startsWith('{')) expect(200, response)
    else if (ledger.owes(old))
      throw new BrokenPromise('data', `the ${errand} ${old} was acknowledged, and the shop no longer has it`)
  }

  /** A closed WebSocket is no failure if a new one opens at once, as every deploy closes them. */
  async #ping(): Promise<void> {
    const signal = AbortSignal.timeout(timeoutMs)
    if (!this.#observer.holdsSockets() && performance.now() - this.#socketSinceMs > socketLifetimeMs) this.#socket?.close()
    else if (this.#socket?.readyState === WebSocket.CLOSED && this.failure === undefined) this.#observer.lostSocket(this.door)
    try {
      if (this.#socket?.readyState !== WebSocket.OPEN) {
        this.#socket = new WebSocket(`ws://${this.door.address}/api/live`, { headers: { host: shopHost } })
        this.#socketSinceMs = performance.now()
        this.#socket.on('error', () => undefined)
        await once(this.#socket, 'open', { signal })
      }
      const socket = this.#socket
      await new Promise<void>((resolve, reject) => {
        const end = (): void => {
          socket.off('pong', end).off('close', end)
          resolve()
        }
        socket.on('pong', end).on('close', end).ping()
        signal.addEventListener('abort', () => reject(new Error('no answer')))
      })
    } catch (error) {
      this.#socket?.terminate()
      throw error
    }
  }
}

export interface ClientResponse {
  readonly status: number
  readonly body: string
}

export async function sendHttp(
  { address }: Door,
  method: 'GET' | 'PUT',
  path: string,
  agent: Agent | false = false,
  host = shopHost,
): Promise<ClientResponse> {
  const headers = { host, 'content-type': 'application/json' }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ host: address, method, path, headers, agent, signal: AbortSignal.timeout(timeoutMs) }, resolve)
      .on('error', reject)
      .end(method === 'PUT' ? '{"item":"wool"}' : undefined)
  })
  return { status: response.statusCode ?? 0, body: await readText(response) }
}

function expect(status: number, response: ClientResponse): void {
  const text = response.body.replace(/<[^>]*>|\s+/g, ' ').replace(/ +/g, ' ')
  if (response.status !== status) throw new Error(`${response.status} ${text.trim().slice(0, 120)}`)
}
