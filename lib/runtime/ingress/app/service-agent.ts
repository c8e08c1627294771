/**
 * The `http.Agent` behind `peer.endpoints.agent()`, with which an app sends requests to a service by using its name as the host.
 */
import { Agent, type ClientRequest, type RequestOptions } from 'node:http'
import type { Socket } from 'node:net'
import { messageOf } from '../../../base/errors.js'

/** Node's requests and agents call these methods of each other. Node's types leave them out. */
interface AgentHooks {
  addRequest(request: ClientRequest & { onSocket(socket: undefined, error: Error): void }, options: RequestOptions): void
}

/** An agent that takes its sockets from `connect`. Where that returns undefined, it is an ordinary agent. */
export function serviceAgent(connect: (host: string, port: number) => Promise<Socket> | undefined): Agent {
  const agent = new Agent({ keepAlive: true }) as Agent & AgentHooks
  const addOrdinary = agent.addRequest.bind(agent)
  agent.addRequest = (request, options) => {
    const connecting = options.socketPath ? undefined : connect(request.host, Number(options.port))
    if (connecting === undefined) return addOrdinary(request, options)
    connecting.then(
      (socket) => {
        request.once('socket', () => socket.resume())
        request.onSocket(socket.setTimeout(options.timeout ?? 0))
      },
      (cause: unknown) => {
        const error = new Error(`service ${request.host} cannot be reached: ${messageOf(cause)}`, { cause })
        // HTTP libraries know by this code that nothing was sent.
        request.onSocket(undefined, Object.assign(error, { code: 'ECONNREFUSED' }))
      },
    )
  }
  return agent
}
