/** A client that sends requests to the demo's published port all the time, and never retries. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { messageOf } from '../../../base/errors.js'
import type { Port } from '../../../model/traffic/port.js'
import type { DemoFleet } from './fleet.js'
import { fetchText, pollUntil } from './observe.js'

export interface RequestCounts {
  sent: number
  failed: number
}

const host = '127.0.0.1'
const periodMs = 25
/** The tasks and the proxy of a killed peer end a moment after it, and may accept a request until then. */
const dyingMs = 1_000

export class DemoTraffic {
  readonly total: RequestCounts = { sent: 0, failed: 0 }
  readonly port: Port
  readonly url: string
  readonly #fleet: DemoFleet
  readonly #pending = new Set<Promise<void>>()
  #counted: RequestCounts = { sent: 0, failed: 0 }
  /** The first failure that no kill explains. */
  #fault: string | undefined
  #timer: NodeJS.Timeout | undefined
  #isStopped = false

  private constructor(fleet: DemoFleet, published: number) {
    this.#fleet = fleet
    this.port = { published, address: host }
    this.url = `http://${host}:${published}/`
  }

  static async open(fleet: DemoFleet): Promise<DemoTraffic> {
    return new DemoTraffic(fleet, await freePort())
  }

  /** Begins after the service has responded for the first time. */
  async start(): Promise<void> {
    await pollUntil(`${this.url} answers`, async () => this.#isStopped || (await fetchText(this.url)))
    if (this.#isStopped) return
    this.#timer = setInterval(() => {
      const request = this.#request().finally(() => this.#pending.delete(request))
      this.#pending.add(request)
    }, periodMs)
  }

  /** Waits for the requests under way, and returns the counts since the previous call. */
  async endChapter(): Promise<RequestCounts & { readonly fault: string | undefined }> {
    await Promise.all(this.#pending)
    const { sent, failed } = this.#counted
    this.#counted = { ...this.total }
    return { sent: this.total.sent - sent, failed: this.total.failed - failed, fault: this.#fault }
  }

  stop(): void {
    this.#isStopped = true
    clearInterval(this.#timer)
  }

  async #request(): Promise<void> {
    const beganMs = performance.now()
    try {
      JSON.parse(await fetchText(this.url))
    } catch (error) {
      this.total.failed++
      if (beganMs > this.#fleet.lastKillMs + dyingMs) this.#fault ??= `a request to ${this.url} failed: ${messageOf(error)}`
    }
    this.total.sent++
  }
}

export function describeCounts({ sent, failed }: RequestCounts): string {
  return `${failed} of ${sent} requests failed`
}

/**
 * Picks a random free port below the kernel's ephemeral range. Inside that range, a demo peer could take the port before it is
 * published.
 */
async function freePort(attemptsLeft = 100): Promise<number> {
  const server = createServer().listen(10_100 + Math.floor(Math.random() * 9_900), host)
  try {
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  } catch (error) {
    if (attemptsLeft === 0) throw error
    return await freePort(attemptsLeft - 1)
  } finally {
    server.close()
  }
}
