/** Three peers on loopback addresses of their own, and a web server to run on them. Linux only. */

import { Agent, request } from 'node:http'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { HostPort } from '../../lib/base/host-port.js'
import { createPeer, type Peer } from '../../lib/index.js'

export interface Settings {
  readonly runs: number
  /** The least number of requests during updates. */
  readonly requests: number
  /** The most requests per second through each node. */
  readonly rate: number
}

export const hosts = ['127.0.27.1', '127.0.27.2', '127.0.27.3'] as const
export const published = 18_027
export const httpPort = 18_080
/** The service's two ways in. */
export const entrances = { ports: [{ published }], routes: [{ host: 'web' }] }

/** Answers with its process id, and without end at /bulk. SIGTERM kills it at once, so only the drain protects its requests. */
const server = `
const block = Buffer.alloc(1 << 20)
require('http').createServer({ keepAliveTimeout: 60000 }, (request, response) => {
  if (request.url !== '/bulk') return response.end('pid ' + process.pid + '.')
  response.on('drain', () => response.write(block)).write(block)
}).listen(process.env.PORT, '127.0.0.1')`

export const webTask = { command: [process.execPath, '-e', server] }

/** The first peer is the manager. */
export async function withCluster<T>(use: (peers: readonly [Peer, Peer, Peer]) => Promise<T>): Promise<T> {
  const peers: Peer[] = []
  try {
    for (const host of hosts)
      peers.push(await createPeer({ listen: `${host}:0`, httpPort, join: await peers[0]?.invite('worker') }))
    return await use(peers as [Peer, Peer, Peer])
  } finally {
    for (const peer of peers.toReversed()) await peer.stop({ timeoutMs: 0 })
  }
}

export async function converged(peer: Peer, service: string): Promise<void> {
  for await (const _ of peer.services.converge(service, { monitorMs: 0, deadlineMs: 120_000 }));
}

/** One request on a connection of its own. Resolves with the process id of the server. */
export function requestOnce({ host, port }: HostPort): Promise<number> {
  return new Promise((resolve, reject) => {
    let response = ''
    const socket = connect({ host, port, noDelay: true, timeout: 10_000 })
    socket.on('error', reject).on('timeout', () => socket.destroy(new Error('no answer within 10 s')))
    socket.on('data', (chunk) => {
      response += String(chunk)
    })
    socket.on('end', () => {
      const pid = /pid (\d+)\.$/.exec(response)?.[1]
      if (pid === undefined) reject(new Error(`incomplete answer: ${response}`))
      else resolve(Number(pid))
    })
    socket.write('GET / HTTP/1.1\r\nHost: web\r\nConnection: close\r\n\r\n')
  })
}

const agent = new Agent({ keepAlive: true })

/** One request by the route, on a kept connection. It is a POST, so the proxy cannot hide a failure by sending it again. */
export function requestByRoute(host: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const sent = request(
      { host, port: httpPort, agent, method: 'POST', headers: { host: 'web' }, timeout: 10_000 },
      (response) => {
        if (response.statusCode !== 200) reject(new Error(`status ${response.statusCode}`))
        text(response).then(resolve, reject)
      },
    )
    sent.on('error', reject).on('timeout', () => sent.destroy(new Error('no answer within 10 s')))
    sent.end()
  })
}

/** Repeats the request until a server that is still starting answers. */
export async function firstResponse<T>(request: () => Promise<T>): Promise<T> {
  for (const untilMs = performance.now() + 30_000; ; await sleep(50)) {
    try {
      return await request()
    } catch (error) {
      if (performance.now() > untilMs) throw error
    }
  }
}
