/** Reads a command in a Compose file, such as a service's `command` or `entrypoint`. */

import { splitWords } from '../../../../base/text/split-words.js'
import { type Diagnostics, recordError, warnAt } from '../diagnostics.js'
import { readTexts, reportUnexpected, type YamlField } from '../fields.js'
import { isNothing } from '../source/source.js'
import type { SourceNode } from '../source/source-tree.js'

const expected = 'a command line or a list of its words'

/** A list is kept; a text is split by the shell's quoting rules, but no shell runs it. */
export function readCommand(field: YamlField, diagnostics: Diagnostics): readonly string[] | undefined {
  const { source } = field
  if (source.kind === 'list' && source.items.length > 0) return readTexts(field, diagnostics)
  if (source.kind !== 'scalar' || typeof source.value !== 'string') return reportUnexpected(field, expected, diagnostics)
  const split = splitWords(source.value)
  if (!split.ok) return recordError(field, split.why, diagnostics)
  if (split.words.length === 0) return reportUnexpected(field, expected, diagnostics)
  for (const operator of split.operators)
    warnAt(
      field,
      `no shell runs this: \`${operator}\` is passed as an argument; for a shell write ["sh", "-c", "…"]`,
      diagnostics,
    )
  return split.words
}

/** In Compose, an empty command or entrypoint only clears the image's default. */
export function readCommandOrEmpty(field: YamlField, diagnostics: Diagnostics): readonly string[] | undefined {
  return isEmpty(field.source) ? [] : readCommand(field, diagnostics)
}

function isEmpty(source: SourceNode): boolean {
  if (source.kind === 'list') return source.items.length === 0
  return isNothing(source) || (source.kind === 'scalar' && source.text.trim() === '')
}
