/** A TCP and UDP echo server to run as a task, and clients that report which task they reached. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Peer, ServiceSpec } from '../../lib/index.js'

/** Greets each TCP client with its task id and then echoes. Answers each datagram with the id and the datagram. SIGTERM kills it. */
const echo = `
const { SKEIN_TASK: id, PORT } = process.env
require('net').createServer({ allowHalfOpen: true }, (client) => {
  client.on('error', () => {}).write(id + '\\n')
  client.pipe(client)
}).listen(PORT, '127.0.0.1')
const udp = require('dgram').createSocket('udp4', (data, from) => udp.send(id + '\\n' + data, from.port, from.address))
udp.bind(Number(PORT), '127.0.0.1')`

export const echoTask = { command: [process.execPath, '-e', echo] }

/** Waits until the service's rollout has finished and its tasks run. */
export async function converged(peer: Peer, name: string): Promise<void> {
  for await (const _ of peer.services.converge(name, { monitorMs: 0, deadlineMs: 120_000 }));
}

export async function deploy(peer: Peer, spec: Omit<ServiceSpec, 'task'> & Partial<ServiceSpec>): Promise<void> {
  await peer.services.create({ task: echoTask, ...spec })
  await converged(peer, spec.name)
}

/** Opens a connection and reads the greeting. */
export async function greet(host: string, port: number): Promise<{ readonly task: string; readonly socket: Socket }> {
  const socket = connect({ host, port, allowHalfOpen: true }).on('error', () => undefined)
  await once(socket, 'readable')
  const greeting: Buffer | null = socket.read()
  if (greeting !== null) return { task: greeting.toString().trim(), socket }
  socket.destroy()
  throw new Error('the connection closed without a greeting')
}

/** Sends the bytes, half-closes, and returns all that comes back. */
export async function exchange(socket: Socket, bytes: Buffer | string): Promise<Buffer> {
  return Buffer.concat(await socket.end(bytes).toArray())
}

/** One whole request on a new connection. Returns the id of the task that served it. */
export async function requestTcp(host: string, port: number): Promise<string> {
  const { task, socket } = await greet(host, port)
  const response = String(await exchange(socket, 'hello'))
  if (response !== 'hello') throw new Error(`task ${task} answered "${response}"`)
  return task
}

/** Sends each text as a datagram from one socket, and returns the responses as [task, text]. */
export async function requestUdp(host: string, port: number, texts: readonly string[]): Promise<string[][]> {
  const socket = createSocket('udp4')
  const responses: string[][] = []
  try {
    for (const text of texts) {
      socket.send(text, port, host)
      responses.push(String((await once(socket, 'message', { signal: AbortSignal.timeout(30_000) }))[0]).split('\n'))
    }
    return responses
  } finally {
    socket.close()
  }
}
