/** Given a command's name, `buildProgram` declares only part of the CLI. Tests that this leaves the command's help unchanged. */
import type { Command } from 'commander'
import t from 'tap'
import { buildProgram } from '../../../../lib/frontends/cli/program.js'
import { fakeDeps } from '../../../support/cli/fake-deps.js'

const helpOf = (command: Command): string => [command.helpInformation(), ...command.commands.map(helpOf)].join('\n')

t.test('a command has the same help whether it is declared alone or with all the others', async (t) => {
  const all = await buildProgram(fakeDeps(), () => undefined)
  for (const command of all.commands.filter((each) => each.name() !== 'completion')) {
    const { commands } = await buildProgram(fakeDeps(), () => undefined, command.name())
    t.ok(commands.length < all.commands.length, `${command.name()} is declared without the others`)
    t.same(commands.filter((each) => each.name() === command.name()).map(helpOf), [helpOf(command)])
  }
})
