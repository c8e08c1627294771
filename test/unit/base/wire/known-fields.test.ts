/** Tests compatibility with messages from newer releases. A sender appends `?` to a field's name to mark it as safe to ignore. */
import t from 'tap'
import { knownFields } from '../../../../lib/base/wire/known-fields.js'

t.test('a reader takes the fields it knows, ignores marked ones and refuses others by name', async (t) => {
  const known = { name: 1, hint: 1 }
  // Each case is a received message and what is read from it. Only the keys of `known` matter.
  const cases: [unknown, unknown][] = [
    [{ name: 'a' }, { name: 'a' }],
    [
      { name: 'a', 'hint?': 1 },
      { name: 'a', hint: 1 },
    ],
    [{ name: 'a', 'colour?': 'red' }, { name: 'a' }],
    ['no object', 'no object'],
    [null, null],
  ]
  for (const [value, read] of cases) t.strictSame(knownFields(value, known, 'join'), read)
  t.throws(() => knownFields({ name: 'a', colour: 'red' }, known, 'join'), {
    code: 'ERR_SKEIN_BAD_MESSAGE',
    message: /does not know the field "colour"; upgrade this peer/,
  })
})
