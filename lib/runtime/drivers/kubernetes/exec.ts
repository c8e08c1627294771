/** Runs a command in a pod, over Kubernetes' WebSocket protocol. The first byte of a message names its channel. */
import type { WebSocket } from 'ws'
import { whenAborted } from '../../../base/async/abort.js'
import type { ExecOptions, TerminalSize } from '../../../model/tasks/task-io.js'
import type { KubernetesApi } from './api.js'

export interface PodContainerRef {
  readonly pod: string
  readonly container: string
}

interface Outcome {
  readonly status: string
  readonly message?: string
  readonly details?: { readonly causes?: readonly { readonly reason?: string; readonly message?: string }[] }
}

const channel = { stdin: 0, stdout: 1, stderr: 2, outcome: 3, resize: 4, close: 255 }
/** Version 4, of Kubernetes before 1.30, cannot close the input. */
const protocols = ['v5.channel.k8s.io', 'v4.channel.k8s.io']

/** An abort closes the command's input and output. Kubernetes has no call that kills the command. */
export async function execIn(
  api: KubernetesApi,
  { pod, container }: PodContainerRef,
  command: readonly string[],
  options: ExecOptions,
): Promise<number> {
  const { signal, input, terminal, onOutput, onDelay, isProbe } = options
  signal.throwIfAborted()
  const flags = { container, stdin: `${!!(input ?? terminal)}`, stdout: 'true', stderr: `${!terminal}`, tty: `${!!terminal}` }
  const commandParams = withEnvAndWorkingDir(command, options).map((word): [string, string] => ['command', word])
  // Health checks use version 4, with which an open socket has reached the pod's node. The API server accepts version 5 before it
  // connects to the kubelet.
  const offered = isProbe ? protocols.slice(1) : protocols
  /** `onDelay` takes the reason to report if the caller times out now. It is cleared once the socket is open. */
  onDelay?.(`the API server or the kubelet of ${pod} does not respond in time`)
  const socket = api.socket(`pods/${pod}/exec`, offered, { query: [...Object.entries(flags), ...commandParams] })
  const closed = Promise.withResolvers<unknown>()
  let outcome = ''
  let written: Promise<unknown> = Promise.resolve()
  socket.on('unexpected-response', (_, response) => void api.rejectionOf(response).then(closed.reject))
  socket.on('error', (error) => (outcome === '' ? closed.reject(api.unreachable(error)) : closed.resolve(written)))
  socket.on('close', () => void written.then(closed.resolve, closed.reject))
  socket.on('open', () => {
    onDelay?.(undefined)
    feed(socket, options).catch(closed.reject)
  })
  socket.on('message', (message: Buffer) => {
    const data = message.subarray(1)
    if (message[0] === channel.outcome) outcome += data.toString()
    else if (data.length > 0) {
      socket.pause()
      const mine = written.then(() => onOutput?.(message[0] === channel.stderr ? 'stderr' : 'stdout', data))
      written = mine
      mine.then(() => written === mine && socket.resume(), closed.reject)
    }
  })
  const releases = [signal, api.closed].map((each) => whenAborted(each, () => closed.reject(each.reason)))
  try {
    await closed.promise
  } finally {
    for (const release of releases) release()
    socket.terminate()
  }
  if (outcome === '') throw api.unreachable('the connection ended before the command')
  const { status, message, details } = JSON.parse(outcome) as Outcome
  const code = status === 'Success' ? 0 : details?.causes?.find(({ reason }) => reason === 'ExitCode')?.message
  if (code === undefined) throw new Error(message)
  return Number(code)
}

/** Kubernetes takes only a command. Variables need `env` in the image, and a directory needs `sh`. */
function withEnvAndWorkingDir(command: readonly string[], { env = {}, workingDir, user }: ExecOptions): readonly string[] {
  if (user !== undefined) throw new Error("Kubernetes runs a command only as the container's user; leave out the user")
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`)
  return [
    ...(workingDir === undefined ? [] : ['sh', '-c', 'cd "$0" && exec "$@"', workingDir]),
    ...(variables.length === 0 ? [] : ['env', ...variables]),
    ...command,
  ]
}

async function feed(socket: WebSocket, { input, terminal }: ExecOptions): Promise<void> {
  // A failed write means that the command has ended, and its output still counts.
  const send = (to: number, data: Uint8Array) =>
    new Promise((resolve) => socket.send(Buffer.concat([Uint8Array.of(to), data]), resolve))
  const resize = ({ columns, rows }: TerminalSize) =>
    send(channel.resize, Buffer.from(JSON.stringify({ Width: columns, Height: rows })))
  if (terminal !== undefined) await resize(terminal)
  if (input === undefined) return
  for await (const item of input) {
    if (socket.readyState !== socket.OPEN) return
    if (item instanceof Uint8Array) await send(channel.stdin, item)
    else if (terminal !== undefined) await resize(item)
  }
  // A terminal's input ends with Ctrl-D.
  if (terminal !== undefined) await send(channel.stdin, Uint8Array.of(4))
  else if (socket.protocol === protocols[0]) await send(channel.close, Uint8Array.of(channel.stdin))
}
