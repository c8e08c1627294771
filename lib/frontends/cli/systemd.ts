/** Reports a finished start to a unit of `Type=notify` (sd_notify(3)). */
import { execFile } from 'node:child_process'
import type { CliDeps } from './deps.js'

/**
 * Returns a function that reports at its first call, if systemd asked for that. Node has no Unix datagrams, so `systemd-notify`
 * sends the message, and the unit needs `NotifyAccess=all`.
 */
export function readyNotifier({ env, stderr }: Pick<CliDeps, 'env' | 'stderr'>): () => void {
  let socket = env.NOTIFY_SOCKET
  // No child may inherit the socket, or its own reports would count as the peer's.
  Reflect.deleteProperty(env, 'NOTIFY_SOCKET')
  return () => {
    if (!socket) return
    execFile('systemd-notify', ['--ready'], { env: { PATH: `${env.PATH}:/usr/bin:/bin`, NOTIFY_SOCKET: socket } }, (error) => {
      if (error !== null) stderr.write(`warning: systemd was not told that the peer has started: ${error.message.trim()}\n`)
    })
    socket = undefined
  }
}
