/**
 * Types and builders for the table of `skein service` flags. A setting ties one flag to a path in the service spec, and defines
 * how its value is parsed and displayed.
 */

import { InvalidArgumentError } from 'commander'
import { commandText } from '../../../base/text/command-text.js'
import { splitWords } from '../../../base/text/split-words.js'
import { count, cpus, duration, memoryBytes, pairOf } from '../flags.js'
import { durationText, memoryText } from '../print/print.js'

/** The context needed to parse a flag's value. */
export interface FlagContext {
  readonly cwd: string
  readonly env: Readonly<Record<string, string | undefined>>
}

interface Common {
  /** The flag without dashes. It also names the setting in printed differences. */
  readonly flag: string
  readonly short?: string
  /** Empty for a flag without a value. */
  readonly placeholder: string
  /** The heading in the help. */
  readonly group?: string
  readonly description: string
  /** The setting's path in a `ServiceSpec`. */
  readonly path: readonly string[]
}

export interface ValueSetting extends Common {
  readonly kind: 'value'
  /** The default, as text. */
  readonly fallback: string
  /** @throws {InvalidArgumentError} */
  readonly parse: (text: string, context: FlagContext) => unknown
  readonly show: (value: unknown) => string
  /** Paths that are removed before the value is set. */
  readonly clears?: readonly string[]
  readonly choices?: readonly string[]
  /** Values that clear the setting in an update. Without them a limit could never be removed. */
  readonly none?: readonly string[]
  /** The path to remove when the setting is cleared, if its sibling settings are meaningless without it. */
  readonly removes?: string
  /** The flag does not exist for `create` and `update --name`, which take the setting in another way. */
  readonly isUpdateOnly?: boolean
}

/** A repeatable flag. A map's items are pairs of key and value. */
export interface ListSetting extends Common {
  readonly kind: 'list' | 'map'
  /** Whether a new item replaces an existing one of the same name. Default: true for a map. */
  readonly isKeyed?: boolean
  /** Turns an item that stands for several, such as a range of ports, into those. */
  readonly expand?: (item: unknown) => readonly unknown[]
  /** The placeholder of `--…-rm`. */
  readonly removedBy?: string
  /** The flag that removes items in an update. Such a setting has no `--…-add` and `--…-rm`. */
  readonly opposite?: string
  /** Returns undefined if the flag adds no item. @throws {InvalidArgumentError} */
  readonly parse: (text: string, context: FlagContext) => unknown
  /** The name that `--…-rm` matches. `nameOf` takes it from an item, `nameIn` from the flag's value. */
  readonly nameOf: (item: unknown) => string
  readonly nameIn?: (text: string) => string
  /** Formats an item. Items with equal text count as equal. Values of variables are omitted, because they may be secrets. */
  readonly show: (item: unknown) => string
  /** The default items. */
  readonly fallback?: readonly unknown[]
}

export type SpecSetting = ValueSetting | ListSetting

export const asText = { parse: (text: string) => text, show: String }
export const asCount = { parse: count, show: String }
export const asCpus = { parse: cpus, show: String, none: ['0'] }
export const asDuration = { parse: duration, show: (value: unknown) => durationText(Number(value)) }
export const asMemory = { parse: memoryBytes, show: (value: unknown) => memoryText(Number(value)), none: ['0'] }
export const asName = { parse: asText.parse, nameOf: String, show: String }
export type KeyValuePair = readonly [key: string, value: string]
export const ofPair = { nameOf: (item: unknown) => (item as KeyValuePair)[0] }
export const asOptionalText = { ...asText, none: [''] }
export const asCommand = { parse: parseCommandLine, show: (args: unknown) => commandText(args as readonly string[]) }

/** @param usage The flag without dashes, and its placeholder. @param path Keys joined with dots. */
export function value(
  usage: string,
  path: string,
  description: string,
  more: Pick<ValueSetting, 'parse' | 'show'> & Partial<ValueSetting>,
): ValueSetting {
  return { kind: 'value', ...common(usage, path, description), fallback: 'none', ...more }
}

/** A flag without a value. In an update, `--no-FLAG` switches it off. */
export function toggle(flag: string, path: string, description: string): ValueSetting {
  return value(flag, path, description, { parse: Boolean, show: (isOn) => (isOn ? 'on' : 'off'), fallback: 'off' })
}

export function list(usage: string, path: string, description: string, more: Partial<ListSetting> = {}): ListSetting {
  return { kind: 'list', ...common(usage, path, description), ...asName, ...more }
}

export function map(usage: string, path: string, description: string, more: Partial<ListSetting> = {}): ListSetting {
  return list(usage, path, description, {
    kind: 'map',
    parse: pairOf,
    ...ofPair,
    show: (item) => (item as KeyValuePair).join('='),
    ...more,
  })
}

/** Whether an item replaces an existing item of the same name. */
export function isKeyed(setting: ListSetting): boolean {
  return setting.isKeyed ?? setting.kind === 'map'
}

function common(usage: string, path: string, description: string): Common {
  const [flag = '', placeholder = ''] = usage.split(' ')
  return { flag, placeholder, description, path: path.split('.') }
}

/** @throws {InvalidArgumentError} */
export function parseCommandLine(text: string): readonly string[] {
  const split = splitWords(text)
  if (!split.ok) throw new InvalidArgumentError(`Expected a command line: ${split.why}.`)
  if (split.words.length === 0) throw new InvalidArgumentError('Expected a command, got an empty string.')
  return split.words
}
