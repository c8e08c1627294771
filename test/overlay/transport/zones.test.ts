import t from 'tap'
import { foreignZone } from '../../../lib/overlay/transport/zones.js'

t.test('a zone is foreign where the machine has no network of its name', (t) => {
  const networks = (): object => ({ lo: [], eth0: [], 'br-1.2': [] })
  for (const host of ['fe80::1%eth0', 'fe80::1%br-1.2', '::1%lo', '::1', 'fe80::1', '127.0.0.1', 'a%zz', 'eth0'])
    t.equal(foreignZone(host, networks), undefined, host)
  // Node does not accept interface numbers as zones here.
  for (const zone of ['nowhere', '2', 'toString']) t.equal(foreignZone(`fe80::1%${zone}`, networks), zone)
  t.end()
})
