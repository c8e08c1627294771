/**
 * The proxy's table of the tasks on its own node, through which it connects to them. Every proxied connection to such a task
 * passes here, whichever node accepted it. So once a task is removed, no node can send it anything new, and the count of its
 * connections is exact.
 */
import { createSocket } from 'node:dgram'
import { isIPv6, Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { HostPort } from '../../../base/host-port.js'
import type { TaskPort } from '../../../model/traffic/port.js'
import { findPort, type PortRef } from '../../discovery/index.js'
import type { TrafficKind } from '../destination.js'
import { OpenConnections } from './open-connections.js'
import { RequestSocket } from './request-socket.js'
import { ignoreError } from './splice.js'

export interface LocalPort extends TaskPort {
  /** Where the task listens. */
  readonly at: HostPort
  /** The port is in host mode, and the proxy listens on it for the task. */
  readonly isProxied: boolean
}

export interface LocalTask {
  /** Service id. */
  readonly service: string
  readonly ports: readonly LocalPort[]
  /** A container's own address, on which undeclared ports are reached too. */
  readonly ownHost: string | undefined
  /** The first process of a container that outlives the peer. */
  readonly pid?: number | undefined
  /** Its last health probe failed. */
  readonly isUnhealthy?: boolean
  /** It fails its ready check. Its own node refuses connections, so this holds while no manager can update the catalog. */
  readonly isUnready?: boolean
  /** Its service's drain time. The task keeps it, because a removed service has left the catalog. */
  readonly drainMs?: number | undefined
}

export interface TaskConnection {
  readonly socket: Duplex
  readonly carries: TrafficKind
}

type ConnectedTask = LocalTask & { readonly open: OpenConnections<TaskConnection> }

export class LocalTasks {
  /** The address of a container that runs, but has not passed its checks yet. */
  startingHostOf = (_task: string): string | undefined => undefined
  readonly #tasks = new Map<string, ConnectedTask>()

  get all(): ReadonlyMap<string, LocalTask> {
    return this.#tasks
  }

  set(id: string, task: LocalTask): void {
    this.#tasks.set(id, { ...task, open: this.#tasks.get(id)?.open ?? new OpenConnections() })
  }

  /** For how long no task of the service has had a connection. */
  idleMs(service: string): number {
    let least = Number.POSITIVE_INFINITY
    for (const task of this.#tasks.values()) if (task.service === service) least = Math.min(least, task.open.idleMs)
    return least
  }

  /** Refuses new connections at once. Returns the task with its open connections. */
  remove(id: string): ConnectedTask | undefined {
    const task = this.#tasks.get(id)
    this.#tasks.delete(id)
    return task
  }

  /**
   * Connects to a task. The stream emits `connect`, or closes with the reason in `errored`.
   * @param isSibling The client is a task of the same service, which may connect before this task is ready.
   * @throws {Error} if there is no such task or port
   */
  connect(id: string, ref: PortRef, carries: TrafficKind, isSibling = false): Duplex {
    const task = this.#tasks.get(id) ?? (isSibling ? this.#starting(id) : undefined)
    if (task === undefined) throw new Error(`task ${id} takes no connections`)
    if (task.isUnready && !isSibling) throw new Error(`task ${id} is not ready`)
    const at = findPort(task.ports, ref)?.at ?? undeclared(task, ref)
    if (at === undefined) throw new Error(`task ${id} has no port ${ref.name ?? ref.target ?? 'PORT'}/${ref.protocol}`)
    const socket = ref.protocol === 'udp' ? connectUdp(at) : connectTcp(at, carries)
    task.open.add(socket.on('error', ignoreError), { socket, carries })
    return socket
  }

  /**
   * A stand-in for a container that is still starting. No drain waits for its connections, which link the members of a clustered
   * app and last as long as their tasks.
   */
  #starting(id: string): ConnectedTask | undefined {
    const ownHost = this.startingHostOf(id)
    return ownHost === undefined ? undefined : { service: '', ports: [], ownHost, open: new OpenConnections() }
  }
}

function undeclared({ ownHost }: LocalTask, { target = 0 }: PortRef): HostPort | undefined {
  return ownHost === undefined || target < 1 || target > 65_535 ? undefined : { host: ownHost, port: target }
}

function connectTcp({ host, port }: HostPort, carries: TrafficKind): Socket {
  return new (carries === 'http' ? RequestSocket : Socket)({ allowHalfOpen: true }).setNoDelay(true).connect({ host, port })
}

/** Replies that wait for a slow tunnel. Further replies are dropped, as a network would drop them. */
const repliesMax = 256

/** A connected UDP socket as a stream of datagrams. */
function connectUdp({ host, port }: HostPort): Duplex {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4')
  const flow = new Duplex({
    objectMode: true,
    read: ignoreError,
    write: (datagram: Buffer, _encoding, done) => socket.send(datagram, done),
    destroy: (error, done) => void socket.close(() => done(error)),
  })
  socket.on('message', (datagram) => flow.readableLength < repliesMax && flow.push(datagram))
  socket.on('error', (error) => flow.destroy(error))
  socket.on('connect', () => flow.emit('connect')).connect(port, host)
  return flow
}
