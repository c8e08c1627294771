/** Searches for a leaked text in several encodings. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Connection, ConnectionUser, Transport } from '../../lib/overlay/transport/index.js'

/** Length of the prefix searched for. Short enough that block, line or column boundaries rarely split it. */
const needleBytes = 24

/** The text's prefix as raw bytes, hex, number lists, and base64 at each alignment. */
export function tracesOf(text: string): readonly Buffer[] {
  const bytes = Buffer.from(text).subarray(0, needleBytes)
  const hex = bytes.toString('hex')
  const base64 = [0, 1, 2].map((shift) => {
    const full = Buffer.concat([Buffer.alloc(shift), bytes]).toString('base64')
    // Drop the characters at both ends that depend on neighbouring bytes.
    return full.slice(Math.ceil((shift * 8) / 6), Math.floor(((shift + bytes.length) * 8) / 6))
  })
  const texts = [
    hex,
    hex.toUpperCase(),
    hex.replace(/(..)(?!$)/g, '$1 '), // as Node prints a Buffer
    [...bytes].join(','),
    ...base64,
    ...base64.map((each) => each.replaceAll('+', '-').replaceAll('/', '_')),
  ]
  return [bytes, ...new Set(texts)].map((each) => Buffer.from(each))
}

export function hasTrace(where: Uint8Array | string, text: string): boolean {
  // Node aligns the numbers of a list in columns.
  const bytes = Buffer.from(typeof where === 'string' ? where.replace(/,\s+/g, ',') : where)
  return tracesOf(text).some((trace) => bytes.includes(trace))
}

/** Every file under these directories that shows a trace of the text. */
export function filesWith(text: string, dirs: readonly string[]): string[] {
  return filesUnder(dirs).filter((file) => hasTrace(ifThere(() => readFileSync(file)) ?? '', text))
}

export function filesUnder(dirs: readonly string[]): string[] {
  return dirs.flatMap((dir) =>
    (ifThere(() => readdirSync(dir, { withFileTypes: true })) ?? []).flatMap((entry) => {
      const path = join(dir, entry.name)
      return entry.isDirectory() ? filesUnder([path]) : entry.isFile() ? [path] : []
    }),
  )
}

/** Undefined when the file went away meanwhile, as those of a running database do. */
function ifThere<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined
    throw error
  }
}

/** Records every byte that one peer's connections send and receive, in plaintext. */
export class Recorder {
  readonly #output: Buffer[] = []

  get bytes(): Buffer {
    return Buffer.concat(this.#output)
  }

  over(transport: Transport): Transport {
    return {
      dial: async (address, credentials, signal) => this.#record(await transport.dial(address, credentials, signal)),
      listen: (address, credentials, accept) =>
        transport.listen(address, credentials, (connection) => accept(this.#record(connection))),
    }
  }

  #record(connection: Connection): Connection {
    const record = (message: Uint8Array): void => void this.#output.push(Buffer.from(message))
    const own: Pick<Connection, 'open' | 'send'> = {
      open: (user: ConnectionUser) =>
        connection.open({
          message: (bytes) => {
            record(bytes)
            user.message(bytes)
          },
          drained: () => user.drained(),
          closed: (end) => user.closed(end),
        }),
      send: (message) => {
        record(message)
        connection.send(message)
      },
    }
    return new Proxy(connection, {
      get(target, key) {
        if (key === 'open' || key === 'send') return own[key]
        const value: unknown = Reflect.get(target, key)
        return typeof value === 'function' ? value.bind(target) : value
      },
    })
  }
}
