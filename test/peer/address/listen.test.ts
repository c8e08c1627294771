import t from 'tap'
import { advertisedAddress } from '../../../lib/peer/address/listen.js'

const interfaces = [
  { address: '127.0.0.1', family: 'IPv4', internal: true },
  { address: '172.17.0.1', family: 'IPv4', internal: false },
  { address: '10.0.0.5', family: 'IPv4', internal: false },
  { address: 'fd00::5', family: 'IPv6', internal: false },
]

t.test('a peer on a wildcard advertises the address that routes to the others, even if a bridge is listed first', async (t) => {
  const routes: Record<string, string> = { '10.0.0.9': '10.0.0.5', 'fd00::9': 'fd00::5', '127.0.0.1': '127.0.0.1' }
  const at = (bound: string, others: readonly string[], everywhere?: string, advertise?: string): Promise<string> =>
    advertisedAddress({ address: bound }, advertise, {
      interfaces,
      sourceTo: async (host) => routes[host] ?? (host === '192.0.2.1' ? everywhere : undefined),
      others,
    })
  t.equal(await at('0.0.0.0:7946', ['10.0.0.9:7946']), '10.0.0.5:7946')
  t.equal(await at('[::]:7946', ['[fd00::9]:7946']), '[fd00::5]:7946')
  t.equal(await at('0.0.0.0:7946', ['[fd00::9]:7946', '10.0.0.9:7946']), '10.0.0.5:7946', 'nobody listens on its IPv6')
  t.equal(await at('0.0.0.0:7946', [], '10.0.0.5'), '10.0.0.5:7946', 'a founder uses the default route')
  t.equal(await at('0.0.0.0:7946', ['127.0.0.1:7946'], '10.0.0.5'), '10.0.0.5:7946', 'beside another peer of this machine')
  t.equal(await at('0.0.0.0:7946', ['name:7946']), '172.17.0.1:7946', 'without a route, the first interface')
  t.equal(await at('10.0.0.5:7946', ['[fd00::9]:7946']), '10.0.0.5:7946', 'bound to one address')
  t.equal(await at('0.0.0.0:7946', ['10.0.0.9:7946'], undefined, 'here:0'), 'here:7946', 'as the operator says')
  t.equal(await at('', []), '')
})
