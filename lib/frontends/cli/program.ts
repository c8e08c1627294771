import { Command } from 'commander'
import { escapeControls } from '../../base/text/escape-controls.js'
import { addSharedOptions, ownFlagsFirst } from './command.js'
import type { CliDeps } from './deps.js'
import { exitCodeHelp } from './exit-codes.js'
import { exampleHelp } from './help/examples.js'
import { overviewOf } from './help/overview.js'
import { hintFor, unknownHelpTopic } from './hints.js'

/**
 * Builds the command-line parser. `finish` receives the exit code of the command that ran.
 * @param first The first word of the command line, if known.
 */
export async function buildProgram(deps: CliDeps, finish: (code: number) => void, first?: string): Promise<Command> {
  const program: Command = new Command('skein')
    .version(deps.version)
    .exitOverride()
    .configureOutput({
      writeOut: (text) => deps.stdout.write(text),
      writeErr: (text) => deps.stderr.write(text),
      // The message quotes the user's input, so line breaks in it are escaped. Only the suggestion gets a line of its own.
      outputError: (text, write) => {
        const [message = '', ...spelling] = text.trimEnd().split(/\n(?=\(Did you mean [^\n]*$)/)
        const hint = hintFor(program, message)
        write(`${[message, ...(hint === undefined ? spelling : [`(${hint})`])].map(escapeControls).join('\n')}\n`)
      },
    })
    .showHelpAfterError('(add --help for the usage)')
    .configureHelp(ownFlagsFirst)
    .addHelpText('after', exitCodeHelp)
    .addHelpText('afterAll', ({ command }) => exampleHelp(command))
  program.on('beforeAllHelp', () => {
    const args = unknownHelpTopic(program)
    // The words name no command, so parsing them throws the usual error with its suggestion.
    if (args !== undefined) program.parse(args, { from: 'user' })
  })
  // Inherited by every subcommand made after it; lets `skein --format json node ls` and `skein node ls --format json` mean the same.
  program.enablePositionalOptions()
  addSharedOptions(program)
  // These two skip loading the other commands. A peer's start-up time adds to every outage, and the demo is a first impression.
  if (first === 'up') (await import('./commands/up.js')).addUpCommand(program, deps, finish)
  else if (first === 'demo') (await import('./commands/demo.js')).addDemoCommand(program, deps, finish)
  else (await import('./all-commands.js')).addAllCommands(program, deps, finish, first)
  // This comes last, because subcommands would inherit it.
  return program.configureHelp({ formatHelp: overviewOf })
}
