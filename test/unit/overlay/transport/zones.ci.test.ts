/**
 * Tests `foreignZone`, which returns the zone of an IPv6 address (`eth0` in `fe80::1%eth0`) if this host has no such network
 * interface.
 */
import t from 'tap'
import { foreignZone } from '../../../../lib/overlay/transport/zones.js'

t.test('a zone is foreign if the host has no interface of that name', (t) => {
  const networks = (): object => ({ lo: [], eth0: [], 'br-1.2': [] })
  for (const host of ['fe80::1%eth0', 'fe80::1%br-1.2', '::1%lo', '::1', 'fe80::1', '127.0.0.1', 'a%zz', 'eth0'])
    t.equal(foreignZone(host, networks), undefined, host)
  // Node does not accept interface numbers as zones here.
  for (const zone of ['nowhere', '2', 'toString']) t.equal(foreignZone(`fe80::1%${zone}`, networks), zone)
  t.end()
})
