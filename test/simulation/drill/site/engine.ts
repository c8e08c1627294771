/**
 * A minimal Docker API client with which the drill (the chaos test) sees what really runs on a host. It uses the engine's Unix
 * socket, so it works while the host's network is cut.
 */
import { type IncomingMessage, request } from 'node:http'
import { buffer } from 'node:stream/consumers'

export interface Container {
  readonly id: string
  /** The service's name in the Compose file, after its namespace if it has one. */
  readonly service: string
  readonly isRunning: boolean
  readonly labels: Readonly<Record<string, string>>
}

interface Listed {
  readonly Id: string
  readonly State: string
  readonly Labels: Record<string, string>
}

export class Engine {
  readonly #socket: () => string | undefined

  /** @param socket Gives undefined while the host is off. */
  constructor(socket: () => string | undefined) {
    this.#socket = socket
  }

  async isResponsive(): Promise<boolean> {
    return (await this.call('GET', '/_ping')) !== undefined
  }

  /** Undefined if the engine does not answer. */
  async containers(): Promise<readonly Container[] | undefined> {
    return (await this.get<Listed[]>('/containers/json?all=1'))?.map(({ Id, State, Labels }) => ({
      id: Id.slice(0, 12),
      service: [Labels['skein.namespace'], Labels['skein.service.name']?.replace(/^shop_/, '') ?? 'unknown']
        .filter(Boolean)
        .join('/'),
      isRunning: State === 'running',
      labels: Labels,
    }))
  }

  /** The command's standard output, or undefined if it failed. */
  async exec(container: string, command: readonly string[]): Promise<string | undefined> {
    const created = await this.call('POST', `/containers/${container}/exec`, { Cmd: command, AttachStdout: true })
    if (created === undefined) return undefined
    const { Id } = JSON.parse(created.toString()) as { Id: string }
    const frames = await this.call('POST', `/exec/${Id}/start`, { Detach: false, Tty: false })
    const ended = await this.get<{ ExitCode: number | null }>(`/exec/${Id}/json`)
    return frames === undefined || ended?.ExitCode !== 0 ? undefined : unframe(frames)
  }

  async get<T>(path: string): Promise<T | undefined> {
    const body = await this.call('GET', path)
    return body && (JSON.parse(body.toString()) as T)
  }

  /** Undefined after any failure. */
  async call(method: string, path: string, body?: object): Promise<Buffer | undefined> {
    const socketPath = this.#socket()
    if (socketPath === undefined) return undefined
    const options = { socketPath, method, path, agent: false, headers: { 'content-type': 'application/json' } }
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request({ ...options, signal: AbortSignal.timeout(15_000) }, resolve)
          .on('error', reject)
          .end(JSON.stringify(body))
      })
      const responseText = await buffer(response)
      return (response.statusCode ?? 500) < 300 ? responseText : undefined
    } catch {
      // The drill stops engines at any moment.
      return undefined
    }
  }
}

/** Each frame has eight bytes of header, of which the last four are its length. */
function unframe(frames: Buffer): string {
  const parts = []
  for (let at = 0; at + 8 <= frames.length; at += 8 + frames.readUInt32BE(at + 4))
    parts.push(frames.subarray(at + 8, at + 8 + frames.readUInt32BE(at + 4)))
  return Buffer.concat(parts).toString()
}
