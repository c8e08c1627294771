/** Prints task logs. A pipe receives the exact bytes. A terminal receives no control sequences except colours. */

import { escapeControls } from '../../../base/text/escape-controls.js'
import type { LogLine } from '../../../protocol/contract/insight/logs.js'
import type { CliDeps, TextSink } from '../deps.js'
import { hasColours } from './print.js'

type Stream = LogLine['stream']

const esc = '\u001b'
/** A colour or another way to show characters: SGR, ECMA-48 §8.3.117. */
const style = new RegExp(`${esc}\\[[\\d;:]*m`, 'g')
const plainStyle = `${esc}[0m`

export class LogPrinter {
  readonly #deps: Pick<CliDeps, 'stdout' | 'stderr' | 'env'>
  /** For each stream, the task whose last printed line is still incomplete. */
  readonly #open = new Map<Stream, string>()

  constructor(deps: Pick<CliDeps, 'stdout' | 'stderr' | 'env'>) {
    this.#deps = deps
  }

  /** Writes a line, after its prefix, to the stream that the task wrote it to. */
  print(prefix: string, line: LogLine): void {
    const { task, stream, continues, text, bytes } = line
    const sink = this.#deps[stream]
    const isRest = this.#open.get(stream) === task
    if (!isRest) this.#endLine(stream)
    const start = isRest ? '' : prefix
    const end = continues === true ? '' : '\n'
    if (sink.isTTY) sink.write(`${start}${forTerminal(text, hasColours(sink, this.#deps.env))}${end}`)
    else if (bytes === undefined) sink.write(`${start}${text}${end}`)
    else writeEach(sink, [start, bytes, end])
    if (continues === true) this.#open.set(stream, task)
    else this.#open.delete(stream)
  }

  /** Terminates any incomplete line. */
  end(): void {
    for (const stream of [...this.#open.keys()]) this.#endLine(stream)
  }

  #endLine(stream: Stream): void {
    if (this.#open.delete(stream)) this.#deps[stream].write('\n')
  }
}

function writeEach(sink: TextSink, parts: readonly (string | Uint8Array)[]): void {
  for (const part of parts) if (part.length > 0) sink.write(part)
}

/**
 * Makes a line safe for a terminal. Colours are kept and reset at the end of the line, or removed if `colours` is false. Other
 * control characters are shown as text, as `cat -v` does: `^[` for ESC.
 */
export function forTerminal(line: string, colours: boolean): string {
  const text = line.endsWith('\r') ? line.slice(0, -1) : line // Windows line endings
  const styles = text.match(style) ?? []
  const parts = text.split(style).map(escapeControls)
  if (!colours || styles.length === 0) return parts.join('')
  return `${parts.map((part, index) => `${part}${styles[index] ?? ''}`).join('')}${plainStyle}`
}
