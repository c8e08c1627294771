/** Tests which loopback addresses a peer refuses to dial, and where a new manager listens without the option `listen`. */
import t from 'tap'
import { ForeignLoopback } from '../../../../lib/peer/address/foreign-loopback.js'
import { routedListen } from '../../../../lib/peer/address/listen.js'

const interfaces = ['127.0.0.1', '10.0.0.1', '192.168.0.1'].map((address, at) => ({
  address,
  family: 'IPv4',
  internal: at === 0,
}))

t.test('once the cluster has several hosts, only the loopback addresses of this host are dialled', async (t) => {
  const advertisers = {
    '127.0.0.1:1': { node: 'near' },
    '127.0.0.1:2': { node: 'far' },
    '127.0.0.1:3': { node: 'labelled', isOnThisHost: true },
    '[::1]:4': { node: 'unlinked' },
    '10.0.0.2:5': { node: 'far' },
  }
  const loopback = new ForeignLoopback({
    interfaces: () => interfaces,
    given: () => ['127.0.0.1:6'],
    advertisers: (address) => Object.entries(advertisers).flatMap(([at, node]) => (at === address ? node : [])),
  })
  const foreign = () => [...Object.keys(advertisers), '127.0.0.1:6'].filter((address) => loopback.isForeign(address))
  loopback.linked('near', '[::ffff:10.0.0.1]:40000')
  loopback.linked('named', 'manager:7470')
  t.same(foreign(), [])
  loopback.linked('far', '10.0.0.2:40000')
  t.same(foreign(), ['127.0.0.1:2', '[::1]:4'])
  loopback.linked('near', '10.0.0.3:40000')
  t.same(foreign(), ['127.0.0.1:1', '127.0.0.1:2', '[::1]:4'], 'a node has moved to another host')
})

t.test('a new manager listens on the address that routes to the others', async (t) => {
  const sourceTo = async (host: string) =>
    host.startsWith('10.') ? '10.0.0.1' : host.startsWith('192.') ? '192.168.0.1' : undefined
  const cases = [
    [['10.0.0.2:7470'], '10.0.0.1:0'],
    [['127.0.0.1:7470', '172.16.0.1:7470', '192.168.0.9:7470'], '192.168.0.1:0'],
    [['127.0.0.1:7470', '[::1]:7470'], undefined],
    [['172.16.0.1:7470'], undefined],
    [[], '192.168.0.1:0'],
  ] as const
  for (const [others, listen] of cases) t.equal(await routedListen({ interfaces, sourceTo, others }), listen, others.join())
})
