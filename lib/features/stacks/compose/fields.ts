/**
 * Readers for the basic value types of a Compose file. They record errors in `diagnostics`, with the path and line, instead of
 * throwing.
 */

import { nearest } from '../../../base/text/nearest.js'
import { pathTo } from '../../../model/validate.js'
import { type Diagnostics, reportNoEffect } from './diagnostics.js'
import type { IgnoredKeys } from './keys.js'
import { isNothing } from './source/source.js'
import type { SourceNode } from './source/source-tree.js'
import { parseDurationMs } from './values/duration.js'
import { parseMemoryBytes } from './values/memory.js'

/** A value with its location in the file. Every reader returns undefined after recording a problem. */
export interface YamlField {
  readonly path: string
  readonly line: number
  readonly source: SourceNode
}

export type KeyReaders = Readonly<Record<string, (field: YamlField) => void>>

/**
 * Reads a map by calling the reader of each honoured key. Other keys of the specification are reported, and unknown keys are
 * errors. Extension keys (`x-`) are ignored, except `x-skein-`.
 */
export function readMap(field: YamlField, honoured: KeyReaders, known: IgnoredKeys, diagnostics: Diagnostics): void {
  if (field.source.kind !== 'map') {
    reportUnexpected(field, 'a map', diagnostics)
    return
  }
  for (const { key, line, value } of field.source.entries) {
    const child = { path: pathTo(field.path, key), line, source: value }
    if (Object.hasOwn(honoured, key)) honoured[key]?.(child)
    else if (Object.hasOwn(known, key)) {
      // An empty key requests no feature, so there is nothing to report.
      if (!isNothing(value)) reportNoEffect(child, known[key] as string, diagnostics)
    } else if (!key.startsWith('x-') || key.startsWith('x-skein-')) {
      const meant = meantWord(key, [...Object.keys(honoured), ...Object.keys(known)])
      const cure = key.startsWith('x-')
        ? 'remove it, because `x-skein-` is reserved for skein'
        : 'remove it, or begin it with `x-`'
      const hint = meant === undefined ? cure : `did you mean \`${meant}\`?`
      diagnostics.problems.push({ path: child.path, line, why: `unknown key; ${hint}` })
    }
  }
}

export function readText(field: YamlField, diagnostics: Diagnostics): string | undefined {
  const { source } = field
  if (source.kind === 'scalar' && typeof source.value === 'string' && source.value !== '') return source.value
  return reportUnexpected(field, 'a text', diagnostics)
}

export function readTexts(field: YamlField, diagnostics: Diagnostics): readonly string[] | undefined {
  if (field.source.kind !== 'list') return reportUnexpected(field, 'a list of texts', diagnostics)
  const texts: string[] = []
  for (const [index, source] of field.source.items.entries()) {
    const item = { path: pathTo(field.path, index), line: source.line, source }
    if (source.kind === 'scalar' && typeof source.value === 'string') texts.push(source.value)
    else
      reportUnexpected(
        item,
        source.kind === 'scalar' && source.value !== null ? `a text; write '${source.text}' in quotes` : 'a text',
        diagnostics,
      )
  }
  return texts.length === field.source.items.length ? texts : undefined
}

/** Reads a boolean. Accepts strings, because `${EXTERNAL}` yields one, and the YAML 1.1 forms such as `yes` and `off`. */
export function readFlag(field: YamlField, diagnostics: Diagnostics): boolean | undefined {
  const text = field.source.kind === 'scalar' ? field.source.text.toLowerCase() : ''
  if (['true', 'yes', 'on'].includes(text)) return true
  return ['false', 'no', 'off'].includes(text) ? false : reportUnexpected(field, 'true or false', diagnostics)
}

/** Reads a non-negative integer. Accepts strings, because `${REPLICAS}` yields one. */
export function readCount(field: YamlField, diagnostics: Diagnostics): number | undefined {
  const { source } = field
  const text = source.kind === 'scalar' && typeof source.value !== 'boolean' ? source.text : ''
  const count = /^\d{1,15}$/.test(text) ? Number(text) : undefined
  return count ?? reportUnexpected(field, 'a whole number from 0', diagnostics)
}

/** Milliseconds. */
export function readDuration(field: YamlField, diagnostics: Diagnostics): number | undefined {
  const durationMs = field.source.kind === 'scalar' ? parseDurationMs(field.source.text) : undefined
  return durationMs ?? reportUnexpected(field, 'a duration with a unit, as 10s or 1m30s', diagnostics)
}

export function readMemory(field: YamlField, diagnostics: Diagnostics): number | undefined {
  const bytes = field.source.kind === 'scalar' ? parseMemoryBytes(field.source.text) : undefined
  return bytes ?? reportUnexpected(field, 'an amount of memory, as 64M or 1.5gb', diagnostics)
}

export function readCpus(field: YamlField, diagnostics: Diagnostics): number | undefined {
  const text = field.source.kind === 'scalar' ? field.source.text : ''
  const cpus = /^(?:\d{1,9}(?:\.\d{0,9})?|\.\d{1,9})$/.test(text) ? Number(text) : undefined
  return cpus ?? reportUnexpected(field, "a number of CPUs, as '0.5'", diagnostics)
}

/**
 * Reads a map `KEY: value` or a list of `KEY=value`. `missing` supplies the value for a key without one, or returns undefined to
 * omit the key. Numbers and booleans are taken as written.
 */
export function readPairs(
  field: YamlField,
  missing: (name: string) => string | undefined,
  diagnostics: Diagnostics,
): Readonly<Record<string, string>> | undefined {
  const pairs = new Map<string, string>()
  const set = (name: string, value: string | undefined): void => {
    const found = value ?? missing(name)
    if (found !== undefined) pairs.set(name, found)
  }
  const { source } = field
  if (source.kind === 'map') {
    for (const { key, line, value } of source.entries) {
      if (value.kind === 'scalar') set(key, value.value === null ? undefined : value.text)
      else reportUnexpected({ path: pathTo(field.path, key), line, source: value }, 'a text or a number', diagnostics)
    }
  } else if (source.kind === 'list') {
    for (const [index, item] of source.items.entries()) {
      const text = item.kind === 'scalar' && typeof item.value === 'string' ? item.value : undefined
      const equals = text?.indexOf('=') ?? -1
      if (text === undefined || text === '' || equals === 0) {
        reportUnexpected({ path: pathTo(field.path, index), line: item.line, source: item }, 'KEY=VALUE', diagnostics)
      } else if (equals < 0) set(text, undefined)
      else set(text.slice(0, equals), text.slice(equals + 1))
    }
  } else {
    return reportUnexpected(field, 'a map or a list of KEY=VALUE', diagnostics)
  }
  return Object.fromEntries(pairs)
}

/** Reads one of `choices`. The error for a near miss suggests the closest choice. */
export function readChoice<Choice extends string>(
  field: YamlField,
  choices: readonly Choice[],
  diagnostics: Diagnostics,
): Choice | undefined {
  const text = field.source.kind === 'scalar' ? field.source.text : undefined
  const choice = choices.find((each) => each === text)
  if (choice !== undefined) return choice
  const meant = text === undefined ? undefined : meantWord(text, choices)
  return reportUnexpected(field, choices.join(', '), diagnostics, meant === undefined ? '' : `; did you mean \`${meant}\`?`)
}

export function reportUnexpected(
  { path, line, source }: YamlField,
  expected: string,
  diagnostics: Diagnostics,
  hint = '',
): undefined {
  diagnostics.problems.push({ path, line, why: `expected ${expected}, got ${describeSource(source)}${hint}` })
  return undefined
}

function describeSource(source: SourceNode): string {
  if (source.kind !== 'scalar') return `a ${source.kind}`
  if (source.value === null) return 'nothing'
  return typeof source.value === 'string' ? JSON.stringify(source.value.slice(0, 60)) : source.text
}

/** Compose's words are long, so a user may also have abbreviated one, as in `env` for `environment`. */
export function meantWord(typed: string, known: readonly string[]): string | undefined {
  return known.find((word) => typed.length >= 3 && word.startsWith(typed.toLowerCase())) ?? nearest(typed, known)
}
