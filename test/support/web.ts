/** An HTTP and WebSocket server to run as a task in proxy tests, and clients for it. */
import { once } from 'node:events'
import { type IncomingMessage, request as plain } from 'node:http'
import { type RequestOptions, request as secure } from 'node:https'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'

/** Describes each request as JSON, except at a few paths. SIGTERM kills it at once. */
const server = `
const server = require('http').createServer((request, response) => {
  const { url, headers, socket } = request
  if (url === '/echo') return response.flushHeaders(), request.pipe(response)
  if (url === '/drop') return socket.destroy()
  if (url === '/odd') return socket.end('HTTP/1.1 099 Odd\\r\\nContent-Length: 0\\r\\n\\r\\n')
  if (url === '/cut') return response.write('half', () => socket.destroy())
  response.setHeader('Set-Cookie', ['a=1', 'b=2'])
  request.resume().on('end', () => response.end(JSON.stringify({ url, headers, task: process.env.SKEIN_TASK, from: socket.remotePort })))
}).listen(process.env.PORT, '127.0.0.1')
new (require(process.argv[1]).Server)({ server, path: '/ws' }).on('connection', (ws) => ws.on('message', (data) => ws.send(data)).send('welcome'))`

export const webTask = { command: [process.execPath, '-e', server, createRequire(import.meta.url).resolve('ws')] }

/** Begins a request for the URL at this IP address, without asking DNS. */
export function begin(address: string, url: string, options: RequestOptions = {}) {
  const { protocol, host, port, pathname, search } = new URL(url)
  const all = { host: address, port, path: pathname + search, agent: false, ...options, headers: { host, ...options.headers } }
  const request = (protocol === 'https:' ? secure : plain)(all).on('error', () => undefined) // the response fails too
  return { request, response: once(request, 'response').then(([response]) => response as IncomingMessage) }
}

/** Makes a whole request, with `sent` as its body. `seen` is the request as the test server received it. */
export async function get(address: string, url: string, options: RequestOptions = {}, sent?: string) {
  const begun = begin(address, url, options)
  begun.request.end(sent)
  const response = await begun.response
  const body = await text(response)
  return { status: response.statusCode, headers: response.headers, body, seen: body.startsWith('{') ? JSON.parse(body) : {} }
}

/** Sends the bytes, and returns all that arrives until the server closes. */
export function sendRaw(host: string, port: number, bytes: string): Promise<string> {
  const chunks: Buffer[] = []
  const socket = connect({ host, port }).on('error', () => undefined) // a refusal may end with a reset
  socket.on('data', (chunk: Buffer) => chunks.push(chunk)).write(bytes)
  return new Promise((resolve) => socket.on('close', () => resolve(String(Buffer.concat(chunks)))))
}
