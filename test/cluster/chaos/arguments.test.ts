import t from 'tap'
import { readChaosArguments } from './arguments.js'

t.test('invalid arguments to the chaos test are rejected with the name of the option', async (t) => {
  t.match(readChaosArguments(['--minutes', '2', '--history', 'h', '--seed', '7']), {
    minutes: 2,
    historyFile: 'h',
    seed: 7,
    format: 'text',
  })
  const bad: readonly [string, readonly string[]][] = [
    ['--minutes', []],
    ['--minutes', ['--minutes', '0', '--history', 'h']],
    ['--minutes', ['--minutes', 'ten', '--history', 'h']],
    ['--history', ['--minutes', '1', '--history', '']],
    ['--seed', ['--minutes', '1', '--history', 'h', '--seed', '-1']],
    ['--seed', ['--minutes', '1', '--history', 'h', '--seed', 'x']],
    ['--format', ['--minutes', '1', '--history', 'h', '--format', 'yaml']],
    ['--managers', ['--minutes', '1', '--managers', '4']],
    ['--only', ['--minutes', '1', '--history', 'h', '--only', 'rain']],
    ['--nemesis', ['--minutes', '1', '--history', 'h', '--nemesis', 'x']],
  ]
  for (const [option, args] of bad) t.match(readChaosArguments(args), { error: new RegExp(option) }, args.join(' '))
})

t.test('the history file is named after the seed by default', async (t) => {
  t.match(readChaosArguments(['--minutes', '3', '--seed', '7']), { historyFile: 'dist/chaos-7.jsonl' })
})
