/** Method calls between a peer and its proxy process. Calls start in the order in which they were made. */
import { Socket } from 'node:net'
import { messageOf } from '../../base/errors.js'
import { isHandle, type SocketHandle } from './handles.js'

type Method = (...args: never[]) => unknown

/** Calls a method of the other side. Arguments and results are cloned. As the last argument, a socket is moved and a handle shared. */
export type RemoteCall<Remote> = <Name extends keyof Remote & string>(
  method: Name,
  ...args: Parameters<Extract<Remote[Name], Method>>
) => Promise<Remote[Name] extends (...args: never[]) => infer Result ? Awaited<Result> : never>

type Message =
  | { readonly id: number; readonly method: string; readonly args: readonly unknown[] }
  | { readonly id: number; readonly result?: unknown; readonly error?: string }

/** A child process, `process` within the child, or a `SocketPort`. */
export interface IpcPort extends NodeJS.EventEmitter {
  send(message: Message, attached: Socket | SocketHandle | undefined, sent: (error: Error | null) => void): unknown
}

/** Calls an object of this process. */
export function callOn<Remote>(local: (method: string) => Remote | Promise<Remote>): RemoteCall<Remote> {
  return async (method, ...args) => {
    const target = await local(method)
    return (await Reflect.apply(target[method] as Method, target, args)) as never
  }
}

/** Serves the methods of `local` on the port, and returns the way to call the other side. */
export function openChannel<Remote>(port: IpcPort, local: (method: string) => object): RemoteCall<Remote> {
  const waiting = new Map<number, PromiseWithResolvers<unknown>>()
  const serve = callOn(local) as (method: string, ...args: unknown[]) => Promise<unknown>
  const respond = (message: Message): unknown => port.send(message, undefined, () => undefined) // fails only if the caller is gone
  let lastId = 0
  port.on('message', (message: Message, attached?: Socket | SocketHandle) => {
    const { id } = message
    if ('method' in message) {
      serve(message.method, ...message.args, attached).then(
        (result) => respond({ id, result }),
        (error: unknown) => respond({ id, error: messageOf(error) }),
      )
    } else if (message.error === undefined) waiting.get(id)?.resolve(message.result)
    else waiting.get(id)?.reject(new Error(message.error))
  })
  for (const event of ['exit', 'disconnect'])
    port.on(event, () => {
      for (const each of waiting.values()) each.reject(new Error('the other process has exited'))
    })
  return async (method, ...input) => {
    const args: unknown[] = input
    const socket = args.at(-1) instanceof Socket ? (args.pop() as Socket) : undefined
    const handle = isHandle(args.at(-1)) ? (args.pop() as SocketHandle) : undefined
    // Node would make the socket's server ask the child before it closes, and that question fails once the child is gone.
    if (socket !== undefined) Object.assign(socket, { server: null })
    const [id, outcome] = [++lastId, Promise.withResolvers<unknown>()]
    waiting.set(id, outcome)
    try {
      port.send({ id, method, args }, socket ?? handle, (error) => error && outcome.reject(error))
      return (await outcome.promise) as never
    } finally {
      waiting.delete(id)
      socket?.destroy() // the other process has its own copy
    }
  }
}
