import { randomBytes } from 'node:crypto'
import type { Clock } from '../../base/clock.js'
import { abortedError, SkeinError } from '../../base/errors.js'
import { formatHostPort } from '../../base/host-port.js'
import { queueMicrotask } from '../../base/timers.js'
import { bindingBytes, type Credentials } from '../../protocol/security/index.js'
import { parseAddress, parseListen } from './addresses.js'
import {
  type Connection,
  type ConnectionEnd,
  type ConnectionUser,
  connectionRefused,
  foreignClusterError,
  type Listener,
  type Transport,
} from './transport.js'

type Delivery = { readonly type: 'message'; readonly bytes: Uint8Array } | { readonly type: 'end'; readonly end: ConnectionEnd }

interface PendingDial {
  readonly from: string
  readonly to: string
  readonly connect: () => void
}

/**
 * The connection details that a real TLS handshake would provide: the other end's certificate, our own (`shown`), a secret that
 * only the two ends share (`binding`), and the requested server name.
 */
type TlsInfo = Pick<Connection, 'certificate' | 'shown' | 'binding' | 'serverName'>

/**
 * An in-memory implementation of `Transport`, with injectable partitions, delays and crashes. Hosts are named by the host part of
 * their addresses. A cut behaves like TCP over a dead path: data waits without an error and arrives after healing.
 */
export class MemoryNetwork {
  readonly clock: Clock
  readonly #cuts = new Set<string>()
  readonly #delaysMs = new Map<string, number>()
  readonly #listeners = new Map<string, MemoryListener>()
  readonly #connections = new Set<MemoryConnection>()
  readonly #dials = new Set<PendingDial>()
  #nextPort = 1024

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** The network as this host sees it. */
  host(name: string): Transport {
    return {
      dial: async (address, credentials, signal) => this.#dial(name, address, credentials, signal),
      listen: async (address, credentials, accept) => this.#listen(address, credentials, accept),
    }
  }

  /** Nothing passes between the two until `heal`. */
  cut(a: string, b: string): void {
    this.#cuts.add(pairOf(a, b))
  }

  heal(a: string, b: string): void {
    this.#cuts.delete(pairOf(a, b))
    for (const dial of [...this.#dials]) if (!this.isCut(dial.from, dial.to)) dial.connect()
    for (const connection of this.#connections) connection.flush()
  }

  /** Sets the one-way latency between two hosts. */
  delay(a: string, b: string, delayMs: number): void {
    this.#delaysMs.set(pairOf(a, b), delayMs)
  }

  /** The host's process dies: its connections are reset and nobody listens there any more. */
  crash(name: string): void {
    for (const [address, listener] of this.#listeners) {
      if (parseAddress(address).host === name) {
        this.#listeners.delete(address)
        void listener.close()
      }
    }
    for (const connection of [...this.#connections]) if (connection.host === name) connection.destroy()
  }

  isListening(address: string): boolean {
    return this.#listeners.has(address)
  }

  isCut(a: string, b: string): boolean {
    return this.#cuts.has(pairOf(a, b))
  }

  delayMs(a: string, b: string): number {
    return this.#delaysMs.get(pairOf(a, b)) ?? 0
  }

  forget(connection: MemoryConnection): void {
    this.#connections.delete(connection)
  }

  #listen(address: string, credentials: Credentials, accept: (connection: Connection) => void): Listener {
    const { host, port } = parseListen(address)
    const actual = formatHostPort({ host, port: port === 0 ? this.#nextPort++ : port })
    if (this.#listeners.has(actual)) {
      throw new SkeinError('ERR_SKEIN_PORT_IN_USE', `listen: ${actual} is taken`, { address: actual, reason: 'address-taken' })
    }
    const listener = new MemoryListener(actual, credentials, accept, () => this.#listeners.delete(actual))
    this.#listeners.set(actual, listener)
    return listener
  }

  #dial(from: string, address: string, credentials: Credentials, signal: AbortSignal): Promise<Connection> {
    const { host: to } = parseAddress(address)
    return new Promise((resolve, reject) => {
      const abort = (): void => {
        this.#dials.delete(pending)
        reject(abortedError('dial', `dial ${address}: aborted`, signal.reason))
      }
      const pending: PendingDial = {
        from,
        to,
        connect: () => {
          this.#dials.delete(pending)
          signal.removeEventListener('abort', abort)
          const listener = this.#listeners.get(address)
          // As with TLS, the listener accepts only a server name of its own cluster. A manager that is starting or stopping
          // (`lacksRecords`) cannot recognise all of those, so it just closes the connection.
          if (listener === undefined) reject(connectionRefused(address))
          else if (listener.credentials.knows(credentials.serverName))
            resolve(this.#connect(from, to, address, credentials, listener))
          else if (listener.credentials.lacksRecords())
            reject(new SkeinError('ERR_SKEIN_UNREACHABLE', `${address} closed the connection`, { address }))
          else reject(foreignClusterError(address, credentials))
        },
      }
      if (signal.aborted) return abort()
      signal.addEventListener('abort', abort, { once: true })
      this.#dials.add(pending)
      this.clock.after(this.delayMs(from, to), () => {
        if (this.#dials.has(pending) && !this.isCut(from, to)) pending.connect()
      })
    })
  }

  #connect(from: string, to: string, address: string, credentials: Credentials, listener: MemoryListener): Connection {
    const { serverName } = credentials
    const binding = randomBytes(bindingBytes)
    const [here, there] = [credentials.certificate?.der, listener.credentials.certificate?.der]
    const dialled = new MemoryConnection(this, from, address, { certificate: there, shown: here, binding })
    const accepted = new MemoryConnection(this, to, `${from}:0`, { certificate: here, shown: there, binding, serverName })
    dialled.join(accepted)
    accepted.join(dialled)
    this.#connections.add(dialled).add(accepted)
    listener.take(accepted)
    return dialled
  }
}

class MemoryListener implements Listener {
  readonly address: string
  readonly credentials: Credentials
  readonly turnedAway = 0
  readonly #accept: (connection: Connection) => void
  readonly #unlist: () => void
  readonly #taken = new Set<Promise<void>>()

  constructor(address: string, credentials: Credentials, accept: (connection: Connection) => void, unlist: () => void) {
    this.address = address
    this.credentials = credentials
    this.#accept = accept
    this.#unlist = unlist
  }

  take(connection: MemoryConnection): void {
    this.#taken.add(connection.ended)
    void connection.ended.then(() => this.#taken.delete(connection.ended))
    this.#accept(connection)
  }

  async close(): Promise<void> {
    this.#unlist()
    await Promise.all(this.#taken)
  }
}

class MemoryConnection implements Connection {
  readonly host: string
  readonly remote: string
  readonly certificate: Uint8Array | undefined
  readonly shown: Uint8Array | undefined
  readonly binding: Uint8Array
  readonly serverName: string | undefined
  readonly ended: Promise<void>
  readonly #network: MemoryNetwork
  #other!: MemoryConnection
  #user: ConnectionUser | undefined
  #finish!: () => void
  /** Messages and close events in flight to the other end. */
  readonly #outgoing: Delivery[] = []
  /** Deliveries that arrived before `open`. */
  readonly #early: Delivery[] = []
  #isFlushScheduled = false
  #ended: ConnectionEnd | undefined
  bufferedBytes = 0

  constructor(network: MemoryNetwork, host: string, remote: string, { certificate, shown, binding, serverName }: TlsInfo) {
    this.certificate = certificate
    this.shown = shown
    this.binding = binding
    this.serverName = serverName
    this.#network = network
    this.host = host
    this.remote = remote
    this.ended = new Promise((resolve) => {
      this.#finish = resolve
    })
  }

  join(other: MemoryConnection): void {
    this.#other = other
  }

  open(user: ConnectionUser): void {
    this.#user = user
    const ended = this.#ended
    queueMicrotask(() => {
      if (ended !== undefined) user.closed(ended)
      for (let parcel = this.#early.shift(); parcel !== undefined; parcel = this.#early.shift()) this.#deliver(parcel)
    })
  }

  send(message: Uint8Array): void {
    if (this.#ended !== undefined) return
    // A copy: the sender may use its array again, and a receiver must never see that.
    this.#post({ type: 'message', bytes: message.slice() })
  }

  close(reason: string): void {
    this.#leave({ evidence: 'closed', reason: reason.slice(0, 100) }, { evidence: 'closed', reason })
  }

  destroy(): void {
    this.#outgoing.length = 0
    this.bufferedBytes = 0
    this.#leave({ evidence: 'reset', reason: '' }, { evidence: 'reset', reason: '' })
  }

  /** Delivers the outgoing queue. Only one batch is in flight at a time, which keeps the order when the delay changes. */
  flush(): void {
    const { clock } = this.#network
    if (this.#isFlushScheduled || this.#outgoing.length === 0 || this.#network.isCut(this.host, this.#other.host)) return
    this.#isFlushScheduled = true
    clock.after(this.#network.delayMs(this.host, this.#other.host), () => {
      this.#isFlushScheduled = false
      if (this.#network.isCut(this.host, this.#other.host)) return
      for (const parcel of this.#outgoing.splice(0)) {
        if (parcel.type === 'message') this.bufferedBytes -= parcel.bytes.length
        this.#other.arrive(parcel)
      }
      if (this.#ended === undefined) this.#user?.drained()
      else this.#network.forget(this)
    })
  }

  arrive(parcel: Delivery): void {
    if (this.#user === undefined || this.#early.length > 0) this.#early.push(parcel)
    else this.#deliver(parcel)
  }

  #post(parcel: Delivery): void {
    if (parcel.type === 'message') this.bufferedBytes += parcel.bytes.length
    this.#outgoing.push(parcel)
    this.flush()
  }

  #leave(forOther: ConnectionEnd, forUs: ConnectionEnd): void {
    if (this.#ended !== undefined) return
    this.#post({ type: 'end', end: forOther })
    queueMicrotask(() => this.#end(forUs))
  }

  #deliver(parcel: Delivery): void {
    if (this.#ended !== undefined) return
    if (parcel.type === 'message') this.#user?.message(parcel.bytes)
    else this.#end(parcel.end)
  }

  #end(end: ConnectionEnd): void {
    if (this.#ended !== undefined) return
    this.#ended = end
    this.#user?.closed(end)
    if (this.#outgoing.length === 0) this.#network.forget(this)
    this.#finish()
  }
}

function pairOf(a: string, b: string): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`
}
