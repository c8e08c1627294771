// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of env files are what is tested here
import * as fc from 'fast-check'
import t from 'tap'
import { type DecodedText, decodeText } from '../../../../../../lib/base/text/decode-text.js'
import { parseEnvFile, readEnvText } from '../../../../../../lib/features/stacks/compose/source/env-file.js'

/**
 * Cases for `parseEnvFile`, the parser of `.env` and `env_file` files. Each has a file and the expected value of V. The
 * environment holds SHELL=s and BOTH=shell.
 */
const values: readonly (readonly [text: string, value: string | undefined])[] = [
  ['V=one two', 'one two'],
  ['V = spaced  ', 'spaced'],
  ['export V=x', 'x'],
  ['  export   V=x', 'x'],
  ['V: x', 'x'],
  ['V: "x: y"', 'x: y'],
  ['V=http://host:80/?a=b', 'http://host:80/?a=b'],
  ['V=', ''],
  ['V=""', ''],
  ["V=''", ''],
  ['\uFEFFV=x', 'x'],
  ['V=x\r\nW=y\r\n', 'x'],
  ['V=x\rW=y\r', 'x'],
  // comments
  ['V=x # a comment', 'x'],
  ['V=x# no comment', 'x# no comment'],
  ['V=#ff0000', '#ff0000'],
  ['V=#ff0000 # red', '#ff0000'],
  ['V= # nothing', ''],
  ['V="x # y" # z', 'x # y'],
  ["V='x # y'# z", 'x # y'],
  ['# V=no\nV=x', 'x'],
  // quotes and escapes
  [String.raw`V='Let\'s go'`, "Let's go"],
  [String.raw`V='a\tb\\c $SHELL'`, String.raw`a\tb\\c $SHELL`],
  [String.raw`V='C:\data\'`, 'C:\\data\\'],
  [`${String.raw`V='C:\data\' # a path`}\nW='x'`, 'C:\\data\\'],
  [String.raw`V="{\"a\": \"b\"}"`, '{"a": "b"}'],
  [String.raw`V="a\tb\nc\\d\'e"`, "a\tb\nc\\d\\'e"],
  [String.raw`V="\0101\x"`, String.raw`A\x`],
  [String.raw`V="\\n"`, String.raw`\n`],
  [String.raw`V=a\tb`, String.raw`a\tb`],
  ['V=it\'s "so"', 'it\'s "so"'],
  // several lines
  ['V="first\nsecond"\nW=x', 'first\nsecond'],
  ["V='first\r\nsecond'", 'first\nsecond'],
  ['K="-----BEGIN-----\nabc=\n# kept\n-----END-----"\nV=after', 'after'],
  // variables
  ['V=$SHELL/${SHELL}', 's/s'],
  ['W=1\nV=${W}$W', '11'],
  ['BOTH=file\nV=$BOTH', 'shell'],
  ['V=${NONE:-d}${NONE-e}${SHELL:+f}${NONE:+g}', 'def'],
  ['V=${NONE:-${ALSO:-deep}}', 'deep'],
  ['W=\nV=${W:-d}${W-e}', 'd'],
  ['V="$SHELL"', 's'],
  ["V='$SHELL'", '$SHELL'],
  ['V=a$$b', 'a$b'],
  [String.raw`V="a\$SHELL"`, 'a$SHELL'],
  ['V=costs 5$', 'costs 5$'],
  ['V=$5.00$(date)', '$5.00$(date)'],
  ['V=tea$pot99', 'tea'],
  // keys without a value, and names
  ['V\nW=x', undefined],
  ['SHELL\nV=x', 'x'],
  ['V=x\nV=y', 'y'],
  ['V=x\nV', 'x'],
  ['V="open\nV=x', 'x'],
  ['V=${NONE:?say which}', undefined],
  ['V=${NONE', undefined],
]

t.test('each .env syntax gives the same value as in Docker Compose', (t) => {
  for (const [text, value] of values) {
    t.equal(parseEnvFile(text, { SHELL: 's', BOTH: 'shell' }).vars.V, value, JSON.stringify(text))
  }
  t.end()
})

t.test('a key without a value takes that of the environment, and is left out when it has none', (t) => {
  t.strictSame(parseEnvFile('HERE\nexport ALSO # as in a shell\nNOWHERE\nconstructor', { HERE: 'a', ALSO: '' }), {
    vars: { HERE: 'a', ALSO: '' },
    problems: [],
  })
  t.end()
})

t.test('every invalid line is reported, and parsing continues after it', (t) => {
  const text = 'no assignment\nA="open\nB=\'open\nC=${D\nD="x"y\nE=${E:?say it}\n=x\nF=ok'
  const { vars, problems } = parseEnvFile(text, {})
  t.match(problems, [
    { line: 1, why: /expected KEY=VALUE, got "no assignment"/ },
    { line: 2, why: /A: .*double quote/ },
    { line: 3, why: /B: .*single quote/ },
    { line: 4, why: /C: expected \}/ },
    { line: 5, why: /D: text after .*double quote/ },
    { line: 6, why: /E: the variable E is required.*say it/ },
    { line: 7, why: /expected KEY=VALUE, got "=x"/ },
  ])
  t.strictSame(vars, { F: 'ok' })
  t.end()
})

t.test('an unset variable is reported with the value that uses it', (t) => {
  const { variables } = readEnvText({ text: 'PASSWORD=tea$pot\nFINE=x', isDamaged: false }, {})
  t.strictSame(
    [...variables.values()].map(({ name, unset }) => [name, unset]),
    [
      ['PASSWORD', ['pot']],
      ['FINE', []],
    ],
  )
  t.end()
})

t.test('bytes from a legacy code page invalidate only the value that contains them', (t) => {
  const text = '# caf\u00e9\nA=caf\u00e9\nB=x # caf\u00e9\nC="x\ncaf\u00e9"\nD=\u00e9\nE=x'
  const { variables } = readEnvText(decodeText(Buffer.from(text, 'latin1')) as DecodedText, {})
  t.match(Object.fromEntries(variables), {
    A: { value: undefined, line: 2, problem: /not UTF-8; save the file as UTF-8/ },
    B: { value: 'x' },
    C: { value: undefined, line: 4, problem: /not UTF-8/ },
    D: { value: undefined, line: 6, problem: /not UTF-8/ },
    E: { value: 'x' },
  })
  t.end()
})

t.test('any text round-trips as a single-quoted value', async (t) => {
  const text = fc.string({ unit: 'binary' }).map((each) => each.replace(/[\r\\]/g, ''))
  await t.resolves(
    fc.assert(
      fc.property(text, fc.constantFrom('\n', '\r\n'), (value, lineEnd) => {
        const { vars, problems } = parseEnvFile(`V='${value.replaceAll("'", "\\'")}' # x${lineEnd}W=after`, {})
        return problems.length === 0 && vars.V === value && vars.W === 'after'
      }),
    ),
  )
})

t.test('the parser never throws, and every reported line number exists', async (t) => {
  const piece = fc.constantFrom('A', '=', ':', '"', "'", '\\', '\n', '\r', ' ', '#', '$', '{', '}', 'export ', '?')
  await t.resolves(
    fc.assert(
      fc.property(fc.array(piece, { maxLength: 40 }), (pieces) => {
        const text = pieces.join('')
        const lines = text.split(/\r\n?|\n/).length
        return parseEnvFile(text, {}).problems.every(({ line }) => line >= 1 && line <= lines)
      }),
      { numRuns: 1_000 },
    ),
  )
})
