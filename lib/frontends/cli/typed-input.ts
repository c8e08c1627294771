/** This process's standard input, as the input of a remote command. */
import { fstatSync } from 'node:fs'
import { PassThrough } from 'node:stream'
import type { TerminalSize } from '../../model/tasks/task-io.js'

export interface TypedInput {
  readonly items: AsyncIterable<Uint8Array | TerminalSize>
  /** Stops reading and restores the terminal. */
  close(): void
}

/** In `raw` mode a terminal passes on every key, including Ctrl-C, and each change of its size. */
export function openInput(mode: 'raw' | 'plain'): TypedInput {
  const { stdin, stdout } = process
  const isRaw = mode === 'raw' && stdin.isTTY
  const items = new PassThrough({ objectMode: true })
  const resized = (): void => {
    if (items.writable && stdout.columns > 0 && stdout.rows > 0) items.write({ columns: stdout.columns, rows: stdout.rows })
  }
  if (isRaw) stdin.setRawMode(true)
  if (isRaw) stdout.on('resize', resized)
  items.on('error', () => {}) // its reader sees the error
  // Pass read errors on. Ending the stream normally would make truncated input look complete.
  stdin.on('error', (error) => items.destroy(error)).pipe(items)
  return {
    items,
    close() {
      stdout.off('resize', resized)
      stdin.unpipe(items)
      if (isRaw) stdin.setRawMode(false)
      items.end()
    },
  }
}

export function isRedirected(): boolean {
  try {
    const stats = fstatSync(0)
    return stats.isFile() || stats.isFIFO()
  } catch {
    return false // a process on Windows may have no stdin
  }
}
