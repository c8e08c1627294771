import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { readPage } from '../read-page.js'

/** Serves the lab's page, and nothing else. The simulation runs in the browser. */
export async function serveLab(host: string, port: number): Promise<{ readonly url: string; stop(): Promise<void> }> {
  const { html, policy } = await readPage('raft-lab')
  const server = createServer(({ method, url = '' }, response) => {
    if (url.split('?')[0] !== '/') response.writeHead(404).end()
    else if (method !== 'GET' && method !== 'HEAD') response.writeHead(405, { allow: 'GET, HEAD' }).end()
    else response.writeHead(200, { 'content-type': 'text/html; charset=utf-8', 'content-security-policy': policy }).end(html)
  })
  await once(server.listen(port, host), 'listening')
  return {
    url: `http://${host.includes(':') ? `[${host}]` : host}:${(server.address() as AddressInfo).port}/`,
    async stop() {
      server.close().closeAllConnections()
      await once(server, 'close')
    },
  }
}
