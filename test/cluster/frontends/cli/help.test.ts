/**
 * Tests the CLI's help and its examples. `run` executes the CLI in this process with fake dependencies, and returns the exit
 * code.
 */
import type { Command } from 'commander'
import t from 'tap'
import { splitWords } from '../../../../lib/base/text/split-words.js'
import { examplesOf } from '../../../../lib/frontends/cli/help/examples.js'
import { buildProgram } from '../../../../lib/frontends/cli/program.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

const program = await buildProgram(fakeDeps(), () => undefined)

function visibleDescendants(command: Command): Command[] {
  const displayed = command.createHelp().visibleCommands(command)
  return command.commands.filter((each) => displayed.includes(each)).flatMap((each) => [each, ...visibleDescendants(each)])
}

t.test('--help fits a screen, and names every command once', async (t) => {
  const deps = fakeDeps()
  await run(deps, '--help')
  const lines = deps.out().trimEnd().split('\n')
  t.ok(lines.length <= 36 && lines.every(({ length }) => length <= 80), deps.out())
  const [, everyday = '', byJob = ''] = deps.out().split('\n\n')
  const named = [everyday.match(/(?<=^ {2})\S+/gm), byJob.match(/(?<=^ {2}.{12}).*/gm)].flat().join(' ').split(' ')
  t.same(named.sort(), [...program.commands.map((each) => each.name()), 'help'].sort())
})

t.test('every command has an example, and its parser accepts that', async (t) => {
  for (const command of visibleDescendants(program))
    t.ok(examplesOf(command).length, `${command.parent?.name()} ${command.name()}`)
  for (const line of new Set(visibleDescendants(program).flatMap(examplesOf))) {
    const split = splitWords(line.replace(/ [<>] .*/, ''))
    const args = split.ok ? split.words.slice(1) : []
    const parser = await buildProgram(fakeDeps(), () => undefined, args[0])
    parser.hook('preAction', () => Promise.reject(new Error('accepted')))
    await t.rejects(parser.parseAsync(args, { from: 'user' }), { message: /^accepted$/ }, line)
  }
  for (const [requested, displayed] of [
    ['node drain --help', 'Example:\n  skein node drain h2\n'],
    ['help up', 'Examples:\n  skein up\n'],
  ] as const) {
    const deps = fakeDeps()
    await run(deps, requested)
    t.match(deps.out(), displayed)
  }
})

t.test('a mistyped command or flag suggests the nearest', async (t) => {
  const typos = { serivce: 'service', 'node drian': 'drain', 'service logs web --folow': '--follow', 'up --lisen x': '--listen' }
  for (const [typed, meant] of Object.entries(typos)) {
    const deps = fakeDeps()
    t.equal(await run(deps, typed), 2)
    t.match(deps.err(), `Did you mean ${meant}?`)
  }
})
