/**
 * Turns `specSettings`, the table of service flags, into commander options, and parsed options into changes to a spec.
 *
 * `service update` has two forms: `update SERVICE` changes single settings, and `update --name SERVICE` replaces the whole spec,
 * using the flags of `create`.
 *
 * In an update, a list or a map gets `--FLAG-add` and `--FLAG-rm`, unless an `opposite` flag removes its items, as `--cap-drop`
 * does for `--cap-add`. A single value is unset by any of the texts in its `none`.
 */

import { type Command, InvalidArgumentError, Option, type OptionValues } from 'commander'
import { SkeinError } from '../../../base/errors.js'
import { collectValues } from '../flags.js'
import { autoscalePrefix, autoscaleSettings } from './autoscale-settings.js'
import type { SettingChange } from './change.js'
import { parseMountFlag } from './long-flags.js'
import type { FlagContext, ListSetting, SpecSetting, ValueSetting } from './setting.js'
import { specSettings } from './settings.js'

/** A flag value that clears a setting in an update. In a whole new spec the same text is parsed as an ordinary value. */
class ClearingValue {
  readonly text: string
  constructor(text: string) {
    this.text = text
  }
}

/** The values of `--mode`. */
export const serviceModes = {
  replicated: undefined,
  global: 'global',
  'replicated-job': { job: {} },
  'global-job': { job: 'global' },
} as const

/** The flags of `service create`. */
export function addSpecOptions(command: Command, context: FlagContext): Command {
  command.option('--name <name>', 'service name (default: the image or command with a random suffix)')
  for (const option of createOptions(context)) command.addOption(option)
  for (const setting of specSettings) {
    if (setting.kind === 'value') {
      if (!setting.isUpdateOnly) addValueOption(command, setting, valueOption(setting, context))
    } else command.addOption(listOption(setting, context))
  }
  return command.addOption(envFileOption())
}

/** The flags of both forms of `service update`. Those that fit one form only are refused in the other by `rejectMixedForms`. */
export function addChangeOptions(command: Command, context: FlagContext): Command {
  command.addOption(new Option('--name <service>', 'replace the whole spec').hideHelp())
  for (const option of createOptions(context)) command.addOption(option.hideHelp())
  for (const setting of specSettings) {
    if (setting.kind === 'value') addValueOption(command, setting, valueOption(setting, context, setting.none))
    else if (setting.opposite !== undefined) command.addOption(listOption(setting, context))
    else {
      const { short: _, flag, removedBy = setting.kind === 'map' ? 'key' : 'name', ...rest } = setting
      const remove = optionOf({ ...rest, flag: `${flag}-rm`, placeholder: `<${removedBy}>` }, 'remove an entry; may be repeated')
      command.addOption(listOption(setting, context).hideHelp())
      command.addOption(listOption({ ...rest, flag: `${flag}-add` }, context)).addOption(remove.argParser(removal(setting)))
    }
  }
  return command.addOption(envFileOption())
}

/** The flags of `service autoscale`. */
export function addAutoscaleOptions(command: Command, context: FlagContext): Command {
  for (const setting of autoscaleSettings) {
    const short = { ...setting, flag: setting.flag.slice(autoscalePrefix.length) }
    // No value may unset a setting that would remove autoscaling altogether. This command has `--off` for that.
    command.addOption(valueOption(short, context, setting.removes === 'autoscale' ? [] : setting.none))
  }
  return command
}

/** The changes that the flags of `service autoscale` ask for. */
export function autoscaleChangesFrom(options: OptionValues): readonly SettingChange[] {
  return autoscaleSettings.flatMap((setting): readonly SettingChange[] => {
    const value: unknown = options[attributeOf(setting.flag.slice(autoscalePrefix.length))]
    return value === undefined ? [] : [{ type: 'set', setting, value: value instanceof ClearingValue ? undefined : value }]
  })
}

/**
 * Converts flags to changes. With `create` they apply to a bare spec, with `update` to the service's current spec.
 * @param fileEnv The variables from `--env-file`. Flags override them.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function changesFrom(
  form: 'create' | 'update',
  options: OptionValues,
  { fileEnv, ...context }: FlagContext & { readonly fileEnv: Readonly<Record<string, string>> },
): readonly SettingChange[] {
  return specSettings.flatMap((setting): readonly SettingChange[] => {
    if (setting.kind === 'value') {
      const value: unknown = options[attributeOf(setting.flag)]
      if (value === undefined) return []
      // commander stores `--x` as true and `--no-x` as false.
      if (typeof value === 'boolean') return [{ type: 'set', setting, value: value !== isNegative(setting) || undefined }]
      if (!(value instanceof ClearingValue)) return [{ type: 'set', setting, value }]
      return [{ type: 'set', setting, value: form === 'update' ? undefined : parsed(setting, value.text, context) }]
    }
    const { flag, opposite } = setting
    const itemsAt = (name: string) => options[attributeOf(name)] as readonly string[] | undefined
    const items = [
      ...(flag === 'env' ? Object.entries(fileEnv) : []),
      ...((flag === 'mount' && itemsAt('volume')) || []),
      ...(itemsAt(form === 'create' || opposite !== undefined ? flag : `${flag}-add`) ?? []),
    ]
    const names = opposite === undefined ? itemsAt(`${flag}-rm`) : itemsAt(opposite)?.map(setting.nameOf)
    return [
      ...(names === undefined ? [] : [{ type: 'remove' as const, setting, names }]),
      ...(items.length === 0 ? [] : [{ type: form === 'create' ? ('list' as const) : ('add' as const), setting, items }]),
    ]
  })
}

/**
 * Rejects flags that mean something in the other form of `service update` only: each form has its own for lists and maps.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function rejectMixedForms(form: 'create' | 'update', options: OptionValues): void {
  if (form === 'update' && options.mode !== undefined)
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', '--mode: a service keeps its mode; remove it and create it again', {
      option: 'mode',
    })
  for (const setting of specSettings) {
    if (setting.kind !== 'value' && setting.opposite !== undefined) continue
    const { flag } = setting
    const others = setting.kind === 'value' ? (setting.isUpdateOnly ? [flag] : []) : [`${flag}-add`, `${flag}-rm`]
    const wrong = form === 'update' ? (setting.kind === 'value' ? [] : [flag]) : others
    const found = wrong.find((name) => options[attributeOf(name)] !== undefined)
    if (found === undefined) continue
    const message =
      form === 'update'
        ? `--${found} describes a whole service; to change this one use --${found}-add or --${found}-rm`
        : `--${found} changes single settings, and --name replaces all of them; leave --name out: skein service update SERVICE --${found} …`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: found })
  }
}

function valueOption(setting: ValueSetting, context: FlagContext, none: readonly string[] = []): Option {
  const { placeholder, description, fallback, choices } = setting
  const hint = none.length === 0 ? '' : none[0] === '' ? "; '' unsets it" : `; ${none[0]} unsets it`
  if (placeholder === '') return optionOf(setting, description)
  const option = optionOf(setting, `${description}${fallback === 'none' ? '' : ` (default ${fallback})`}${hint}`)
  if (choices !== undefined) return option.choices(choices)
  return option.argParser((text: string) => (none.includes(text) ? new ClearingValue(text) : setting.parse(text, context)))
}

function listOption(setting: ListSetting, context: FlagContext): Option {
  return optionOf(setting, `${setting.description}; may be repeated`).argParser(itemCollector(setting, context))
}

function optionOf({ short, flag, placeholder, group }: SpecSetting, description: string): Option {
  const option = new Option(`${short === undefined ? '' : `${short}, `}--${flag} ${placeholder}`.trim(), description)
  return group === undefined ? option : option.helpGroup(group)
}

/** A flag without a value also gets its negation. The positive form comes first, or commander would make it the default. */
function addValueOption(command: Command, setting: ValueSetting, option: Option): void {
  const { flag, placeholder } = setting
  if (placeholder !== '') command.addOption(option)
  else if (isNegative(setting)) command.addOption(new Option(`--${flag.slice('no-'.length)}`).hideHelp()).addOption(option)
  else command.addOption(option).addOption(new Option(`--no-${flag}`).hideHelp())
}

function isNegative({ flag }: SpecSetting): boolean {
  return flag.startsWith('no-')
}

/** Flags outside the table of settings. They describe a whole service. */
function createOptions(context: FlagContext): readonly Option[] {
  return [
    new Option(
      '--mode <mode>',
      'service mode: a number of replicas, one task per node (global), or a job that runs to completion',
    ).choices(Object.keys(serviceModes)),
    new Option('-v, --volume <mount>', 'alias for --mount').argParser(itemCollector({ parse: parseMountFlag }, context)),
  ]
}

function envFileOption(): Option {
  return new Option(
    '--env-file <file>',
    'read environment variables from a file of KEY=VALUE lines; variables set individually take precedence; may be repeated',
  ).argParser(collectValues)
}

function itemCollector(
  { parse, expand = (item) => [item] }: Pick<ListSetting, 'parse' | 'expand'>,
  context: FlagContext,
): (text: string, before?: unknown[]) => unknown[] {
  return (text, before = []) => {
    const item = parse(text, context)
    return item === undefined ? before : [...before, ...expand(item)]
  }
}

function removal({ nameIn = String }: ListSetting): (text: string, before?: readonly string[]) => readonly string[] {
  return (text, before = []) => [...before, nameIn(text)]
}

/** The property name under which commander stores the flag. */
function attributeOf(flag: string): string {
  return new Option(`--${flag}`).attributeName()
}

function parsed({ flag, parse }: ValueSetting, text: string, context: FlagContext): unknown {
  try {
    return parse(text, context)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `--${flag}: ${error.message}`, { option: flag, got: text }, { cause: error })
  }
}
