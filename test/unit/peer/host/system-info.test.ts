import t from 'tap'
import { hostSourceTo } from '../../../../lib/peer/host/system-info.js'

t.test('a route lookup returns the local source address, if there is a route', async (t) => {
  t.equal(await hostSourceTo('127.0.0.1'), '127.0.0.1')
  t.equal(await hostSourceTo('255.255.255.255'), undefined, 'the broadcast address has no route')
})
