import type { Command } from 'commander'
import t from 'tap'
import { buildProgram } from '../../../lib/frontends/cli/program.js'
import { fakeDeps } from './fake-deps.js'

const helpOf = (command: Command): string => [command.helpInformation(), ...command.commands.map(helpOf)].join('\n')

t.test('a command that is declared alone is the same as among all', async (t) => {
  const all = await buildProgram(fakeDeps(), () => undefined)
  for (const command of all.commands.filter((each) => each.name() !== 'completion')) {
    const { commands } = await buildProgram(fakeDeps(), () => undefined, command.name())
    t.ok(commands.length < all.commands.length, `${command.name()} is declared without the others`)
    t.same(commands.filter((each) => each.name() === command.name()).map(helpOf), [helpOf(command)])
  }
})
