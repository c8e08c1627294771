/** Tests the dashboard's formatting of advice, and its task colours. In the samples, `|` marks where a command starts and ends. */
import t from 'tap'
import { splitAdvice } from '../../../../lib/features/web/dashboard/advice.js'
import { hueOfTask } from '../../../../lib/features/web/dashboard/summary.js'

t.test('the commands in advice are separated from its prose', async (t) => {
  for (const marked of [
    'read its output with |skein task logs a1.1.2|; a new version or |skein service restart web| resets the count',
    '|skein queue jobs mail --state dead| shows the errors; then run |skein queue retry mail|, or wait',
    'restart the peer, once |skein doctor on-call| allows it',
    'skein retries by itself',
  ])
    t.equal(splitAdvice(marked.replaceAll('|', '')).join('|'), marked)
  t.strictSame(splitAdvice('run `df -h` there'), ['run ', 'df -h', ' there'])
})

t.test('consecutive replicas have clearly different hues', async (t) => {
  for (let slot = 1; slot < 9; slot++) t.ok(Math.abs(hueOfTask(`web.${slot}`) - hueOfTask(`web.${slot + 1}`)) >= 50)
})
