// What the five services share.
import { createServer } from 'node:http'

// The first process of a container ignores SIGTERM unless it has a handler.
process.on('SIGTERM', () => process.exit(0))

/** Serves routes such as `GET /`. A route that returns a text answers with HTML, any other with JSON. */
export function serve(routes) {
  createServer(async (request, response) => {
    try {
      const { pathname, searchParams } = new URL(request.url, 'http://localhost')
      const route = routes[`${request.method} ${pathname}`]
      if (route === undefined) return response.writeHead(404).end()
      const answer = (await route(Object.fromEntries(searchParams))) ?? null
      const isPage = typeof answer === 'string'
      response.setHeader('content-type', isPage ? 'text/html; charset=utf-8' : 'application/json')
      response.end(isPage ? `<!doctype html>${answer}` : JSON.stringify(answer))
    } catch (error) {
      response.writeHead(error instanceof RangeError ? 400 : 503, { 'content-type': 'text/plain' }).end(error.message)
    }
  }).listen(80)
}

/** Calls another service by its name in the stack. */
export async function call(method, url, query = {}) {
  const response = await fetch(`${url}?${new URLSearchParams(query)}`, { method, signal: AbortSignal.timeout(3000) })
  if (!response.ok) throw new Error(`${url} answered ${response.status}`)
  return await response.json()
}

export const escaped = (text) => text.replace(/[&<>"]/g, (sign) => `&#${sign.charCodeAt(0)};`)
