/** Ports for addresses that a test must know in advance. No two processes get the same port, even in two runs at once. */
import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import { checkWildcardBind } from '../../lib/base/net/wildcard-bind.js'

/** Above the ports in the manual's examples, and below those of the demo, of tasks, of services and of the kernel. */
const range = { first: 8_200, end: 10_000 }
const blockSize = 25

const ports = ownPorts()

/** A port that is free, and that belongs to this process until it exits. */
export async function freePort(): Promise<number> {
  const { done, value } = await ports.next()
  if (done) throw new Error(`no port from ${range.first} to ${range.end - 1} is free`)
  return value
}

export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, freePort))
}

/** A process owns a block of ports while it listens on the first. The kernel releases that lock however the process ends. */
async function* ownPorts(): AsyncGenerator<number, void> {
  for (let first = range.first; first < range.end; first += blockSize) {
    const lock = await listenOn(first, '127.0.0.1')
    if (lock === undefined) continue
    lock.unref()
    for (let port = first + 1; port < first + blockSize; port++) {
      // The wildcard also finds a program that has the port on any one address.
      const probe = await listenOn(port, '0.0.0.0')
      if (probe === undefined) continue
      await once(probe.close(), 'close')
      yield port
    }
  }
}

/** Undefined if the port is taken. */
async function listenOn(port: number, host: string): Promise<Server | undefined> {
  try {
    await checkWildcardBind(port, host)
    const server = createServer((socket) => socket.destroy()).listen({ port, host, exclusive: true })
    await once(server, 'listening')
    return server
  } catch {
    return undefined // the caller tries the next port
  }
}
