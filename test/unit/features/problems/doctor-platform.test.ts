/**
 * Tests the platform checks of `skein doctor`. `findPlatform` takes the nodes and the current time, and reads the Node.js version
 * and the MTUs from each node's `load` report. The state `watch` is a warning.
 */
import t from 'tap'
import { findPlatform } from '../../../../lib/features/problems/doctor/platform.js'
import type { Node, NodeLoad } from '../../../../lib/index.js'
import { readMtu } from '../../../../lib/peer/host/platform.js'

const node = (name: string, load: Partial<NodeLoad>, drivers: readonly string[] = ['docker']) =>
  ({ name, load, description: { drivers } }) as Node

t.test('doctor warns of a Node.js version past its end of life', async (t) => {
  const nodes = [node('a', { nodeVersion: '20.19.0' }), node('b', { nodeVersion: '24.1.0' }), node('older', {})]
  t.strictSame(findPlatform(nodes, Date.UTC(2026, 3, 30)), [])
  t.match(findPlatform(nodes, Date.UTC(2026, 4, 1)), [
    { check: 'runtime', state: 'watch', text: /^Node 20.19.0 on a reached its end of life on 2026-04-30$/ },
  ])
})

t.test("doctor warns of a Docker bridge whose MTU exceeds the default route's", async (t) => {
  const files: Record<string, string> = {
    '/proc/net/route':
      'Iface\ntun0\t00000000\t0100080A\t0003\t0\t0\t0\t00000080\t0\nens3\t00000000\t0100000A\t0003\t0\t0\t100\t00000000\t0\n',
    '/sys/class/net/ens3/mtu': '1450\n',
    '/sys/class/net/docker0/mtu': '1450\n',
    '/sys/class/net/br-0123456789ab/mtu': '1500\n',
  }
  // The findings for a host that has these network interfaces. Its default route uses `ens3`.
  const findings = (names: string[], drivers?: string[]) => {
    const mtu = readMtu(
      () => names,
      (path) => files[path] ?? '',
    )
    return findPlatform([node('a', { ...(mtu && { mtu }) }, drivers)], 0)
  }
  t.strictSame([findings(['ens3']), findings(['docker0']), findings(['br-0123456789ab'], ['process'])], [[], [], []])
  t.match(findings(['docker0', 'br-0123456789ab']), [
    { check: 'mtu', state: 'watch', text: /1500 .* 1450/, remedy: /"mtu": 1450/ },
  ])
})

t.test("doctor warns where Docker's live-restore is known to be off", async (t) => {
  const nodes = [node('a', { liveRestore: false }), node('b', { liveRestore: true }), node('older', {})]
  t.match(findPlatform(nodes, 0), [{ state: 'watch', text: /^live-restore is off on a,/, remedy: /systemctl reload docker$/ }])
  t.strictSame(findPlatform(nodes.slice(1), 0), [])
})
