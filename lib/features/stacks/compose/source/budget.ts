/**
 * A single limit on how far a stack's Compose files may expand while they are parsed. Aliases, `extends`, `include`, env files,
 * variables and port ranges can each multiply a small file, so a limit on the file's size alone bounds neither time nor memory.
 */
import type { Place } from '../../../../model/stacks/note.js'
import type { SourceList, SourceMap, SourceNode } from './source-tree.js'

/** About 500,000 values, which take a few seconds and 300 MB to print. The largest public stacks use a fiftieth of this. */
export const budgetBytes = 64 * 1024 * 1024
/** What a value costs besides its text. */
export const valueBytes = 128
/** Readers recurse, so a deeper value could exhaust the stack. */
export const depthMax = 64

/**
 * Thrown instead of being collected like other errors, because continuing to parse would take the time that the budget is meant
 * to save.
 */
export class OverBudgetError extends Error {
  readonly location: Place

  constructor({ path, line }: Place, reason: string) {
    super(reason)
    this.location = { path, line }
  }
}

export class ParseBudget {
  #leftBytes = budgetBytes

  /** @throws {OverBudgetError} */
  spend(bytes: number, place: Place): void {
    this.#leftBytes -= bytes
    if (this.#leftBytes >= 0) return
    const limit = `${budgetBytes / 1024 / 1024} MiB, counting ${valueBytes} bytes for each value`
    throw new OverBudgetError(
      place,
      `with its aliases, variables, ranges and other files, the stack grows past ${limit}; split it`,
    )
  }
}

/** The parsers of services and other definitions never look deeper than this. Only merging and comparing do. */
const readDepth = 8

/** The depth and size of a value once its YAML aliases are expanded. */
interface Extent {
  readonly depth: number
  /** At index n, the size of the value's first n levels. The last item is the size of the whole value. */
  readonly sizes: readonly number[]
}

const extents = new WeakMap<SourceNode, Extent>()

/** Takes time in proportion to the values not measured before. Measure an anchor before its aliases, so the recursion stays flat. */
export function depthOf(source: SourceNode): number {
  return source.kind === 'scalar' ? 0 : extentOf(source).depth
}

/** The cost of walking the whole value. Index `readDepth + 1` is the last item of `Extent.sizes`, which has no depth limit. */
export function totalBytesOf(source: SourceNode): number {
  return sizeAt(source, readDepth + 1)
}

/** The cost of parsing the value, which visits only its first `readDepth` levels. */
export function readBytesOf(source: SourceNode): number {
  return sizeAt(source, readDepth)
}

function sizeAt(source: SourceNode, levels: number): number {
  return source.kind === 'scalar' ? valueBytes + source.text.length : (extentOf(source).sizes[levels] as number)
}

function extentOf(source: SourceList | SourceMap): Extent {
  const known = extents.get(source)
  if (known !== undefined) return known
  const parts = source.kind === 'list' ? source.items : source.entries.map(({ value }) => value)
  const ownBytes = source.kind === 'list' ? valueBytes : source.entries.reduce((sum, { key }) => sum + key.length, valueBytes)
  const sizes = Array.from({ length: readDepth + 2 }, (_, levels) => {
    const inner = levels > readDepth ? levels : levels - 1
    return levels === 0 ? 0 : parts.reduce((sum, part) => sum + sizeAt(part, inner), ownBytes)
  })
  const extent = { depth: 1 + parts.reduce((deepest, part) => Math.max(deepest, depthOf(part)), 0), sizes }
  extents.set(source, extent)
  return extent
}
