/** Turns the table of settings into commander options, and parsed options into changes of a spec. */
import { type Command, InvalidArgumentError, Option, type OptionValues } from 'commander'
import { SkeinError } from '../../base/errors.js'
import { gathered } from '../flags.js'
import type { Change } from './change.js'
import { type ListSetting, type Surroundings, settings, type ValueSetting } from './settings.js'

/** A flag value that clears a setting in an update. In a whole new spec the same text is parsed as an ordinary value. */
class Nothing {
  readonly text: string
  constructor(text: string) {
    this.text = text
  }
}

/** The flags of `service create`. */
export function addSpecOptions(command: Command, surroundings: Surroundings): Command {
  command.option('--name <name>', 'name of the service (default: the command with a random ending)')
  for (const setting of settings) {
    if (setting.kind === 'value') {
      if (!setting.isUpdateOnly) command.addOption(valueOption(setting, surroundings))
    } else command.addOption(listOption(setting, surroundings))
  }
  return command.addOption(envFileOption())
}

/** The flags of both forms of `service update`. Those that fit one form only are refused in the other by `refuseMixedForms`. */
export function addChangeOptions(command: Command, surroundings: Surroundings): Command {
  command.addOption(new Option('--name <service>', 'replace the whole spec').hideHelp())
  for (const setting of settings) {
    if (setting.kind === 'value') {
      command.addOption(valueOption(setting, surroundings, setting.none))
      continue
    }
    const { flag, placeholder, words } = setting
    command.addOption(listOption(setting, surroundings).hideHelp())
    command
      .option(`--${flag}-add ${placeholder}`, `${words}; may be repeated`, gathering(setting, surroundings))
      .option(`--${flag}-rm <${nameWord(setting)}>`, 'take one away; may be repeated', removal(setting))
  }
  return command.addOption(envFileOption())
}

/**
 * Converts flags to changes. With `create` they apply to a bare spec, with `update` to the service's current spec.
 * @param fileEnv The variables from `--env-file`. Flags override them.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function changesFrom(
  form: 'create' | 'update',
  options: OptionValues,
  { fileEnv, ...surroundings }: Surroundings & { readonly fileEnv: Readonly<Record<string, string>> },
): readonly Change[] {
  return settings.flatMap((setting): readonly Change[] => {
    if (setting.kind === 'value') {
      const value: unknown = options[attributeOf(setting.flag)]
      if (value === undefined) return []
      if (!(value instanceof Nothing)) return [{ type: 'set', setting, value }]
      return [{ type: 'set', setting, value: form === 'update' ? undefined : parsed(setting, value.text, surroundings) }]
    }
    const given = options[attributeOf(form === 'create' ? setting.flag : `${setting.flag}-add`)] as unknown[] | undefined
    const items = [...(setting.flag === 'env' ? Object.entries(fileEnv) : []), ...(given ?? [])]
    const names = options[attributeOf(`${setting.flag}-rm`)] as readonly string[] | undefined
    return [
      ...(names === undefined ? [] : [{ type: 'remove' as const, setting, names }]),
      ...(items.length === 0 ? [] : [{ type: form === 'create' ? ('list' as const) : ('add' as const), setting, items }]),
    ]
  })
}

/**
 * Refuses flags that mean something in the other form of `service update` only: each form has its own for lists and maps.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function refuseMixedForms(form: 'create' | 'update', options: OptionValues): void {
  for (const setting of settings) {
    const { flag } = setting
    const others = setting.kind === 'value' ? (setting.isUpdateOnly ? [flag] : []) : [`${flag}-add`, `${flag}-rm`]
    const wrong = form === 'update' ? (setting.kind === 'value' ? [] : [flag]) : others
    const found = wrong.find((name) => options[attributeOf(name)] !== undefined)
    if (found === undefined) continue
    const words =
      form === 'update'
        ? `--${found} describes a whole service; to change this one use --${found}-add or --${found}-rm`
        : `--${found} changes single settings, and --name replaces all of them; leave --name out: skein service update SERVICE --${found} …`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', words, { option: found })
  }
}

function valueOption(setting: ValueSetting, surroundings: Surroundings, none: readonly string[] = []): Option {
  const { flag, placeholder, words, fallback, choices } = setting
  const remedy = none.length === 0 ? '' : none[0] === '' ? "; '' takes it away" : `; ${none[0]} takes it away`
  const option = new Option(`--${flag} ${placeholder}`, `${words}${fallback === 'none' ? '' : ` (default ${fallback})`}${remedy}`)
  if (choices !== undefined) return option.choices(choices)
  return option.argParser((text: string) => (none.includes(text) ? new Nothing(text) : setting.parse(text, surroundings)))
}

function listOption(setting: ListSetting, surroundings: Surroundings): Option {
  const { flag, placeholder, words, short } = setting
  const flags = `${short === undefined ? '' : `${short}, `}--${flag} ${placeholder}`
  return new Option(flags, `${words}; may be repeated`).argParser(gathering(setting, surroundings))
}

function envFileOption(): Option {
  return new Option('--env-file <file>', 'file of KEY=VALUE lines; single variables win; may be repeated').argParser(gathered)
}

function gathering({ parse }: ListSetting, surroundings: Surroundings): (text: string, before?: unknown[]) => unknown[] {
  return (text, before = []) => {
    const item = parse(text, surroundings)
    return item === undefined ? before : [...before, item]
  }
}

function removal({ nameIn = String }: ListSetting): (text: string, before?: readonly string[]) => readonly string[] {
  return (text, before = []) => [...before, nameIn(text)]
}

function nameWord({ kind, flag }: ListSetting): string {
  return kind === 'map' ? 'key' : flag === 'constraint' ? 'expression' : flag === 'placement-pref' ? 'spread=attribute' : 'name'
}

/** The property name under which commander stores the flag. */
function attributeOf(flag: string): string {
  return new Option(`--${flag}`).attributeName()
}

function parsed({ flag, parse }: ValueSetting, text: string, surroundings: Surroundings): unknown {
  try {
    return parse(text, surroundings)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `--${flag}: ${error.message}`, { option: flag, got: text }, { cause: error })
  }
}
