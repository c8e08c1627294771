import t from 'tap'
import { isSkeinError, SkeinError } from '../../../lib/base/errors.js'

t.test('without a code, any SkeinError matches, including one from another copy of the package', async (t) => {
  const own = new SkeinError('ERR_SKEIN_STOPPED', 'stopped', { what: 'peer' })
  const ofCopy = Object.assign(new Error('stopped'), { code: 'ERR_SKEIN_STOPPED', [Symbol.for('skein.SkeinError')]: true })
  const others = [Object.assign(new Error('no file'), { code: 'ENOENT' }), 'ERR_SKEIN_STOPPED', null, undefined]
  t.strictSame(
    [own, ...others, ofCopy].filter((error) => isSkeinError(error)),
    [own, ofCopy],
  )
  t.strictSame([isSkeinError(own, 'ERR_SKEIN_STOPPED'), isSkeinError(own, 'ERR_SKEIN_TIMEOUT')], [true, false])
})
