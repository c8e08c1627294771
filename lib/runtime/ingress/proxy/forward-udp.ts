/** Forwards UDP. All datagrams from one client address and port form a session, which stays with one task. */
import type { RemoteInfo, Socket } from 'node:dgram'
import type { ServiceDestination } from '../destination.js'
import type { ProxyContext } from './context.js'
import type { DialedTask } from './dialer.js'

/** Each session is a socket on the task's node. At this limit the least recently used session of the port ends. */
const sessionsMax = 4_096
const idleMs = 30_000
/** How long after a client's last datagram a leaving task may still reply. */
const replyMs = 500
/** Datagrams that wait for a task or a slow tunnel. Further datagrams are dropped. */
const queuedMax = 256
/** The size of all datagrams of one port that wait for a task. */
const waitingBytesMax = 8 * 1024 * 1024

interface Session {
  readonly key: string
  readonly waiting: Buffer[]
  readonly idle: NodeJS.Timeout
  connected?: DialedTask
  sentAtMs: number
  destroyed: boolean
}

/** Serves the socket until it closes. @param destinationOf Asked for each new session; undefined drops the datagram. */
export function forwardUdp(
  { dialer, counters }: Pick<ProxyContext, 'dialer' | 'counters'>,
  socket: Socket,
  destinationOf: (client: RemoteInfo) => ServiceDestination | undefined | Promise<ServiceDestination | undefined>,
): void {
  const sessions = new Map<string, Session>()
  let waitingBytes = 0

  const end = (session: Session): void => {
    if (sessions.get(session.key) === session) sessions.delete(session.key)
    session.destroyed = true
    clearTimeout(session.idle)
    session.connected?.stream.destroy()
    takeWaiting(session)
  }

  const takeWaiting = ({ waiting }: Session): readonly Buffer[] => {
    for (const { length } of waiting) waitingBytes -= length
    return waiting.splice(0)
  }

  const attach = (session: Session, connected: DialedTask, client: RemoteInfo): void => {
    session.connected = connected
    connected.stream.on('close', () => end(session))
    connected.stream.on('data', (reply: Buffer) => {
      session.idle.refresh()
      try {
        socket.send(reply, client.port, client.address)
      } catch {
        end(session) // the port has closed, or the client's port is 0
      }
    })
    for (const datagram of takeWaiting(session)) connected.stream.write(datagram)
    if (session.destroyed) end(session)
  }

  const begin = (key: string, client: RemoteInfo): Session | undefined => {
    const destination = destinationOf(client)
    if (destination === undefined) return undefined
    if (sessions.size >= sessionsMax) end(sessions.values().next().value as Session)
    const session: Session = { key, waiting: [], idle: setTimeout(() => end(session), idleMs), sentAtMs: 0, destroyed: false }
    Promise.resolve(destination)
      .then((to) => to && dialer.dial({ ...to, source: client.address }, session))
      .then(
        (connected) => (connected === undefined ? end(session) : attach(session, connected, client)),
        () => end(session),
      )
    return session
  }

  const send = (session: Session, datagram: Buffer): void => {
    const stream = session.connected?.stream
    const isFull = stream === undefined && waitingBytes >= waitingBytesMax
    if (isFull || (stream?.writableLength ?? session.waiting.length) >= queuedMax) counters.add('dropped_datagrams')
    else if (stream !== undefined) stream.write(datagram)
    else {
      session.waiting.push(datagram)
      waitingBytes += datagram.length
    }
  }

  /** The client's next datagram begins a new session, with another task. */
  const detach = (session: Session): void => {
    sessions.delete(session.key)
    setTimeout(() => end(session), Math.max(0, session.sentAtMs + replyMs - performance.now()))
  }

  socket.on('message', (datagram, client) => {
    const key = `${client.address} ${client.port}`
    const session = sessions.get(key) ?? begin(key, client)
    if (session === undefined) return
    sessions.delete(key) // keeps the map in order of use
    sessions.set(key, session)
    session.sentAtMs = performance.now()
    session.idle.refresh()
    send(session, datagram)
  })
  // Called when a task must get no more traffic, for example because it is stopping.
  const unobserve = dialer.onLeave((task) => {
    for (const session of sessions.values()) if (session.connected?.task === task) detach(session)
  })
  socket.on('close', () => {
    unobserve()
    for (const session of sessions.values()) end(session)
  })
}
