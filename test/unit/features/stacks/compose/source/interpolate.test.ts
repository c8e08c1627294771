// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files are what is tested here
import * as fc from 'fast-check'
import t from 'tap'
import { interpolate } from '../../../../../../lib/features/stacks/compose/source/interpolate.js'

/** The variables that `interpolate` substitutes into the values of a Compose file. Any other name, such as NONE, is unset. */
const env = { A: 'a', B: 'b', EMPTY: '' }

t.test('every form of variable interpolation follows the Compose specification', (t) => {
  const cases: readonly (readonly [text: string, expected: string])[] = [
    ['$A', 'a'],
    ['x${A}y', 'xay'],
    ['$A$B ${A}${B}', 'ab ab'],
    ['$A-$B.', 'a-b.'],
    ['${A:-x}', 'a'],
    ['${EMPTY:-x}', 'x'],
    ['${NONE:-x}', 'x'],
    ['${EMPTY-x}', ''],
    ['${NONE-x}', 'x'],
    ['${NONE-}', ''],
    ['${A:?e}', 'a'],
    ['${EMPTY?e}', ''],
    ['${A:+x}', 'x'],
    ['${EMPTY:+x}', ''],
    ['${EMPTY+x}', 'x'],
    ['${NONE+x}', ''],
    ['${NONE:-${ALSO_NONE:-${B}}}', 'b'],
    ['${NONE:-a}b}', 'ab}'],
    ['${A:+[${B}]}', '[b]'],
    ['$$A', '$A'],
    ['costs $5', 'costs $5'],
    ['ends in $', 'ends in $'],
    ['$(date) $-', '$(date) $-'],
    ['${NONE:-$}', '$'],
    ['$${A}', '${A}'],
    ['${NONE:-$$5}', '$5'],
    ['${A:-${MUST:?be set}}', 'a'],
  ]
  for (const [text, expected] of cases) t.match(interpolate(text, env), { ok: true, text: expected }, text)
  t.end()
})

t.test('braces in a default pair up, and an unpaired one is text', async (t) => {
  for (const [text, expected] of [
    ['${A:-{"x":{}}}', 'a'],
    ['${NONE:-{"x":"${B}"}}!', '{"x":"b"}!'],
    ['${NONE:-{{.Task.Slot}}-b}', '{{.Task.Slot}}-b'],
    ['${NONE:-{} ${B}', '{ b'],
    ['${NONE:-${ALSO_NONE:-{}}', '{'],
  ] as const)
    t.strictSame(interpolate(text, env), { ok: true, text: expected, unset: [] }, text)
})

t.test('malformed syntax and missing required variables are rejected with a specific message', (t) => {
  const cases: readonly (readonly [text: string, reason: RegExp])[] = [
    ['${', /name must follow/],
    ['${}', /name must follow/],
    ['${1A}', /name must follow/],
    ['${A', /expected \} or one of/],
    ['${A!x}', /expected \} or one of :- - :\? \? :\+ \+ after \$\{A/],
    ['${NONE:-x', /never closed/],
    ['${NONE:?give it}', /NONE is required and is not set or empty: give it/],
    ['${EMPTY:?}', /EMPTY is required and is not set or empty$/],
    ['${NONE?$A}', /NONE is required and is not set: a/],
    [`${'${A:-'.repeat(40)}x${'}'.repeat(40)}`, /nested more than 32 deep/],
  ]
  for (const [text, why] of cases) t.match(interpolate(text, env), { ok: false, why }, text)
  t.end()
})

t.test('inherited object properties are not variables', (t) => {
  t.strictSame(interpolate('${constructor}', {}), { ok: true, text: '', unset: ['constructor'] })
  t.end()
})

t.test('an unset variable without a default expands to an empty string, and is reported once', (t) => {
  t.strictSame(interpolate('$NONE ${NONE} ${OTHER-}', env), { ok: true, text: '  ', unset: ['NONE'] })
  t.end()
})

t.test('text without a dollar sign is unchanged, and $$ escapes a dollar sign in any text', async (t) => {
  await t.resolves(
    fc.assert(
      fc.property(fc.string({ unit: 'binary' }), (text) => {
        const plain = text.replaceAll('$', '')
        const retained = interpolate(plain, env)
        const escaped = interpolate(text.replaceAll('$', '$$$$'), env)
        return retained.ok && retained.text === plain && escaped.ok && escaped.text === text
      }),
    ),
  )
})

t.test('operators agree with a model for unset, empty and set variables', async (t) => {
  const value = fc.constantFrom(undefined, '', 'v')
  const operator = fc.constantFrom(':-', '-', ':+', '+')
  await t.resolves(
    fc.assert(
      fc.property(value, operator, fc.stringMatching(/^[a-z ]{0,5}$/), (set, chosen, word) => {
        const missing = chosen.startsWith(':') ? !set : set === undefined
        const expected = chosen.endsWith('-') ? (missing ? word : set) : missing ? '' : word
        const result = interpolate(`<\${X${chosen}${word}}>`, { X: set })
        return result.ok && result.text === `<${expected}>`
      }),
    ),
  )
})

t.test('no text makes it throw', async (t) => {
  const piece = fc.constantFrom('$', '{', '}', ':', '-', '?', '+', 'A', '${', '$$', ' ')
  await t.resolves(
    fc.assert(
      fc.property(fc.array(piece, { maxLength: 40 }), (pieces) => typeof interpolate(pieces.join(''), env).ok === 'boolean'),
    ),
  )
})
