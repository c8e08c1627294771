/** Merges a Compose service's `env_file` and `environment`, of which the latter wins, and fills in the keys that have no value. */

import { pathTo } from '../../../../model/validate.js'
import type { YamlField } from '../fields.js'
import type { ParseContext } from '../parse-context.js'
import { readEnvFiles } from '../service/env-files.js'
import { totalBytesOf } from './budget.js'
import type { LookUp } from './interpolate.js'
import { asMap } from './merge.js'
import { entryOf, isNothing, withValue } from './source.js'
import type { SourceEntry, SourceMap } from './source-tree.js'

type Service = YamlField & { readonly source: SourceMap }

/** Replaces `env_file` by entries of `environment`. Keys without a value take the shell's value. */
export function withEnvironment(field: Service, reading: ParseContext): SourceMap {
  const rest = field.source.entries.filter(({ key }) => !['env_file', 'environment'].includes(key))
  const [files, input] = [entryOf(field.source, 'env_file'), entryOf(field.source, 'environment')]
  const pairs = input && asMap(input.value)
  const own = new Map(
    pairs && withShellValues(pairs, pathTo(field.path, 'environment'), reading).entries.map((entry) => [entry.key, entry]),
  )
  // Resolves the variables that values in an `env_file` refer to. Under Compose's rules, the service's `environment` counts too.
  const outside: LookUp = (name) => {
    const value = reading.dialect === 'compose' ? own.get(name)?.value : undefined
    return reading.variables.lookUp(name) ?? (value?.kind === 'scalar' && !isNothing(value) ? value.text : undefined)
  }
  const fromFiles =
    files === undefined || isNothing(files.value)
      ? []
      : readEnvFiles({ path: pathTo(field.path, 'env_file'), line: files.line, source: files.value }, outside, reading)
  // Leave an invalid `environment` for `readService` to report.
  if (input !== undefined && pairs === undefined && !isNothing(input.value)) return { ...field.source, entries: [...rest, input] }
  const entries = new Map<string, SourceEntry>([...fromFiles.map((entry) => [entry.key, entry] as const), ...own])
  if (input === undefined && entries.size === 0) return { ...field.source, entries: rest }
  const { line } = input ?? files ?? field
  const environment: SourceEntry = {
    key: 'environment',
    line,
    value: { kind: 'map', line, entries: [...entries.values()] },
    ...(input?.merge !== undefined && { merge: input.merge }),
  }
  return { ...field.source, entries: [...rest, environment] }
}

/** Looks up the build arguments without a value. An invalid list is left for `readBuild` to report. */
export function withBuildArguments({ path, source }: Service, reading: ParseContext): SourceMap {
  const at = pathTo(pathTo(path, 'build'), 'args')
  return withValue(source, 'build', (build) =>
    build.kind !== 'map'
      ? build
      : withValue(build, 'args', (input) => {
          const pairs = asMap(input)
          return pairs === undefined ? input : withShellValues(pairs, at, reading)
        }),
  )
}

/** Looks up the keys without a value. */
export function withShellValues(pairs: SourceMap, path: string, { variables, diagnostics }: ParseContext): SourceMap {
  const entries = pairs.entries.map((entry): SourceEntry => {
    if (entry.value.kind !== 'scalar' || !isNothing(entry.value)) return entry
    const { key, line } = entry
    const at = { path: pathTo(path, key), line }
    const text = variables.valueOf(key, at, diagnostics)
    if (text === undefined) diagnostics.blanks.push({ variable: key, before: '', after: '', isInherited: true })
    const value = { ...entry.value, line, value: text ?? null, text: text ?? '' }
    diagnostics.budget.spend(totalBytesOf(value), at)
    return { ...entry, value }
  })
  return { ...pairs, entries }
}
