/** Tests the commands for `ip -batch` with which a node repairs its routing rules for routed networks. */
import t from 'tap'
import type { RoutedPlan } from '../../../../lib/model/routed/plan.js'
import { hostNamesOf, routingChanges } from '../../../../lib/runtime/routed/rules.js'

const plan: RoutedPlan = { revision: 1, networks: [], peers: [] }
const { device } = hostNamesOf('n1')
const discard = `pref 101 iif ${device} blackhole protocol`

function changesWith(...protocols: readonly (string | undefined)[]): readonly string[] {
  const own = protocols.map((protocol) => ({ priority: 101, iif: device, ...(protocol && { protocol }) }))
  const foreign = { priority: 101, iif: 'vpn0', table: '77', protocol: 'unspec' }
  return routingChanges('n1', plan, { rules: [foreign, ...own], routes: [], devices: new Set() })
}

t.test('rules have the protocol kernel, which systemd-networkd leaves alone', async (t) => {
  t.strictSame(changesWith(), [`rule add ${discard} kernel`])
  t.strictSame(changesWith('kernel'), [])
  t.strictSame(changesWith(undefined), [], 'an old kernel reports no protocol')
})

t.test("an earlier release's rule is deleted only after its replacement was added", async (t) => {
  t.strictSame(changesWith('unspec'), [`rule add ${discard} kernel`, `rule del ${discard} unspec`])
  t.strictSame(changesWith('unspec', 'kernel'), [`rule del ${discard} unspec`])
})
