/**
 * Tests which address a peer advertises when it listens on a wildcard address, and when it widens `0.0.0.0` to `[::]`. `sourceTo`
 * fakes a route lookup: it returns the local address that would be used to reach a host.
 */
import t from 'tap'
import { localAddress, widenedListen } from '../../../../lib/peer/address/choose-address.js'
import { advertisedAddress } from '../../../../lib/peer/address/listen.js'

const interfaces = [
  { address: '127.0.0.1', family: 'IPv4', internal: true },
  { address: '172.17.0.1', family: 'IPv4', internal: false },
  { address: '10.0.0.5', family: 'IPv4', internal: false },
  { address: 'fd00::5', family: 'IPv6', internal: false },
]

t.test('a peer on a wildcard advertises the address that routes to the others, even if a bridge is listed first', async (t) => {
  const routes: Record<string, string> = { '10.0.0.9': '10.0.0.5', 'fd00::9': 'fd00::5', '127.0.0.1': '127.0.0.1' }
  const advertisedFor = (
    bound: string,
    others: readonly string[],
    defaultRouteSource?: string,
    advertise?: string,
  ): Promise<string> =>
    advertisedAddress({ address: bound }, advertise, {
      interfaces,
      sourceTo: async (host) => routes[host] ?? (host === '192.0.2.1' ? defaultRouteSource : undefined),
      others,
    })
  t.equal(await advertisedFor('0.0.0.0:7946', ['10.0.0.9:7946']), '10.0.0.5:7946')
  t.equal(await advertisedFor('[::]:7946', ['[fd00::9]:7946']), '[fd00::5]:7946')
  t.equal(
    await advertisedFor('0.0.0.0:7946', ['[fd00::9]:7946', '10.0.0.9:7946']),
    '10.0.0.5:7946',
    'an IPv4 listener does not advertise an IPv6 address',
  )
  t.equal(await advertisedFor('0.0.0.0:7946', [], '10.0.0.5'), '10.0.0.5:7946', 'without other peers, the default route decides')
  t.equal(
    await advertisedFor('0.0.0.0:7946', ['127.0.0.1:7946'], '10.0.0.5'),
    '10.0.0.5:7946',
    'a peer on the same host does not make it advertise loopback',
  )
  t.equal(await advertisedFor('0.0.0.0:7946', ['name:7946']), '172.17.0.1:7946', 'without a route, the first interface')
  t.equal(await advertisedFor('10.0.0.5:7946', ['[fd00::9]:7946']), '10.0.0.5:7946', 'bound to one address')
  t.equal(
    await advertisedFor('0.0.0.0:7946', ['10.0.0.9:7946'], undefined, 'here:0'),
    'here:7946',
    'an explicit host wins, and port 0 means the bound port',
  )
  // An empty address means that the peer does not listen.
  t.equal(await advertisedFor('', []), '')
})

t.test('0.0.0.0 is widened to [::] if other peers can reach the host only over IPv6', async (t) => {
  const six = { address: 'fd77::1', family: 'IPv6', internal: false }
  const four = { address: '10.0.0.1', family: 'IPv4', internal: false }
  const engine = { ...four, address: '172.17.0.1', isEngineBridge: true }
  // Returns the widened address, or undefined to leave it unchanged. `last` is the address that the previous run advertised.
  const listenFor = (own: readonly (typeof six)[], more = {}) =>
    widenedListen({ listen: '0.0.0.0:7470', advertise: undefined, last: undefined, ...more }, () => own)
  t.equal(listenFor([engine, six]), '[::]:7470')
  t.equal(listenFor([engine, six], { last: '172.17.0.1:7470' }), '[::]:7470')
  t.equal(listenFor([four, six], { advertise: '[fd77::1]:7470' }), '[::]:7470')
  t.equal(listenFor([], { last: '[fd77::1]:7470' }), '[::]:7470', 'before the network is up')
  t.equal(listenFor([six], { last: '10.0.0.1:7470' }), undefined, 'before DHCP has answered')
  t.equal(listenFor([four, six]), undefined)
  t.equal(listenFor([{ ...six, address: 'fe80::1' }]), undefined)
  t.equal(listenFor([six], { listen: '127.0.0.1:7470' }), undefined)
  t.same(['[::]:1', '0.0.0.0:1', '10.0.0.1:1'].map(localAddress), ['127.0.0.1:1', '127.0.0.1:1', '10.0.0.1:1'])
})
