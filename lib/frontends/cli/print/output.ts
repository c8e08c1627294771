/** Prints the results and messages of CLI commands, as selected by `--format` and `--quiet`. */
import { isUtf8 } from 'node:buffer'
import { escapeControls, visibleJson } from '../../../base/text/escape-controls.js'
import { type InNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import { withNamespaceFlag } from '../../../model/tenants/namespace-flag.js'
import type { CliDeps } from '../deps.js'
import { type Column, type Paint, paintFor, type TextTone, table } from './print.js'

export type OutputFormat = 'table' | 'json' | 'jsonl'

export interface OutputOptions {
  readonly format: OutputFormat
  /** Only ids, in the table format. */
  readonly quiet: boolean
  readonly wide: boolean
  /** Lists begin with a column for the namespace. */
  readonly showsNamespaces?: boolean
  /** The value of `--namespace`, for the commands that messages suggest. */
  readonly hintNamespace?: string | undefined
}

/** A line may begin with a coloured sign. */
type Line = string | { readonly sign: string; readonly tone: TextTone; readonly text: string }

/** One line, or a list of lines. A line feed within a line is shown as `^J`, because it can only come from a user's text. */
export type OutputLines = Line | readonly Line[]

/**
 * Data goes to stdout and messages go to stderr. With `json`, stdout holds exactly one JSON value. Control characters are shown
 * as text here, so commands need not escape anything.
 */
export class Output {
  readonly options: OutputOptions
  readonly paint: Paint
  readonly #deps: CliDeps

  constructor(deps: CliDeps, options: OutputOptions) {
    this.#deps = deps
    this.options = options
    this.paint = paintFor(deps.stdout, deps.env)
  }

  /** Prints a message for the user on stderr. */
  print(text: OutputLines): void {
    this.#deps.stderr.write(withNamespaceFlag(this.#format(text), this.options.hintNamespace))
  }

  /** Prints a warning on stderr. It can be passed as `onWarning`. */
  readonly warn = (text: string): void => this.print(`warning: ${text}`)

  /** Prints another program's line on stderr. */
  quote(text: string): void {
    this.#deps.stderr.write(this.#format(text))
  }

  list<Item>(
    list: { readonly items: readonly Item[]; readonly version: number; readonly stale: boolean },
    columns: readonly Column<Item>[],
    idOf: (item: Item) => string,
  ): void {
    const { stale } = list
    if (stale) this.printStale()
    const { format, quiet, showsNamespaces } = this.options
    const items = showsNamespaces ? byNamespace(list.items) : list.items
    if (format === 'json') this.#json({ ...list, items })
    else if (format === 'jsonl') for (const item of items) this.#json(stale ? { ...item, stale } : item)
    else if (quiet) for (const item of items) this.#text(this.#format(idOf(item)))
    else
      this.#text(
        table(items, showsNamespaces ? [namespaceColumn, ...columns] : columns, { width: this.tableWidth, paint: this.paint }),
      )
  }

  /** One response: `text` in the table format, `id` alone when quiet. */
  value(value: object, text: OutputLines, id: OutputLines): void {
    if (this.options.format !== 'table') this.#json(value)
    else this.#text(this.#format(this.options.quiet ? id : text))
  }

  /** Prints one item of a stream, such as a log line or an event. */
  line(value: object, text: OutputLines): void {
    if (this.options.format !== 'table') this.#json(value)
    else this.#text(this.#format(text))
  }

  /** Resolves when stdout and stderr can accept more output (backpressure). */
  async ready(): Promise<void> {
    await this.#deps.stdout.ready()
    await this.#deps.stderr.ready()
  }

  /** Prints a whole object as JSON, indented in every format except `jsonl`. */
  json(value: object): void {
    this.#text(`${visibleJson(JSON.stringify(value, jsonValue, this.options.format === 'jsonl' ? 0 : 2))}\n`)
  }

  /** Prints one piece of a long response. The caller is responsible for the format. */
  part(text: string): void {
    this.#text(visibleJson(text)) // the cells of a table are escaped already
  }

  /** Columns of the terminal that a table may take; undefined: as many as it needs. */
  get tableWidth(): number | undefined {
    return this.options.wide ? undefined : this.#deps.stdout.columns
  }

  /** A pipe receives the exact bytes. A terminal receives their lines as text. */
  bytes(bytes: Uint8Array): void {
    const { stdout } = this.#deps
    stdout.write(stdout.isTTY ? new TextDecoder().decode(bytes).split(/\r?\n/).map(escapeControls).join('\n') : bytes)
  }

  printStale(): void {
    this.print('(stale: this manager has no quorum)')
  }

  #format(text: OutputLines): string {
    const show = (line: Line): string =>
      typeof line === 'string' ? escapeControls(line) : `${this.paint(line.tone, line.sign)} ${escapeControls(line.text)}`
    return `${[text].flat().map(show).join('\n')}\n`
  }

  #json(value: unknown): void {
    this.#text(`${visibleJson(JSON.stringify(value, jsonValue))}\n`)
  }

  #text(text: string): void {
    this.#deps.stdout.write(text)
  }
}

export const namespaceColumn: Column<unknown> = { head: 'NAMESPACE', text: (item) => namespaceOf(item as InNamespace) }

/** Keeps the order within each namespace. */
function byNamespace<Item>(items: readonly Item[]): readonly Item[] {
  const { text } = namespaceColumn
  return [...items].sort((a, b) => (text(a) < text(b) ? -1 : Number(text(a) > text(b))))
}

function jsonValue(this: Readonly<Record<string, unknown>>, key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return String(value)
  const bytes = this[key] // `Buffer.toJSON` has already turned `value` into a list of numbers
  return bytes instanceof Uint8Array ? bytesAsJson(bytes) : value
}

/** Returns a string for valid UTF-8, otherwise `{ base64 }`. */
export function bytesAsJson(bytes: Uint8Array): string | { readonly base64: string } {
  const buffer = Buffer.from(bytes) // `TextDecoder` would drop a byte order mark
  return isUtf8(buffer) ? buffer.toString() : { base64: buffer.toString('base64') }
}
