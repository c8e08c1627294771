/** Tests the URLs and addresses that the CLI prints for a service after a deploy. */
import t from 'tap'
import { addressesOf } from '../../../../lib/control/client/waiting/addresses.js'
import { addressLines } from '../../../../lib/frontends/cli/print/service-outcomes.js'

t.test('a deploy prints the URLs of HTTPS routes, and no http:// for SSH', async (t) => {
  const cluster = {
    tasks: { list: async () => ({ items: [{ desired: 'running', observed: 'running', node: 'n' }] }) },
    nodes: { get: async () => ({ address: 'h1:7470' }) },
  }
  const ports = [
    { target: 3000, published: 3000 },
    { target: 2222, published: 2200 },
    { target: 4000, published: 22 },
  ]
  const routes = [
    { host: 'git.test', tls: 'acme' },
    { host: 'git.test', path: '/api' },
    { host: '*.git.test', tls: 'acme' },
  ] as const
  const addresses = await addressesOf({ cluster } as never, { ports } as never)
  t.same(addresses, ['http://h1:3000', 'tcp://h1:2200', 'tcp://h1:22'])
  t.same(addressLines({ name: 'git', spec: { name: 'git', task: {}, routes } }, addresses.slice(0, 1)), [
    '→ git: https://git.test/',
    '→ git: https://git.test/api',
    '→ git: http://h1:3000',
  ])
})

t.test('a port whose protocol is unknown is printed without a scheme', async (t) => {
  const ports = [
    { target: 25565, published: 25565 },
    { target: 80, published: 81 },
  ]
  const lines = addressLines({ name: 'game', spec: { task: {} }, ports } as never, ['http://h1:25565', 'http://h1:81'])
  t.same(lines, ['→ game: h1:25565', '→ game: http://h1:81'])
})
