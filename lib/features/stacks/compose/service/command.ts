import { type Findings, recordError, warn } from '../diagnostics.js'
import { type Field, readTexts, wrong } from '../fields.js'
import { isNothing } from '../source/source.js'
import type { Source } from '../source/source-tree.js'
import { splitWords } from '../values/words.js'

const expected = 'a command line or a list of its words'

/** A list is kept; a text is split by the shell's quoting rules, but no shell runs it. */
export function readCommand(field: Field, findings: Findings): readonly string[] | undefined {
  const { source } = field
  if (source.kind === 'list' && source.items.length > 0) return readTexts(field, findings)
  if (source.kind !== 'scalar' || typeof source.value !== 'string') return wrong(field, expected, findings)
  const split = splitWords(source.value)
  if (!split.ok) return recordError(field, split.why, findings)
  if (split.words.length === 0) return wrong(field, expected, findings)
  for (const operator of split.operators)
    warn(field, `no shell runs this: \`${operator}\` is passed as an argument; for a shell write ["sh", "-c", "…"]`, findings)
  return split.words
}

/** In Compose, an empty command or entrypoint only clears the image's default. */
export function readCommandOrEmpty(field: Field, findings: Findings): readonly string[] | undefined {
  return isEmpty(field.source) ? [] : readCommand(field, findings)
}

function isEmpty(source: Source): boolean {
  if (source.kind === 'list') return source.items.length === 0
  return isNothing(source) || (source.kind === 'scalar' && source.text.trim() === '')
}
