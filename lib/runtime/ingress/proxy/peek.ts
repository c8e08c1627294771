import type { Socket } from 'node:net'

/**
 * Reads a paused client's first bytes until `evaluate` returns a result, and puts all of them back. The client stays paused.
 * Resolves with undefined if the time is up, or the client has ended before a result.
 * @param evaluate Gets all bytes so far. It bounds them by deciding.
 */
export function peek<T>(client: Socket, timeoutMs: number, evaluate: (bytes: Buffer) => T | undefined): Promise<T | undefined> {
  return new Promise((resolve) => {
    let bytes: Buffer | undefined
    const settle = (result?: T): void => {
      clearTimeout(timer)
      client.pause().off('data', take).off('end', giveUp).off('close', giveUp)
      if (bytes !== undefined && client.readable) client.unshift(bytes)
      resolve(result)
    }
    const take = (chunk: Buffer): void => {
      bytes = bytes === undefined ? chunk : Buffer.concat([bytes, chunk])
      const result = evaluate(bytes)
      if (result !== undefined) settle(result)
    }
    const giveUp = (): void => settle()
    const timer = setTimeout(giveUp, timeoutMs).unref()
    client.on('data', take).on('end', giveUp).on('close', giveUp).resume()
  })
}

/** Undefined while the bytes are too few to tell. */
export function beginsWith(bytes: Buffer, start: Buffer): boolean | undefined {
  const length = Math.min(bytes.length, start.length)
  if (bytes.compare(start, 0, length, 0, length) !== 0) return false
  return length === start.length ? true : undefined
}
