/** Tests a node's WireGuard device with the host's real programs, in a sandbox (the lab) that has its own network and /run. */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import t from 'tap'
import type { RoutedPlan } from '../../../../lib/model/routed/plan.js'
import type { RoutedDeps } from '../../../../lib/runtime/routed/deps.js'
import { publicKeyOf, WireGuardDevice } from '../../../../lib/runtime/routed/device.js'
import { hostNamesOf } from '../../../../lib/runtime/routed/rules.js'
import { enterRoutedLab } from './hosts.js'

await enterRoutedLab()

t.test('a device whose wireguard-go has lost its control socket is created again', async (t) => {
  const [node, key] = ['abcdefghijkl', randomBytes(32)]
  const name = hostNamesOf(node).device
  const device = new WireGuardDevice({ node, privateKey: async () => key, preferredPort: () => 7947 } as unknown as RoutedDeps)
  const network = { id: 'net', name: 'net', subnet: '10.192.0.0/20', mtu: 1400, blocks: [] }
  const plan = { revision: 1, networks: [network], peers: [] } as unknown as RoutedPlan
  t.teardown(() => device.remove())
  // The kernel's WireGuard, which the peer would prefer, has no socket.
  execFileSync('wireguard-go', [name], { stdio: 'ignore' })
  await device.ensure(plan)

  execFileSync('mount', ['-t', 'tmpfs', '-o', 'ro', 'cover', '/run/wireguard'])
  await t.rejects(device.read())
  await device.ensure(plan).catch(() => undefined)
  t.ok(existsSync(`/proc/sys/net/ipv4/conf/${name}`), 'it keeps carrying traffic while no other could be created')

  execFileSync('mount', ['-o', 'remount,rw', '/run/wireguard'])
  await device.ensure(plan)
  t.match(await device.read(), { publicKey: publicKeyOf(key) })
})
