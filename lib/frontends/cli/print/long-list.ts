/** Prints a list of any length as its items arrive, without holding the whole list in memory. */
import { abortable } from '../../../base/async/abort.js'
import { escapeControls } from '../../../base/text/escape-controls.js'
import { FailureInJson, jsonFailure } from '../failure.js'
import type { CliSession } from '../session.js'
import { type Column, TableRows } from './print.js'

/**
 * Size of one write. Table columns are aligned within a piece. Smaller pieces cost more system calls, larger ones more memory.
 */
const pieceCharacters = 64 * 1024

export interface LongList<Item> {
  readonly columns: readonly Column<Item>[]
  readonly idOf: (item: Item) => string
  /** Converts an item to its JSON form. */
  readonly jsonOf: (item: Item) => object
}

/** Turns items into text, piece by piece. */
interface Writer<Item> {
  add(item: Item): void
  /** The number of buffered characters. */
  readonly length: number
  take(): string
}

/** @throws {FailureInJson} when reading the items fails after some of them were printed as JSON; else what reading them throws */
export async function printLongList<Item extends { readonly version: number }>(
  { output, signal }: CliSession,
  items: AsyncIterable<Item>,
  { columns, idOf, jsonOf }: LongList<Item>,
): Promise<void> {
  const { format, quiet } = output.options
  const json = format === 'json' ? new JsonList(jsonOf) : undefined
  const writer: Writer<Item> =
    json ??
    (format === 'jsonl'
      ? new Lines<Item>((item) => JSON.stringify(jsonOf(item)))
      : quiet
        ? new Lines<Item>((item) => escapeControls(idOf(item)))
        : new TableRows(columns, { width: output.tableWidth, paint: output.paint }))
  try {
    for await (const item of items) {
      writer.add(item)
      if (writer.length < pieceCharacters) continue
      output.part(writer.take())
      // Respect backpressure: a pager such as `less` may stop reading for a long time.
      await abortable(output.ready(), signal, 'list')
    }
  } catch (error) {
    const reason: unknown = signal.aborted ? signal.reason : error
    if (json === undefined || json.isEmpty) throw reason
    output.part(json.take() + json.broken(reason))
    throw new FailureInJson(reason)
  }
  output.part(writer.take() + (json?.end() ?? ''))
}

class Lines<Item> implements Writer<Item> {
  readonly #textOf: (item: Item) => string
  #text = ''

  constructor(textOf: (item: Item) => string) {
    this.#textOf = textOf
  }

  get length(): number {
    return this.#text.length
  }

  add(item: Item): void {
    this.#text += `${this.#textOf(item)}\n`
  }

  take(): string {
    const text = this.#text
    this.#text = ''
    return text
  }
}

/** Always produces one valid JSON value: `{ "items", "version", "stale" }`, or `{ "items", "error" }` if reading fails part way. */
class JsonList<Item extends { readonly version: number }> implements Writer<Item> {
  readonly #jsonOf: (item: Item) => object
  #text = ''
  #version = 0
  isEmpty = true

  constructor(jsonOf: (item: Item) => object) {
    this.#jsonOf = jsonOf
  }

  get length(): number {
    return this.#text.length
  }

  add(item: Item): void {
    this.#text += `${this.isEmpty ? '{"items":[' : ','}${JSON.stringify(this.#jsonOf(item))}`
    this.isEmpty = false
    this.#version = Math.max(this.#version, item.version)
  }

  take(): string {
    const text = this.#text
    this.#text = ''
    return text
  }

  end(): string {
    return `${this.isEmpty ? '{"items":[' : ''}],"version":${this.#version},"stale":false}\n`
  }

  broken(error: unknown): string {
    return `],${JSON.stringify(jsonFailure(error)).slice(1)}\n`
  }
}
