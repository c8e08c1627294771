/**
 * The server side of the dashboard's terminal: connects a WebSocket to a command in a task. Binary messages carry input and
 * output. A text message is a `TerminalControl` from the browser, or the final `TerminalEnd` from the server.
 */
import { on } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import * as v from 'valibot'
import { type WebSocket, WebSocketServer } from 'ws'
import type { Clock } from '../../../base/clock.js'
import { messageOf } from '../../../base/errors.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import { queryOf } from '../http-server.js'
import { type TerminalControl, type TerminalEnd, terminalPieceBytes } from './protocol.js'

const controlSchema = v.union([
  v.strictObject({ columns: v.number(), rows: v.number() }),
  v.strictObject({ isEnd: v.literal(true) }),
])
/** Keeps proxies from closing a quiet terminal, and ends the command of a browser that has vanished. */
const pingEveryMs = 20_000

/** Resolves when the terminal has closed. Never rejects. */
export async function openTerminal(
  cluster: Cluster,
  clock: Clock,
  { request, socket, head }: { readonly request: IncomingMessage; readonly socket: Duplex; readonly head: Buffer },
  stop: AbortController,
): Promise<void> {
  const server = new WebSocketServer({ noServer: true, clientTracking: false, maxPayload: terminalPieceBytes })
  const ws = await new Promise<WebSocket | undefined>((resolve) => {
    if (socket.destroyed) resolve(undefined)
    socket.once('close', () => resolve(undefined))
    server.handleUpgrade(request, socket, head, resolve)
  })
  if (ws === undefined) return
  let pings = 0
  ws.on('close', () => stop.abort()).on('error', () => stop.abort())
  ws.on('pong', () => {
    pings = 0
  })
  const cancel = clock.every(pingEveryMs, () => (pings++ > 2 ? ws.terminate() : ws.ping()))
  const end: TerminalEnd = await run(cluster, ws, queryOf(request), stop.signal).then(
    (exitCode) => ({ exitCode }),
    (error: unknown) => ({ why: stop.signal.aborted ? 'this session has ended' : messageOf(error) }),
  )
  cancel()
  stop.abort()
  ws.send(JSON.stringify(end))
  ws.resume()
  ws.close()
}

async function run(cluster: Cluster, ws: WebSocket, query: URLSearchParams, signal: AbortSignal): Promise<number> {
  // Pauses the socket while the task does not take its input.
  const messages = on(ws, 'message', { signal, highWaterMark: 16 })
  async function* input() {
    for await (const [data, isBinary] of messages) {
      const item: Buffer | TerminalControl = isBinary ? data : v.parse(controlSchema, JSON.parse(String(data)))
      if ('isEnd' in item) return
      yield item
    }
  }
  const task = await cluster.tasks.get(query.get('task') ?? '', { signal })
  const terminal = query.has('columns') ? { columns: Number(query.get('columns')), rows: Number(query.get('rows')) } : undefined
  return await cluster.namespace(namespaceOf(task)).tasks.exec(task.id, query.getAll('word'), {
    signal,
    terminal,
    input: input(),
    onOutput: (_stream, data) => new Promise((sent) => ws.send(data, sent)),
  })
}
