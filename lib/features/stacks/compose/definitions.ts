/** Helpers for the top-level `secrets`, `configs`, `networks` and `volumes` of a Compose file. */
import { pathTo } from '../../../model/validate.js'
import type { Diagnostics } from './diagnostics.js'
import { readFlag, readText, reportUnexpected, type YamlField } from './fields.js'
import { type FieldValues, mapOf } from './readers.js'
import { isNothing } from './source/source.js'
import type { SourceNode } from './source/source-tree.js'

/** The entries under a top-level key. They are read first, because services earlier in the file may refer to them. */
export function definitionsOf(
  root: SourceNode,
  key: 'secrets' | 'configs' | 'networks' | 'volumes',
  diagnostics: Diagnostics,
): readonly (YamlField & { readonly key: string })[] {
  const entry = root.kind === 'map' ? root.entries.find((each) => each.key === key) : undefined
  if (entry === undefined || isNothing(entry.value)) return []
  if (entry.value.kind !== 'map') {
    reportUnexpected({ path: key, line: entry.line, source: entry.value }, `a map of ${key}`, diagnostics)
    return []
  }
  return entry.value.entries.map(({ key: name, line, value }) => ({ key: name, path: pathTo(key, name), line, source: value }))
}

/**
 * The keys that every definition has. `external: {name: NAME}` is the older syntax for both.
 *
 * @composeKeys networks.external volumes.external secrets.external configs.external
 * - `name`: This is the older way to give the name of an external object.
 */
export const identityKeys = {
  name: readText,
  external: (field: YamlField, diagnostics: Diagnostics) =>
    field.source.kind === 'map' ? mapOf({ name: readText })(field, diagnostics) : (readFlag(field, diagnostics) ?? true),
}

/** A definition's name in the cluster, and whether the object must already exist there. */
export function identityOf(
  { name, external = false }: FieldValues<typeof identityKeys>,
  key: string,
  stack: string,
): { readonly name: string; readonly isExternal: boolean } {
  if (external === false) return { name: name ?? `${stack}_${key}`, isExternal: false }
  return { name: name ?? (external === true ? key : (external.name ?? key)), isExternal: true }
}
