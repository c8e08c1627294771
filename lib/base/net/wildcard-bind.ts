/**
 * Linux refuses to bind all addresses at a port that a program listens on at any one. macOS, the BSDs and Windows allow it, and
 * that program keeps getting the traffic for its address. A development server on 127.0.0.1 is the usual case.
 * @see https://github.com/nodejs/node/issues/26274
 */
import { connect, createServer } from 'node:net'

/** The loopback addresses that each wildcard covers. Without a host, Node listens on `::`, which includes IPv4. */
const loopbacksOf = new Map([
  ['0.0.0.0', ['127.0.0.1']],
  ['::', ['127.0.0.1', '::1']],
  ['::0', ['127.0.0.1', '::1']],
])

/** Loopback responds at once, unless a firewall drops the packet. */
const connectTimeoutMs = 1_000

/**
 * Call this before listening on a TCP port. Outside Linux, it rejects with `EADDRINUSE` if `host` is a wildcard and a program has
 * the port on loopback. It tests that by binding, because a taken port is retried, and its owner would count each connection.
 */
export async function checkWildcardBind(port: number, host = '::'): Promise<void> {
  const loopbacks = loopbacksOf.get(host)
  if (process.platform === 'linux' || port === 0 || loopbacks === undefined) return
  // The real bind will report this failure. A bind on loopback would take connections away from the wildcard's owner.
  if ((await bindErrorOf(port, host)) !== undefined) return
  for (const address of loopbacks) {
    const code = await bindErrorOf(port, address)
    // macOS lets only root bind one address at a port below 1024.
    if (code !== 'EADDRINUSE' && !(code === 'EACCES' && (await isListening(port, address)))) continue
    const error = new Error(`listen EADDRINUSE: address already in use ${address}:${port}`)
    throw Object.assign(error, { code: 'EADDRINUSE', syscall: 'listen', address, port })
  }
}

/** Binds the port and releases it. Resolves to the error's code, or to undefined if the bind succeeds. */
function bindErrorOf(port: number, host: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.on('error', ({ code = 'UNKNOWN' }: NodeJS.ErrnoException) => resolve(code))
    server.listen({ port, host, exclusive: true }, () => server.close(() => resolve(undefined)))
  })
}

/** An error or a timeout proves nothing, and leaves the decision to the bind. */
function isListening(port: number, host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ port, host, timeout: connectTimeoutMs })
    const settle = (isAccepted: boolean): void => {
      socket.destroy()
      resolve(isAccepted)
    }
    socket.on('connect', () => settle(true))
    for (const event of ['error', 'timeout']) socket.on(event, () => settle(false))
  })
}
