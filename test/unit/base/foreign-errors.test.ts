import { runInNewContext } from 'node:vm'
import t from 'tap'
import { isError, messageOf, SkeinError } from '../../../lib/base/errors.js'

t.test('an error from another context is an error', async (t) => {
  const error: unknown = runInNewContext('new Error("gone")')
  t.strictSame([isError(error), messageOf(error), isError({ message: 'gone' })], [true, 'gone', false])
})

t.test('instanceof matches the errors of another copy of skein, and a subclass only its own', async (t) => {
  const other = await import(new URL('../../../lib/base/errors.js?copy', import.meta.url).href)
  class Own extends SkeinError {}
  const values: unknown[] = [new other.SkeinError(), new Own('ERR_SKEIN_REPLACED', '', {}), new Error('plain'), null, 'text']
  t.not(other.SkeinError, SkeinError)
  t.strictSame(
    values.map((value) => value instanceof SkeinError),
    [true, true, false, false, false],
  )
  t.strictSame(
    values.map((value) => value instanceof Own),
    [false, true, false, false, false],
  )
})
