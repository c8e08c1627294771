/**
 * Sends the proxy's request and connection counts, by service and task id, to the peer process once a second. A proxy without
 * traffic sends nothing.
 */

import { parseTaskId } from '../../../model/tasks/task.js'
import type { TrafficSample } from '../../../model/tasks/usage.js'
import type { OpenTraffic } from '../../discovery/index.js'
import type { ProxyContext } from './context.js'
import { ignoreError } from './splice.js'

type Send = (byId: ReadonlyMap<string, TrafficSample>) => Promise<void>

export class TrafficReports {
  readonly #context: Pick<ProxyContext, 'dialer' | 'passages'>
  readonly #send: Send
  #wasQuiet = true

  constructor(context: Pick<ProxyContext, 'dialer' | 'passages'>, send: Send) {
    this.#context = context
    this.#send = send
  }

  /** Adds the requests that the embedding app has sent over keep-alive connections, which the proxy cannot count itself. */
  countRequests(byTask: ReadonlyMap<string, number>): void {
    for (const [task, requests] of byTask)
      for (const id of [task, parseTaskId(task)?.service ?? task]) {
        this.#context.dialer.traffic.arrived(id, requests)
        this.#context.dialer.traffic.served(id, requests)
      }
  }

  /** Call once a second. */
  tick(): void {
    const report = this.#context.dialer.traffic.report(performance.now(), this.#open())
    // A peer that is away needs no past reports. It gets the next one when it returns.
    if (report.size > 0 || !this.#wasQuiet) this.#send(report).catch(ignoreError)
    this.#wasQuiet = report.size === 0
  }

  /**
   * The requests and connections that are open now. Those that another node's proxy has forwarded (`isTunnelled`) are counted
   * there.
   */
  *#open(): Generator<OpenTraffic> {
    for (const { service, carries, isTunnelled } of this.#context.passages.all())
      if (service !== undefined && !isTunnelled)
        yield { service: service.id, kind: carries === 'http' ? 'inFlight' : 'connections' }
  }
}
