import { type Field, wrong } from './fields.js'
import { type Findings, pathTo } from './notes.js'
import { isNothing, type Source } from './source.js'

/** The entries under a top-level key. They are read first, because services earlier in the file may refer to them. */
export function definitionsOf(
  root: Source,
  key: 'secrets' | 'configs' | 'networks',
  findings: Findings,
): readonly (Field & { readonly key: string })[] {
  const entry = root.kind === 'map' ? root.entries.find((each) => each.key === key) : undefined
  if (entry === undefined || isNothing(entry.value)) return []
  if (entry.value.kind !== 'map') {
    wrong({ path: key, line: entry.line, source: entry.value }, `a map of ${key}`, findings)
    return []
  }
  return entry.value.entries.map(({ key: name, line, value }) => ({ key: name, path: pathTo(key, name), line, source: value }))
}
