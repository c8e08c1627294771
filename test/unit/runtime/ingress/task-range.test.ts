/**
 * Tests the task range: the subnet in which a node gives virtual addresses to individual tasks, for programs such as Prometheus
 * that connect to each one.
 */
import t from 'tap'
import type { CatalogService } from '../../../../lib/model/traffic/catalog.js'
import { formatSubnet } from '../../../../lib/model/traffic/subnet.js'
import { taskAddressesMax } from '../../../../lib/model/traffic/task-addresses.js'
import { virtualRangeOf } from '../../../../lib/runtime/drivers/container-names.js'
import { deviceForm } from '../../../../lib/runtime/ingress/proxy/names/firewall.js'
import { isolatedBridgesIn, isolationScript } from '../../../../lib/runtime/ingress/proxy/names/isolation-rules.js'
import { installScript } from '../../../../lib/runtime/ingress/proxy/names/rules.js'
import {
  AddressShares,
  bridgeOfClient,
  sharesNetwork,
  targetOfPublished,
  taskRangeOf,
} from '../../../../lib/runtime/ingress/proxy/names/task-range-rules.js'

const bridgeOf = (network: string, third: number) => ({
  network,
  device: `br-${network}`,
  subnet: { first: 10 * 2 ** 24 + third * 256, size: 256 },
})
const [front, back] = [bridgeOf('front', 1), bridgeOf('back', 2)]
const port = (target: number, published: number) => ({ target, published, protocol: 'tcp', mode: 'ingress' }) as const
const db: CatalogService = {
  id: 'd',
  name: 'db',
  networks: [{ id: 'back', name: 'back' }],
  ports: [port(80, 8080), port(81, 80)],
}

t.test('the range of every node is a reserved /16 with a valid device', async (t) => {
  const ranges = Array.from({ length: 5_000 }, (_, at) => taskRangeOf(`node${at}`))
  const form = /^2(?:4\d|5[0-4])\.\d+\.0\.0\/16$/
  t.same(
    ranges.filter((range) => !deviceForm.test(range.device) || !form.test(formatSubnet(virtualRangeOf(range)))),
    [],
  )
})

t.test('each namespace gets a limited share of the addresses, and some are reserved for default', async (t) => {
  const shares = new AddressShares([])
  // `take` returns undefined on success, and otherwise the reason. Of the 4,096 addresses, a namespace may take a quarter, and
  // the last quarter is reserved for `default`, which is passed as undefined.
  const takeAll = (namespace: string | undefined): number => {
    let count = 0
    while (shares.take(namespace) === undefined) count++
    return count
  }
  t.same(['a', 'b', 'c', 'd', undefined].map(takeAll), [1_024, 1_024, 1_024, 0, 1_024])
  t.equal(shares.take(undefined), `all ${taskAddressesMax} addresses for tasks are in use`)
  t.match(new AddressShares(Array(1_024).fill('a')).take('a'), 'namespace a has used its share')
})

t.test('a container reaches only the tasks of its own networks', async (t) => {
  t.equal(bridgeOfClient('10.0.2.9', [front, back]), back)
  t.equal(bridgeOfClient('240.1.0.7', [front, back]), undefined, 'the host')
  // The arguments are the bridge that the connection came from, all bridges of the client's container, and the target service.
  // The list is undefined for a foreign container, one that skein did not start.
  t.notOk(sharesNetwork(front, [front], db))
  t.ok(sharesNetwork(front, [front, back], db), 'whichever bridge holds its default route')
  t.ok(sharesNetwork(back, undefined, db), 'a foreign container on the network')
  t.notOk(sharesNetwork({ ...back, isShared: true }, undefined, db), 'a foreign container on the default bridge')
})

t.test('a published port leads to its target, unless a task listens on that number', async (t) => {
  const targets = [8080, 80, 9100].map((number) => targetOfPublished(db, { protocol: 'tcp', address: '', port: number }))
  t.same(targets, [80, 80, undefined])
})

t.test('the firewall admits each bridge with its own subnet only, also through the isolation rules', async (t) => {
  const range = taskRangeOf('n1')
  const script = installScript(range, { owners: new Map(), redirects: [], admitted: [front] }, '')
  t.match(script, /-s 10\.0\.1\.0\/24 -i br-front -j ACCEPT\n.* -i lo -j ACCEPT\n.* -j DROP\n/)
  // The isolation rules confine a namespace's containers. They must let traffic to the task range pass.
  const isolated = [{ device: 'br-back', range: '10.0.2.128/25' }]
  const isolation = isolationScript('n1', { isolated, others: [], nodes: [], open: [], taskRange: '240.1.0.0/16' }, '')
  t.match(isolation, /_OUT -d 240\.1\.0\.0\/16 -j RETURN\n.*_OUT -m addrtype/)
  t.same(isolatedBridgesIn('n1', isolation.replaceAll('-I ', '-A ')), isolated)
})
