import type { Clock } from '../../base/clock.js'
import { type Credentials, readCertificate } from '../../protocol/security/index.js'
import {
  type Connection,
  type ConnectionEnd,
  type ConnectionUser,
  connectionRefused,
  type Listener,
  type Transport,
} from './transport.js'

/**
 * A fault between this process and another.
 * - `silent` blocks both directions, `deaf` blocks incoming traffic and `mute` blocks outgoing traffic.
 * - `refused` resets open connections and refuses new connections.
 */
export type LinkFault = 'silent' | 'deaf' | 'mute' | 'refused'

/** The wildcard name, which matches every peer without a fault of its own. */
export const anyPeer = '*'

/** Makes a test connection and reports the result. */
type Attempt<Saw> = (address: string, timeoutMs: number) => Promise<Saw>

/** The shape of `DatagramSocket`, which this folder may not import. */
interface Datagrams {
  readonly address: string
  send(address: string, bytes: Uint8Array): boolean
  open(read: (from: string, bytes: Uint8Array) => boolean): void
  readonly localFaults: number
  close(): Promise<void>
}

/** A connection is reset when a fault holds back more than this. */
const bufferedBytesMax = 16 * 1024 * 1024

/**
 * Network fault injection without root, for tests and the demo. Peers are named by node id or address. Blocked connections behave
 * like TCP over a dead path: data waits without an error and arrives after healing.
 */
export class LinkFaults {
  readonly #faults = new Map<string, LinkFault>()
  readonly #connections = new Set<FaultyConnection>()

  set(name: string, fault: LinkFault): void {
    this.#faults.set(name, fault)
    for (const connection of [...this.#connections]) connection.faultsChanged()
  }

  heal(name: string): void {
    this.#faults.delete(name)
    for (const connection of [...this.#connections]) connection.faultsChanged()
  }

  /** The fault of the first name that has one, or else the wildcard fault. */
  of(...names: readonly (string | undefined)[]): LinkFault | undefined {
    const own = names.find((name) => name !== undefined && this.#faults.has(name))
    return this.#faults.get(own ?? anyPeer)
  }

  /** Wraps a transport with these faults. */
  over(transport: Transport): Transport {
    return {
      dial: async (address, credentials, signal) => {
        if (this.of(address) === 'refused') throw connectionRefused(address)
        return this.#wrap(await transport.dial(address, credentials, signal))
      },
      listen: (address, credentials, accept) => this.#listen(transport, address, credentials, accept),
    }
  }

  /** Wraps test connections with these faults. A blocked attempt takes its full timeout. */
  trying<Saw>(attempt: Attempt<Saw>, clock: Pick<Clock, 'after'>): Attempt<Saw | 'refused' | 'silent'> {
    return async (address, timeoutMs) => {
      const fault = this.of(address)
      if (fault === undefined) return await attempt(address, timeoutMs)
      if (fault === 'refused') return 'refused'
      await new Promise<void>((resolve) => clock.after(timeoutMs, resolve))
      return 'silent'
    }
  }

  /** Wraps a datagram socket with these faults. Blocked datagrams are lost. */
  losing(socket: Datagrams): Datagrams {
    return {
      address: socket.address,
      send: (address, bytes) => {
        const fault = this.of(address)
        return fault === undefined || fault === 'deaf' ? socket.send(address, bytes) : true
      },
      open: (read) =>
        socket.open((from, bytes) => {
          const fault = this.of(from)
          return (fault === undefined || fault === 'mute') && read(from, bytes)
        }),
      get localFaults() {
        return socket.localFaults
      },
      close: () => socket.close(),
    }
  }

  async #listen(
    transport: Transport,
    address: string,
    credentials: Credentials,
    accept: (connection: Connection) => void,
  ): Promise<Listener> {
    const listener = await transport.listen(address, credentials, (connection) => {
      const wrapped = this.#wrap(connection)
      if (wrapped.fault === 'refused') wrapped.destroy()
      else accept(wrapped)
    })
    return {
      address: listener.address,
      divert: (diversion) => listener.divert?.(diversion),
      get turnedAway() {
        return listener.turnedAway
      },
      close: () => {
        // The process is stopping, so release held traffic and let its sockets close.
        for (const connection of [...this.#connections]) connection.letGo()
        return listener.close()
      },
    }
  }

  #wrap(connection: Connection): FaultyConnection {
    const node = nodeOf(connection.certificate)
    const wrapped = new FaultyConnection(
      connection,
      () => this.of(node, connection.remote),
      () => this.#connections.delete(wrapped),
    )
    this.#connections.add(wrapped)
    return wrapped
  }
}

class FaultyConnection implements Connection {
  readonly #inner: Connection
  readonly #fault: () => LinkFault | undefined
  readonly #forget: () => void
  #user: ConnectionUser | undefined
  /** Incoming events that the fault holds back. */
  readonly #incoming: (() => void)[] = []
  /** Outgoing operations that the fault holds back. */
  readonly #outgoing: (() => void)[] = []
  #incomingBytes = 0
  #outgoingBytes = 0
  #isEnded = false
  #mayHold = true

  constructor(inner: Connection, fault: () => LinkFault | undefined, forget: () => void) {
    this.#inner = inner
    this.#fault = fault
    this.#forget = forget
  }

  get fault(): LinkFault | undefined {
    return this.#fault()
  }

  get remote(): string {
    return this.#inner.remote
  }

  get certificate(): Uint8Array | undefined {
    return this.#inner.certificate
  }

  get shown(): Uint8Array | undefined {
    return this.#inner.shown
  }

  get serverName(): string | undefined {
    return this.#inner.serverName
  }

  get binding(): Uint8Array {
    return this.#inner.binding
  }

  get bufferedBytes(): number {
    return this.#inner.bufferedBytes + this.#outgoingBytes
  }

  open(user: ConnectionUser): void {
    this.#user = user
    this.#inner.open({
      message: (bytes) => this.#deliverOrHold(bytes.length, () => user.message(bytes)),
      drained: () => {
        if (!this.#isEnded) user.drained()
      },
      closed: (end) => this.#deliverOrHold(0, () => this.#end(end)),
    })
  }

  send(message: Uint8Array): void {
    if (this.#isEnded) return
    if (!this.#isMute) {
      this.#inner.send(message)
      return
    }
    // A copy: the sender may use its array again.
    const bytes = message.slice()
    this.#outgoingBytes += bytes.length
    this.#outgoing.push(() => {
      this.#outgoingBytes -= bytes.length
      this.#inner.send(bytes)
    })
    if (this.#outgoingBytes > bufferedBytesMax) this.#reset()
  }

  close(reason: string): void {
    this.#sendOrHold(() => this.#inner.close(reason))
  }

  destroy(): void {
    this.#sendOrHold(() => this.#inner.destroy())
    // The reset cannot cross a dead path, so end the local side without waiting.
    if (this.#isMute) queueMicrotask(() => this.#end({ evidence: 'reset', reason: '' }))
  }

  /** Delivers the held traffic, and stops holding traffic back. */
  letGo(): void {
    this.#mayHold = false
    this.#flush()
  }

  faultsChanged(): void {
    if (this.fault === 'refused') this.#reset()
    else this.#flush()
  }

  get #isMute(): boolean {
    return this.#mayHold && (this.fault === 'silent' || this.fault === 'mute')
  }

  get #isDeaf(): boolean {
    return this.#mayHold && (this.fault === 'silent' || this.fault === 'deaf')
  }

  #deliverOrHold(sizeBytes: number, deliver: () => void): void {
    if (!this.#isDeaf) {
      deliver()
      return
    }
    this.#incomingBytes += sizeBytes
    this.#incoming.push(deliver)
    if (this.#incomingBytes > bufferedBytesMax) this.#reset()
  }

  #sendOrHold(action: () => void): void {
    if (this.#isMute) this.#outgoing.push(action)
    else action()
  }

  #reset(): void {
    this.#mayHold = false
    this.#outgoing.length = 0
    this.#inner.destroy()
    this.#end({ evidence: 'reset', reason: '' })
  }

  #flush(): void {
    while (!this.#isMute) {
      const action = this.#outgoing.shift()
      if (action === undefined) break
      action()
    }
    while (!this.#isDeaf) {
      const deliver = this.#incoming.shift()
      if (deliver === undefined) break
      if (this.#incoming.length === 0) this.#incomingBytes = 0
      if (!this.#isEnded) deliver()
    }
  }

  #end(end: ConnectionEnd): void {
    // Stay registered until the held operations are flushed, so that the other end receives the close last.
    if (this.#outgoing.length === 0) this.#forget()
    if (this.#isEnded) return
    this.#isEnded = true
    this.#user?.closed(end)
  }
}

/** The node id in a certificate, or undefined if the certificate is missing or unreadable. */
function nodeOf(certificate: Uint8Array | undefined): string | undefined {
  try {
    return certificate && readCertificate(certificate).subject.name
  } catch {
    // Not a skein certificate. The handshake will reject it.
    return undefined
  }
}
