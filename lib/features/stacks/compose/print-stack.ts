/**
 * Prints a stack's merged Compose files as one YAML file, which gives the same stack when it is deployed from the first file's
 * directory.
 */
import { Scalar, stringify } from 'yaml'
import { relative, resolve } from '../../../base/paths.js'
import type { LineIndex } from './source/line-index.js'
import { isUserExtensionKey } from './source/source.js'
import type { SourceMap, SourceNode, SourceScalar } from './source/source-tree.js'

/**
 * Matches the keys whose values are file paths. Nested keys are joined with `/`, and the items of a list have the key of the
 * list.
 */
const pathKeys =
  /^\/(?:(?:secrets|configs)\/[^/]+\/file|services\/[^/]+\/(?:build|build\/context|working_dir|label_file|env_file|env_file\/path))$/
const mountKeys = /^\/services\/[^/]+\/volumes(?:\/source)?$/
/** Shared values below this depth stay YAML aliases. Expanding them at any depth could take exponential time. */
const expandedDepth = 4

/** @param base Paths are printed relative to this directory. With null they are absolute. */
export function printStack(root: SourceMap, lines: LineIndex, base: string | null = lines.dirOf(1)): string {
  const done = new Map<SourceNode, unknown>()
  const plain = (source: SourceNode, keys: string, depth: number): unknown => {
    if (source.kind === 'scalar') return scalarOf(source, keys, lines, base)
    if (depth > expandedDepth && done.has(source)) return done.get(source)
    const value =
      source.kind === 'list'
        ? source.items.map((item) => plain(item, keys, depth + 1))
        : new Map(source.entries.map(({ key, value }) => [quoteIfNeeded(key), plain(value, `${keys}/${key}`, depth + 1)]))
    done.set(source, value)
    return value
  }
  const entries = root.entries.filter(({ key }) => !isUserExtensionKey(key))
  const text = stringify(plain({ ...root, entries }, '', 0), { lineWidth: 0, compat: 'yaml-1.1', doubleQuotedAsJSON: true })
  // JSON quoting does not escape these invisible characters. `quoteIfNeeded` has put every string that has them in double quotes,
  // where escapes are valid.
  return text.replace(/[\x7f-\x9f\p{Cf}\p{Zl}\p{Zp}]/gu, (each) => {
    const hex = (each.codePointAt(0) as number).toString(16)
    return hex.length > 4 ? `\\U${hex.padStart(8, '0')}` : `\\u${hex.padStart(4, '0')}`
  })
}

/** Quotes a text that a block of YAML or a terminal would change: one with invisible characters, or with spaces at a line's edge. */
function quoteIfNeeded(text: string): unknown {
  if (!/[^\P{Cc}\n]|[\p{Cf}\p{Zl}\p{Zp}]|^\s|[^\S\n](?:\n|$)/u.test(text)) return text
  return Object.assign(new Scalar(text), { type: Scalar.QUOTE_DOUBLE })
}

function scalarOf({ value, text, line }: SourceScalar, keys: string, lines: LineIndex, base: string | null): unknown {
  // `1.10` and `0440` would change their meaning if they were printed as numbers.
  if (typeof value !== 'string') return value === null || String(value) === text ? value : text
  const isRelative = pathKeys.test(keys) ? !/^[/~]|:/.test(text) : mountKeys.test(keys) && text.startsWith('.')
  const dir = lines.dirOf(line)
  const move = (path: string): string => (base === null ? resolve(dir, path) : `./${relative(base, resolve(dir, path))}`)
  const moved = isRelative && dir !== base ? text.replace(/^[^:]*/, move) : text
  return quoteIfNeeded(moved.replaceAll('$', () => '$$'))
}
