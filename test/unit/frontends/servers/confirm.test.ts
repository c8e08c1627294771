import t from 'tap'
import { isConfirmed } from '../../../../lib/frontends/servers/confirm.js'

t.test('a callback that only prints the plan approves nothing', async (t) => {
  t.strictSame(await Promise.all([{}, { confirm: () => true }, { confirm: () => false }].map((o) => isConfirmed(o, {}))), [
    true,
    true,
    false,
  ])
  await t.rejects(isConfirmed({ confirm: () => undefined }, {}), { code: 'ERR_SKEIN_INVALID_OPTION' })
})
