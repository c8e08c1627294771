import t from 'tap'
import { thisMachinesSourceTo } from '../../../lib/peer/machine/system-world.js'

t.test('the way to a host names the address of this machine that it begins at, if there is a way', async (t) => {
  t.equal(await thisMachinesSourceTo('127.0.0.1'), '127.0.0.1')
  t.equal(await thisMachinesSourceTo('255.255.255.255'), undefined, 'everybody is nobody')
})
