/** The examples in each command's help. A test parses every line, and fails if a command has no example. */
import type { Command } from 'commander'

/** The most examples that one command shows. A command with subcommands shows the first of theirs. */
const displayedMax = 3

const examples = new WeakMap<Command, readonly string[]>()

/** Each line shows in the help of the command that it calls. */
export function addExamples(program: Command, lines: readonly string[]): void {
  examples.set(program, [...(examples.get(program) ?? []), ...lines])
}

export function examplesOf(command: Command): readonly string[] {
  if (command.parent === null) return []
  const start = `${pathOf(command)} `
  return (examples.get(programOf(command)) ?? []).filter((line) => `${line} `.startsWith(start)).slice(0, displayedMax)
}

export function exampleHelp(command: Command): string {
  const lines = examplesOf(command).map((line) => `\n  ${line}`)
  return lines.length === 0 ? '' : `\n${lines.length === 1 ? 'Example' : 'Examples'}:${lines.join('')}`
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`
}

function programOf(command: Command): Command {
  return command.parent === null ? command : programOf(command.parent)
}
