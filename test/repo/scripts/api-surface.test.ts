/**
 * Tests the check for breaking changes in CLI commands, spec fields, entry points and error codes. `surfaceBreaks` compares an
 * old and a new listing of them, and returns what would break users.
 */
import { Command, Option } from 'commander'
import t from 'tap'

const { commandLines, fieldLines, surfaceBreaks } = await import(
  new URL('../../../../scripts/api/surface.mjs', import.meta.url).href
)

const ls = () => new Command('ls')
const withFormats = (...choices: string[]) => ls().addOption(new Option('--format <f>').choices(choices).hideHelp())
const commandBreaks = (...pair: Command[]) => surfaceBreaks(...pair.map((each) => commandLines(each).join('\n')))
const fieldBreaks = (...pair: object[]) => surfaceBreaks(...pair.map((fields) => fieldLines({ task: { fields } }).join('\n')))

t.test('a command line that would no longer parse is reported', async (t) => {
  // Columns: the old command, the new one, and the report. `arg1` is the first positional argument, and `=*` means any value.
  const cases: [Command, Command, string][] = [
    [ls().addCommand(new Command('all'), { hidden: true }), ls(), 'ls all: was removed'],
    [ls().alias('list'), ls(), 'list: was removed'],
    [ls().option('-q, --quiet'), ls().option('--quiet'), 'ls: no longer has -q'],
    [ls().option('--wide'), ls().option('--wide <n>'), 'ls: no longer has --wide'],
    [withFormats('json', 'table'), withFormats('table'), 'ls: no longer has --format=json'],
    [ls().option('--format <f>'), withFormats('table'), 'ls: no longer has --format=*'],
    [ls(), ls().requiredOption('--dir <d>'), 'ls: now requires --dir'],
    [ls().argument('[a]'), ls(), 'ls: no longer has arg1=*'],
    [ls().argument('[a]'), ls().argument('<a>'), 'ls: now requires arg1'],
    [ls().argument('<a...>'), ls().argument('<a>'), 'ls: no longer has arg1...'],
  ]
  for (const [was, now, report] of cases) t.same(commandBreaks(was, now), [`command ${report}`])
})

t.test('commands may gain aliases, subcommands, flags, choices and optional arguments', async (t) => {
  t.same(commandBreaks(ls(), new Command('list').alias('ls').option('-q').argument('[a]').addCommand(ls().argument('<a>'))), [])
  t.same(commandBreaks(ls().argument('<a>'), ls().argument('[b...]')), [])
  t.same(commandBreaks(withFormats('json'), withFormats('json', 'table')), [])
  t.same(commandBreaks(withFormats('json'), ls().option('--format [f]')), [])
})

t.test('a spec may gain optional fields only, and lose none', async (t) => {
  t.same(fieldBreaks({ image: {} }, {}), ['spec.task: no longer has image'])
  t.same(fieldBreaks({}, { image: { isRequired: true } }), ['spec.task: now requires image'])
  t.same(fieldBreaks({}, { http: { fields: { path: { isRequired: true } } } }), [])
})

t.test('removed entry points, error codes and exit codes are reported', async (t) => {
  t.same(
    surfaceBreaks(
      'entry skein/sim: simulate\nerror ERR_A: exit=1\nexit codes: usage=2',
      'error ERR_B: exit=1\nexit codes: usage=3',
    ),
    ['entry skein/sim: was removed', 'error ERR_A: was removed', 'exit codes: no longer has usage=2'],
  )
})
