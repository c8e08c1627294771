/**
 * What all CLI commands share: the global options, and the type of an action that gets a `CliSession`, which holds the
 * connection to the cluster and the output.
 */
import { type Command, type Help, Option, type OptionValues } from 'commander'
import type { ExitCode } from './exit-codes.js'
import { namespaceName, timeout } from './flags.js'
import type { CliSession, SessionFlags } from './session.js'

/** Makes a command's action: opens a session from the shared flags, does the work, closes, and reports the exit code. */
export type WithSession = <Args extends readonly unknown[]>(
  work: (session: CliSession, ...args: Args) => Promise<ExitCode>,
) => (...args: unknown[]) => Promise<void>

/** Flags given before the command group count too; those nearer the command win. */
export function allOptions(command: Command): OptionValues & SessionFlags {
  const parent = command.parent
  return { ...(parent === null ? {} : allOptions(parent)), ...command.opts() }
}

/** commander's own heading. */
const ownOptions = 'Options:'

/** The `--format` option, also used by commands that contact no cluster. */
export function formatOption(): Option {
  return new Option('--format <format>', 'output format (default table)').choices(['table', 'json', 'jsonl'])
}

export function addSharedOptions(command: Command): Command {
  return command
    .optionsGroup('Global options:')
    .option('--connect <url>', 'access key or join string to connect with, skein://TOKEN@host:port (env SKEIN_CONNECT)')
    .option('--context <name>', 'context to use; see skein context ls (env SKEIN_CONTEXT)')
    .option(
      '--dir <dir>',
      'data directory of a local peer to connect to, if --connect is not set (env SKEIN_DIR, default ./.skein)',
    )
    .option(
      '--namespace <name>',
      "namespace to use (env SKEIN_NAMESPACE; default: the access key's namespace, or default)",
      namespaceName,
    )
    .addOption(formatOption())
    .option('-q, --quiet', 'only print IDs')
    .option('--wide', 'do not truncate the last column')
    .option('--timeout <duration>', 'maximum time to wait, such as 30s', timeout)
    .optionsGroup(ownOptions)
}

/** For a list of objects that belong to namespaces. `Output.list` adds the column. */
export function allNamespacesOption(): Option {
  return new Option('-A, --all-namespaces', 'list across all namespaces that you can access').conflicts(['namespace', 'service'])
}

/** Help lists a command's own flags before those that every command has. */
export const ownFlagsFirst: Partial<Help> = {
  groupItems<T extends Command | Option>(_all: T[], visible: T[], groupOf: (item: T) => string): Map<string, T[]> {
    const ownFirst = [...visible].sort((a, b) => Number(groupOf(b) === ownOptions) - Number(groupOf(a) === ownOptions))
    const groups = new Map<string, T[]>()
    for (const item of ownFirst) groups.set(groupOf(item), [...(groups.get(groupOf(item)) ?? []), item])
    return groups
  },
}
