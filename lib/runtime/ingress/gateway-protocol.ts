/** How an app asks its node's proxy for a connection to a task: one line of JSON each way, then the task's own bytes. */
import type { Socket } from 'node:net'
import { holdMsMax } from '../../model/traffic/http-route.js'
import type { ServiceDestination } from './destination.js'

/** A port of 127.0.0.1. The token keeps the host's other users out. */
export interface Gateway {
  readonly port: number
  readonly token: string
}

export interface GatewayRequest {
  readonly token: string
  readonly to: ServiceDestination
  /** The id of the task to try first. */
  readonly preferred: string | undefined
}

export type GatewayReply = { readonly task: string } | { readonly why: string }

const lineBytesMax = 4_096
/** Well above the time for which the proxy may hold a connection back, and then wait for a task. */
const lineMs = holdMsMax + 20_000

export function lineOf(message: GatewayRequest | GatewayReply): string {
  return `${JSON.stringify(message)}\n`
}

/**
 * Reads and parses one line of JSON, and leaves the socket paused after it.
 * @param wakeMs Further time, in which the proxy may wait for a service that is scaled to zero.
 * @throws {Error} if the line is late, too long or not JSON
 */
export async function readLine(socket: Socket, wakeMs = 0): Promise<unknown> {
  let bytes = Buffer.alloc(0)
  await new Promise<void>((resolve) => {
    const done = (): void => {
      clearTimeout(timer)
      socket.pause().off('data', take).off('end', done).off('close', done)
      resolve()
    }
    const take = (chunk: Buffer): void => {
      bytes = Buffer.concat([bytes, chunk])
      if (bytes.includes('\n') || bytes.length > lineBytesMax) done()
    }
    const timer = setTimeout(done, lineMs + wakeMs)
    socket.on('data', take).on('end', done).on('close', done).resume()
  })
  const end = bytes.indexOf('\n')
  if (end < 0) throw socket.errored ?? new Error('the proxy of this node did not respond')
  socket.unshift(bytes.subarray(end + 1))
  return JSON.parse(bytes.toString('utf8', 0, end))
}
