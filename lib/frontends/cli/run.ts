import { CommanderError } from 'commander'
import { allOptions } from './command.js'
import type { CliDeps } from './deps.js'
import { type ExitCode, exitCodeOf, exitCodes } from './exit-codes.js'
import { FailureInJson, printFailure, writeJsonFailure } from './failure.js'
import { buildProgram } from './program.js'

/**
 * Runs one command line (without node and script) and resolves with its exit code; never rejects, never exits the process.
 * A second SIGINT or SIGTERM resolves at once, whatever the command still does.
 */
export async function runCli(argv: readonly string[], deps: CliDeps): Promise<number> {
  const forced = Promise.withResolvers<ExitCode>()
  /** Whether stdout is closed or unwritable. */
  let isUnread = false
  const removeSignalHandler = deps.onSignal((signal, count) => {
    isUnread ||= signal === 'SIGPIPE' || signal === 'unwritable'
    if (count > 1 && signal !== 'unwritable') forced.resolve(exitCodes.interrupted)
  })
  try {
    const code = await Promise.race([runCommand(argv, deps, () => isUnread), forced.promise])
    // A closed pipe is not a failure. Other write errors have already been reported and have set the process's exit code.
    return isUnread && code === exitCodes.interrupted ? exitCodes.done : code
  } finally {
    removeSignalHandler()
  }
}

async function runCommand(argv: readonly string[], deps: CliDeps, isUnread: () => boolean): Promise<number> {
  let code: number = exitCodes.done
  const finish = (input: number): void => {
    code = input
  }
  let isJson = wantsJson(argv)
  let namespace: string | undefined
  try {
    const program = await buildProgram(deps, finish, argv[0])
    // Once the flags are parsed, a `--format` among the words of a user's command no longer counts.
    program.hook('preAction', (_program, command) => {
      isJson = (allOptions(command).format ?? 'table') !== 'table'
      namespace = allOptions(command).namespace
    })
    await program.parseAsync(argv, { from: 'user' })
    return code
  } catch (thrown) {
    const isInJson = thrown instanceof FailureInJson
    const error = isInJson ? thrown.cause : thrown
    if (!(error instanceof CommanderError)) {
      const code = exitCodeOf(error)
      const format = isJson && !isInJson ? 'json' : 'text'
      if (!(isUnread() && code === exitCodes.interrupted)) printFailure(deps, error, format, namespace)
      return code
    }
    if (error.exitCode === 0) return exitCodes.done // help that was asked for, or the version
    // commander has already printed its message on stderr.
    const message = error.code === 'commander.help' ? 'expected a command' : error.message.replace(/^error: /, '')
    if (isJson) writeJsonFailure(deps, { error: { code: 'ERR_SKEIN_INVALID_OPTION', message } })
    return exitCodes.usage
  }
}

/** Scans the raw arguments, because a usage error can occur before the flags are parsed. */
function wantsJson(argv: readonly string[]): boolean {
  const end = argv.indexOf('--')
  const flags = end < 0 ? argv : argv.slice(0, end)
  return flags.some((word, index) => {
    const value =
      word === '--format' ? flags[index + 1] : word.startsWith('--format=') ? word.slice('--format='.length) : undefined
    return value === 'json' || value === 'jsonl'
  })
}
