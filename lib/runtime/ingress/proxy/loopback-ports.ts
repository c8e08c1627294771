/**
 * The proxy's ports on 127.0.0.1, through which process tasks and an app that embeds the peer reach services. Each address in a
 * `SKEIN_SVC_` variable forwards to one service. The gateway is a single port for the app's HTTP clients, which name their
 * destination in a first line of JSON.
 */
import { randomUUID, timingSafeEqual } from 'node:crypto'
import type { AddressInfo, Server, Socket } from 'node:net'
import { messageOf } from '../../../base/errors.js'
import { portByName, portByNumber } from '../../discovery/index.js'
import { bindTcp } from '../bind.js'
import type { LocalAddress } from '../destination.js'
import { destinationAt } from '../destination.js'
import { type Gateway, type GatewayRequest, lineOf, readLine } from '../gateway-protocol.js'
import type { ProxiedConnection, ProxyContext, ProxyPart } from './context.js'
import type { DialedTask } from './dialer.js'
import { forwardTcp } from './forward-tcp.js'
import { isStreamHead } from './http/messages.js'
import { ignoreError, resetConnection, splice } from './splice.js'

const owner = 'loopback'
const loopback = { protocol: 'tcp', address: '127.0.0.1' } as const

export class LoopbackPorts implements ProxyPart {
  readonly #context: ProxyContext
  readonly #token = randomUUID()
  #gateway: Promise<Server> | undefined
  addresses: readonly LocalAddress[] = []

  /** @param left Reports a task that must get no more requests, once the app has used the gateway. */
  constructor(context: ProxyContext, left: (task: string) => void) {
    this.#context = context
    context.dialer.onLeave((task) => this.#gateway && context.catalog.task(task)?.state !== 'starting' && left(task))
    // When the leader pauses a service's traffic (a hold), the app must drop its keep-alive connections, which would bypass it.
    context.dialer.holds.onBegin((service) => {
      if (this.#gateway !== undefined) for (const { id } of context.catalog.tasksOf(service)) left(id)
    })
  }

  /** Resolves when the ports are open. */
  async setAddresses(addresses: readonly LocalAddress[]): Promise<void> {
    const { listeners } = this.#context
    this.addresses = addresses
    const wanted = addresses.map((each) => ({
      ...loopback,
      port: each.localPort,
      isShared: false,
      onConnection: (client: Socket) => this.#forward(client, each),
    }))
    listeners.want(owner, wanted)
    await Promise.all(wanted.map((claim) => listeners.status(owner, claim)))
  }

  async openGateway(): Promise<Gateway> {
    const { listeners, counters } = this.#context
    this.#gateway ??= bindTcp({ ...loopback, port: 0 }).then((server) =>
      server
        .on('error', () => counters.add('socket_errors'))
        .on('connection', (client) => listeners.admit(client) && void this.#serve(client)),
    )
    return { port: ((await this.#gateway).address() as AddressInfo).port, token: this.#token }
  }

  /** Each connection looks its service up anew, so there is nothing to update. */
  refresh(): void {}

  finish(): void {
    this.#gateway?.then((server) => server.close(), ignoreError)
  }

  retire(): void {
    this.finish()
  }

  #forward(client: Socket, { namespace, service: name, portName }: LocalAddress): void {
    const service = this.#context.catalog.named(name, namespace)
    const port =
      service && (typeof portName === 'number' ? portByNumber(service, 'tcp', portName) : portByName(service, portName))
    if (service === undefined || port === undefined) resetConnection(client)
    else forwardTcp(this.#context, client, { ...destinationAt(service, port), carries: 'session' })
  }

  async #serve(client: Socket): Promise<void> {
    const request = await this.#authenticate(client).catch(() => undefined)
    if (request === undefined) {
      this.#context.counters.add('refused')
      return resetConnection(client)
    }
    if (client.destroyed) return
    // Register the connection, so that a stopping node waits for it.
    const passage: ProxiedConnection = {
      socket: client,
      carries: 'http',
      service: this.#context.catalog.service(request.to.service),
    }
    this.#context.passages.add(client, passage)
    try {
      const { task, stream } = await this.#connect({ ...request, to: { ...request.to, carries: 'http' } }, client)
      client.write(lineOf({ task }))
      splice(client, stream)
      // Look for the head of an upgrade or an event stream, which a drain may close early. The app parses the responses itself. A
      // head that arrives in pieces is missed, and counts as an open request.
      stream.on('data', (chunk: Buffer) => {
        if (passage.stream === undefined && isStreamHead(chunk)) passage.stream = { task, close: () => client.destroy() }
      })
    } catch (error) {
      client.end(lineOf({ why: messageOf(error) })).resume()
    }
  }

  async #authenticate(client: Socket): Promise<GatewayRequest | undefined> {
    const request = (await readLine(client)) as GatewayRequest
    return timingSafeEqual(Buffer.from(String(request.token)), Buffer.from(this.#token)) ? request : undefined
  }

  /**
   * Tries the task that the app has picked, if it takes traffic and has not just failed. Otherwise `dial` picks a task, and also
   * waits while the service's traffic is paused or it is scaled to zero.
   */
  async #connect({ to, preferred = '' }: GatewayRequest, client: Socket): Promise<DialedTask> {
    const { catalog, balancer, dialer, counters, sleepers } = this.#context
    if (dialer.holds.has(to.service) || sleepers.isHeld(to.service)) return await dialer.dial(to, client)
    const task = balancer.isOffered(preferred) && !balancer.isAvoided(preferred, performance.now()) && catalog.task(preferred)
    const stream = task && (await dialer.open(task, to).catch(() => counters.add('retries')))
    if (stream) for (const id of [to.service, preferred]) dialer.traffic.arrived(id)
    return stream ? { task: preferred, stream } : await dialer.dial(to, client)
  }
}
