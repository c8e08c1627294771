/** The HTTP server behind `skein lab`, which serves the Raft lab, an interactive teaching page. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { checkWildcardBind } from '../../base/net/wildcard-bind.js'
import { readPage } from '../../features/web/read-page.js'
import type { Course } from './course.js'

interface Page {
  readonly html: string
  readonly policy: string
}

/**
 * Reads the lab's HTML page and its Content-Security-Policy. A course (a set of lessons) is embedded as a JSON block, which the
 * browser does not execute.
 */
export async function readLabPage(course?: Course): Promise<Page> {
  const { html, policy } = await readPage('raft-lab')
  if (course === undefined) return { html, policy }
  // Escape "<", so that text in the course cannot close the script element.
  const block = `<script type="application/json" id="course">${JSON.stringify(course).replaceAll('<', '\\u003c')}</script>\n`
  const at = html.lastIndexOf('</body>')
  return { html: html.slice(0, at) + block + html.slice(at), policy }
}

/** Serves the lab's page, and nothing else. The simulation runs in the browser. */
export async function serveLab(
  { html, policy }: Page,
  host: string,
  port: number,
): Promise<{ readonly url: string; stop(): Promise<void> }> {
  const server = createServer(({ method, url = '' }, response) => {
    if (url.split('?')[0] !== '/') response.writeHead(404).end()
    else if (method !== 'GET' && method !== 'HEAD') response.writeHead(405, { allow: 'GET, HEAD' }).end()
    else response.writeHead(200, { 'content-type': 'text/html; charset=utf-8', 'content-security-policy': policy }).end(html)
  })
  await checkWildcardBind(port, host)
  await once(server.listen(port, host), 'listening')
  return {
    url: `http://${host.includes(':') ? `[${host}]` : host}:${(server.address() as AddressInfo).port}/`,
    async stop() {
      server.close().closeAllConnections()
      await once(server, 'close')
    },
  }
}
