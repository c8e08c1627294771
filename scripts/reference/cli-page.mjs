// The tables of commands and flags in cli.md, written from the command line's own parser and help texts.
import { buildProgram } from '../../dist/lib/frontends/cli/program.js'
import { readReferencePage, withGeneratedParts } from './generated-parts.mjs'
import { prose, table } from './markdown.mjs'

/** A command that shares this many flags with an earlier one refers to it, instead of repeating them. */
const sharedFlagsMin = 12

export async function cliPage(complain) {
  return withCommands(readReferencePage('cli.md'), await buildProgram({ version: '', env: {} }, () => {}), complain)
}

/** The page asks for `commands WORD...`, where each word is a top-level command, and once each for `global flags` and `flags`. */
export function withCommands(text, program, complain) {
  const globals = flagsOf(program).filter(({ name }) => name !== '--version')
  const commands = commandsBelow(program, globals)
  const unlisted = new Set(commands.map(({ words }) => words[1]))
  const listed = []
  const commandsOf = (word) => {
    if (!unlisted.delete(word)) complain(`cli.md lists skein ${word} twice, or there is no such command`)
    return commands.filter(({ words }) => words[1] === word)
  }
  const page = withGeneratedParts(text, ([kind, ...words]) => {
    if (kind === 'global') return flagTable(globals)
    if (kind === 'flags') return listed.filter(hasSection).map((each, at, all) => flagSection(each, all.slice(0, at), globals))
    const own = words.flatMap(commandsOf)
    listed.push(...own)
    return table(['Command', 'What it does'], own.filter(({ isGroup }) => !isGroup).map(commandRow))
  })
  for (const word of unlisted) complain(`cli.md lacks skein ${word}: add the word to the opening comment of a table`)
  return page
}

/** All commands that `--help` shows, each before its subcommands. */
function commandsBelow(parent, globals, before = [parent.name()]) {
  const help = parent.createHelp()
  return help
    .visibleCommands(parent)
    .filter((command) => parent.commands.includes(command))
    .flatMap((command) => {
      const words = [...before, command.name()]
      const flags = flagsOf(command)
      // Commander has no public way to ask whether a command with subcommands also runs by itself, as `skein lab` does.
      const isGroup = !command._actionHandler
      const own = {
        command,
        words,
        isGroup,
        flags: flags.filter((flag) => !includes(globals, flag)),
        lacking: isGroup ? [] : globals.filter(({ name }) => !flags.some((flag) => flag.name === name)),
        described: command.registeredArguments
          .map((argument) => ({ usage: usageOf(argument), meaning: help.argumentDescription(argument) }))
          .filter(({ meaning }) => meaning !== ''),
      }
      return [own, ...commandsBelow(command, globals, words)]
    })
}

function flagsOf(command) {
  const help = command.createHelp()
  return command.options
    .filter(({ hidden }) => !hidden)
    .map((option) => ({
      name: option.long ?? option.short,
      usage: option.flags,
      meaning: `${help.optionDescription(option)}${option.mandatory ? ' (required)' : ''}`,
    }))
}

function usageOf(argument) {
  const name = `${argument.name()}${argument.variadic ? '...' : ''}`
  return argument.required ? `<${name}>` : `[${name}]`
}

function includes(flags, { usage, meaning }) {
  return flags.some((flag) => flag.usage === usage && flag.meaning === meaning)
}

function hasSection({ flags, lacking, described }) {
  return flags.length + lacking.length + described.length > 0
}

function commandRow(listed) {
  const { command, words } = listed
  const required = command.options.filter(({ mandatory }) => mandatory).map(({ flags }) => flags.replace(/^-\w, /, ''))
  const usage = [...words, command.usage().replace(/\[(options|flags|command)\] ?/g, ''), ...required].join(' ')
  const code = `\`${usage.replace(/ +/g, ' ').trim()}\``
  // The page's first paragraph names these two aliases.
  const aliases = command.aliases().filter((alias) => alias !== 'list' && alias !== 'remove')
  const also = aliases.map((alias) => ` (also \`${[...words.slice(0, -1), alias].join(' ')}\`)`).join('')
  return [hasSection(listed) ? `[${code}](#${words.join('-')})` : code, `${helpText(command.description())}${also}`]
}

function flagSection({ words, isGroup, flags, lacking, described }, earlier, globals) {
  const base = baseOf(flags, earlier)
  const rows = [...described, ...flags.filter((flag) => !includes(base?.flags ?? [], flag))]
  const omitted = base?.flags.filter(({ name }) => !flags.some((flag) => flag.name === name)) ?? []
  const taken = globals.filter((flag) => !lacking.includes(flag))
  const sentences = [
    isGroup && 'Put these flags before the subcommand.',
    base &&
      `It takes the flags of [\`${base.words.join(' ')}\`](#${base.words.join('-')})` +
        `${omitted.length > 0 ? `, except ${namesOf(omitted)}` : ''}.`,
    base && rows.length > 0 && 'The table has what is new or different.',
    lacking.length > 0 && globalsSentence(taken, lacking),
  ]
  return [`### ${words.join(' ')}`, sentences.filter(Boolean).join(' '), rows.length > 0 && flagTable(rows)]
}

/** The first of the earlier commands that shares the most flags, if they are many and most of its own. */
function baseOf(flags, earlier) {
  const sharedWith = (other) => other.flags.filter((flag) => includes(flags, flag)).length
  return earlier
    .filter((other) => sharedWith(other) >= Math.max(sharedFlagsMin, other.flags.length / 2))
    .sort((a, b) => sharedWith(b) - sharedWith(a))[0]
}

function globalsSentence(taken, lacking) {
  if (taken.length === 0) return 'It takes none of the global flags.'
  if (taken.length < lacking.length) return `Of the global flags, it takes only ${namesOf(taken)}.`
  return `It takes the global flags except ${namesOf(lacking)}.`
}

function namesOf(flags) {
  return flags.map(({ name }) => `\`${name}\``).join(', ')
}

function flagTable(rows) {
  return table(
    [rows.every(({ usage }) => usage.startsWith('-')) ? 'Flag' : 'Argument or flag', 'Meaning'],
    rows.map(({ usage, meaning }) => [`\`${usage}\``, helpText(meaning)]),
  )
}

/** Help is plain text. Templates, flags, variables and URLs become code, so that Markdown and the site leave them alone. */
function helpText(text) {
  const codeLike = /`[^`]*`|\S*\{\{\S*\}\}|(?<![\w-])--[a-z][a-z\d-]*|\b[A-Z]+_[A-Z_*]+|\b[a-z\d]+:\/\/[^\s,;)]*[^\s,;).]/g
  return prose(
    text.replace(codeLike, (found) => (found.startsWith('`') ? found : `\`${found}\``)),
    'cli.md',
  )
}
