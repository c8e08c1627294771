/** Tests that the CLI's `cp` interprets its source and destination as `docker cp` does. */
import t from 'tap'
import { copyModeOf, copyRequestOf } from '../../../../lib/frontends/cli/commands/services/copy-rules.js'

t.test('exactly one argument of cp is in a container', async (t) => {
  t.strictSame(copyRequestOf('db.1:etc/.', './a:b'), { direction: 'out', ref: 'db.1', remote: '/etc/.', local: './a:b' })
  t.strictSame(copyRequestOf('C:\\a', 'db:/', 'win32'), { direction: 'in', ref: 'db', remote: '/', local: 'C:\\a' })
  for (const [source = '', destination = ''] of [
    ['a', 'b'],
    ['a:/x', 'b:/y'],
    ['a:', 'b'],
    ['a:/x', ''],
    ['-', '-'],
  ])
    t.throws(() => copyRequestOf(source, destination), { code: 'ERR_SKEIN_INVALID_OPTION' })
})

t.test('a copy lands where docker cp puts it', async (t) => {
  // Columns: the source and its type, the destination and its type, and the result. `onto` copies to the destination path itself,
  // and `inside` creates an entry in that directory.
  const rows = [
    ['a', 'file', 'b', 'missing', 'onto'],
    ['a', 'file', 'b/', 'missing', /b\/ is not a directory/],
    ['a', 'link', 'b', 'file', 'onto'],
    ['a', 'file', 'b', 'directory', 'inside'],
    ['a/', 'file', 'b', 'directory', /a\/ is not a directory/],
    ['a', 'directory', 'b/', 'missing', 'onto'],
    ['a', 'directory', 'b', 'file', /cannot copy a directory/],
    ['a/', 'directory', 'b', 'directory', 'inside'],
    ['a.', 'directory', 'b', 'directory', 'inside'],
    ['a/.', 'directory', 'b', 'directory', 'onto'],
    ['.', 'directory', 'b', 'directory', 'onto'],
    ['/', 'directory', 'b', 'directory', 'onto'],
    ['a', 'missing', 'b', 'directory', /a does not exist/],
  ] as const
  for (const [from, fromType, to, toType, wanted] of rows) {
    const location = () => copyModeOf({ path: from, type: fromType }, { path: to, type: toType })
    if (typeof wanted === 'string') t.equal(location(), wanted, `${from} to ${to}`)
    else t.throws(location, wanted)
  }
})
