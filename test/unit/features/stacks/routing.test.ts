/**
 * Tests the Compose key `x-skein-routed`, and the hints that a deploy prints when a stack probably needs it. On a routed network,
 * a container's address is reachable from other nodes, which clustered servers such as etcd rely on.
 */
import t from 'tap'
import { loadStackText } from '../../../../lib/features/stacks/compose/index.js'
import { routingHints } from '../../../../lib/features/stacks/routing/hints.js'

const load = (services: object, networks?: object) => loadStackText(JSON.stringify({ services, networks }), { stack: 'shop' })
const threeReplicas = (image: string, more?: object) => ({ db: { image, deploy: { replicas: 3 }, ...more } })
const web = { web: { image: 'nginx' } }

/** The hints for a first deploy. `routed` names the networks that are routed. */
async function hints(services: object, networks?: object, routed: readonly string[] = []): Promise<string> {
  return routingHints(await load(services, networks), routed, new Map())
    .map(({ text }) => text)
    .join('\n')
}

t.test('x-skein-routed is rejected with an invalid value or incompatible network settings', async (t) => {
  const cases = [
    [{ driver_opts: { 'com.docker.network.bridge.enable_icc': false } }, /x-skein-routed.*enable_icc=false/],
    [{ driver_opts: { 'com.docker.network.driver.mtu': 'large' } }, /expected an MTU/],
    [{ name: 'default' }, /default cannot be routed/],
    [{ 'x-skein-routed': 'maybe' }, /true or false/],
  ] as const
  for (const [more, message] of cases)
    await t.rejects(load(web, { default: { 'x-skein-routed': true, ...more } }), { code: 'ERR_SKEIN_INVALID_STACK', message })
})

t.test('several members of a clustered server are recognised by image or command', async (t) => {
  const cases = {
    NATS: { a: { image: 'nats:2' }, b: { image: 'box', command: '/usr/sbin/nats-server --routes nats://a' } },
    etcd: threeReplicas('box', { command: ['sh', '-ec', 'IP=$$(hostname -i); exec gosu app etcd --name a'] }),
    Patroni: threeReplicas('registry.test:5000/zalando/spilo-16:3.2-p1'),
    Redis: threeReplicas('redis:7', { command: '--cluster-enabled yes' }),
    Valkey: threeReplicas('bitnami/valkey-sentinel'),
    RabbitMQ: threeReplicas(`rabbitmq:3-management@sha256:${'0'.repeat(64)}`, { deploy: { mode: 'global' } }),
    MongoDB: threeReplicas('mongo', { command: 'mongod --replSet rs0' }),
    Galera: threeReplicas('mariadb', { command: '--wsrep-on=ON' }),
    MinIO: threeReplicas('minio/minio', { command: 'server http://minio{1...4}/data' }),
  }
  for (const [server, services] of Object.entries(cases))
    t.match(await hints(services), new RegExp(`^.* of ${server} .*--routed$`))
})

t.test('single servers, their clients and independent instances get no hint', async (t) => {
  const cases = [
    threeReplicas('nginx'),
    threeReplicas('app', { command: 'wait-for etcd 2379', environment: { BROKER: 'nats' } }),
    threeReplicas('nats', { network_mode: 'host' }),
    threeReplicas('nats', { deploy: { replicas: 3, placement: { constraints: ['node.hostname == h1'] } } }),
    { cache: { image: 'redis' }, queue: { image: 'redis' } },
    {
      kafka: { image: 'apache/kafka' },
      'kafka-init': { image: 'apache/kafka' },
      ui: { image: 'kafka-ui' },
      zk: { image: 'zookeeper' },
    },
  ]
  for (const services of cases) t.equal(await hints(services, { default: {} }), '', JSON.stringify(services))
})

t.test('overlay and dnsrr get a hint until routing is explicitly turned on or off', async (t) => {
  const dnsrr = { deploy: { replicas: 3, endpoint_mode: 'dnsrr' } }
  t.match(await hints(web, { default: { driver: 'overlay' } }), /^network shop_default: .*--routed$/)
  t.match(await hints(threeReplicas('app', dnsrr)), /^shop_db: .*dnsrr.*--routed$/)
  t.match(await hints(threeReplicas('nats'), { default: { external: true, name: 'bus' } }), /network create --routed$/)
  t.equal(await hints(threeReplicas('nats', dnsrr), { default: { driver: 'overlay', 'x-skein-routed': false } }), '')
  t.match(await hints(threeReplicas('nats'), {}, ['shop_default']), /set `deploy.endpoint_mode: dnsrr`$/)
  t.equal(await hints(threeReplicas('nats', { hostname: 'nats-{{.Task.Slot}}' }), {}, ['shop_default']), '')
  t.equal(await hints(threeReplicas('nats', dnsrr), { default: { driver: 'overlay' } }, ['shop_default']), '')
})

t.test('a hint is new when a server gets its second member', async (t) => {
  const stack = await load(threeReplicas('nats'))
  // The hints if the service already runs with this many replicas.
  const after = (replicas: number) =>
    routingHints(stack, [], new Map(stack.services.map((spec) => [spec.name, { ...spec, mode: { replicas } }])))
  t.match([after(1), after(2)], [[{ isNew: true }], [{ isNew: false }]])
})

t.test('routed replicas are warned of an unrouted network', async (t) => {
  const stack = await load(threeReplicas('box', { networks: ['a', 'b'] }), { a: { name: 'a' }, b: { name: 'b' } })
  t.match(routingHints(stack, ['a'], new Map()), [{ text: /its address on b works only within one node/ }])
  t.same(routingHints(stack, ['a', 'b'], new Map()), [])
})
