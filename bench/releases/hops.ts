/** The processes along a measured path. Arguments: a role, and numbers for it. It listens on `PORT`, on loopback. */
import { createSocket } from 'node:dgram'
import { connect, createServer, type Socket } from 'node:net'
import { pipeline } from 'node:stream'
import { acceptTunnel, dialTunnel } from '../../lib/runtime/ingress/proxy/tunnel/handshake.js'

const host = '127.0.0.1'
const port = Number(process.env.PORT)
const [role, ...numbers] = process.argv.slice(2)
const [target = 0, roundTripMs = 0, megabits = Number.POSITIVE_INFINITY] = numbers.map(Number)
const ticket = { id: Buffer.alloc(0), key: Buffer.alloc(32, 1) }
const block = Buffer.alloc(1024 * 1024)
const ignore = (): void => {}
const dial = (): Socket => connect({ host, port: target, noDelay: true }).on('error', ignore)

const roles = {
  /** Responds to `bulk` without end, and echoes anything else. */
  task(socket: Socket) {
    const flood = (): boolean => socket.write(block, (error) => error ?? setImmediate(flood))
    socket.on('data', (data) => (String(data) === 'bulk' ? flood() : socket.write(data)))
  },
  /** A network with a round-trip time and a bandwidth. */
  link(socket: Socket) {
    const onward = dial()
    delay(socket, onward)
    delay(onward, socket)
  },
  /** The two halves of a bare relay, with the tunnel's cipher. */
  encrypt: async (socket: Socket) => join(socket, await dialTunnel(`${host}:${target}`, ticket)),
  decrypt: async (socket: Socket) => join(await acceptTunnel(socket, ticket), dial()),
}

export type Role = keyof typeof roles

function join(one: Socket, other: Socket): void {
  pipeline(one, other, ignore)
  pipeline(other, one, ignore)
}

function delay(from: Socket, to: Socket): void {
  const queue: Buffer[] = []
  let busyUntilMs = 0
  from.on('close', () => to.destroy())
  from.on('data', (chunk: Buffer) => {
    const nowMs = performance.now()
    busyUntilMs = Math.max(busyUntilMs, nowMs) + (8 * chunk.length) / (1_000 * megabits)
    // Timers of different lengths may fire out of order, so each one sends the oldest chunk.
    queue.push(chunk)
    setTimeout(() => to.write(queue.shift() as Buffer), Math.round(busyUntilMs - nowMs + roundTripMs / 2))
  })
}

/** The failure detector uses the same port. Only two peers take part. */
function forwardDatagrams(): void {
  const socket = createSocket('udp4').bind(port, host)
  let other: number | undefined
  socket.on('message', (message, sender) => {
    if (sender.port !== target) other = sender.port
    if (other !== undefined) socket.send(message, sender.port === target ? other : target, host)
  })
}

if (role === 'link') forwardDatagrams()
process.on('disconnect', () => process.exit())
createServer({ noDelay: true }, (socket) => void roles[role as Role](socket.on('error', ignore))).listen(port, host, () =>
  process.send?.('ready'),
)
