/** A node's DNS server with the given number of services, and a bare UDP echo, on loopback. Sends both ports to its parent. */
import { Catalog, namesOn } from '../../lib/runtime/discovery/index.js'
import { bindUdp } from '../../lib/runtime/ingress/bind.js'
import { IngressCounters } from '../../lib/runtime/ingress/proxy/counters.js'
import { AddressBook } from '../../lib/runtime/ingress/proxy/names/address-book.js'
import { DnsServer } from '../../lib/runtime/ingress/proxy/names/dns-server.js'
import { type NetworkView, resolveDnsName } from '../../lib/runtime/ingress/proxy/names/resolve-name.js'

const networks = [{ id: 'shop', name: 'shop' }]
const services = Array.from({ length: Number(process.argv[2]) }, (_, at) => ({
  id: `s${at}`,
  name: `shop_web${at}`,
  stack: 'shop',
  networks,
  ports: [],
}))
const catalog = new Catalog()
catalog.apply({ isComplete: true, services, tasks: [], removed: [] })
const book = new AddressBook({ first: 10 * 2 ** 24, size: 512 })
const network: NetworkView = {
  names: namesOn('shop', services),
  virtualAddressOf: (owner) => book.addressOf(owner),
  containerAddressOf: () => undefined,
}
const client = { task: { id: 'task', service: 's0' }, networks: [network] }
const resolve = (name: string) => resolveDnsName(name, client, catalog) ?? { forwardTo: [] }

const loopback = { protocol: 'udp', address: '127.0.0.1', port: 0 } as const
const [dns, echo] = [await bindUdp(loopback), await bindUdp(loopback)]
new DnsServer({ resolve, waitFor: () => undefined }, new IngressCounters()).serveUdp(dns)
echo.on('message', (bytes, { port, address }) => echo.send(bytes, port, address))
process.on('disconnect', () => process.exit()).send?.({ dns: dns.address().port, echo: echo.address().port })
