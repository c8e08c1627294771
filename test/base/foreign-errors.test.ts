import { runInNewContext } from 'node:vm'
import t from 'tap'
import { isError, messageOf } from '../../lib/base/errors.js'

t.test('an error from another context is an error', async (t) => {
  const error: unknown = runInNewContext('new Error("gone")')
  t.strictSame([isError(error), messageOf(error), isError({ message: 'gone' })], [true, 'gone', false])
})
