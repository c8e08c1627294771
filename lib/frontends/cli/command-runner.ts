import { Command, type ParseOptionsResult } from 'commander'

/**
 * A commander command that parses `[flags] TARGET [flags] [--] COMMAND…`. Once the user's command begins, the remaining arguments
 * are passed through, even if they look like skein's flags.
 */
class CommandRunner extends Command {
  override parseOptions(input: string[]): ParseOptionsResult {
    const first = super.parseOptions(input)
    const [target, ...rest] = first.operands
    const isLiteral = input[input.length - first.operands.length - 1] === '--'
    if (target === undefined || isLiteral || first.unknown.length > 0) return first
    const { operands, unknown } = super.parseOptions(rest)
    return { operands: [target, ...operands], unknown }
  }
}

/** Adds a subcommand whose arguments are a target and a user's command. */
export function addCommandRunner(parent: Command, name: string, args: string): Command {
  const command = new CommandRunner(name).copyInheritedSettings(parent).arguments(args)
  parent.addCommand(command)
  return command.passThroughOptions()
}
