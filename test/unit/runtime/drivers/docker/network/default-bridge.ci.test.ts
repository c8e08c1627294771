/** Tests which part of Docker's default bridge is used for virtual addresses, the addresses that service names resolve to. */
import t from 'tap'
import { formatSubnet } from '../../../../../../lib/model/traffic/subnet.js'
import { virtualRangeOf } from '../../../../../../lib/runtime/drivers/container-names.js'
import { usableBridge } from '../../../../../../lib/runtime/drivers/docker/network/default-bridge.js'

/**
 * The range of virtual addresses for a bridge with these settings, or undefined if skein cannot use it. Docker assigns the lowest
 * addresses to at most 1,024 containers, so the top of an IPv4 subnet of /21 or larger stays free. The bridge must be `docker0`,
 * and allow traffic between containers (`icc`).
 */
function rangeOf(config: object, name = 'docker0', icc = 'true'): string | undefined {
  const bridge = usableBridge({
    IPAM: { Driver: 'default', Config: [{ Subnet: '172.17.0.0/16', ...config }] },
    Options: { 'com.docker.network.bridge.name': name, 'com.docker.network.bridge.enable_icc': icc },
  })
  return bridge && formatSubnet(virtualRangeOf(bridge))
}

t.test('virtual addresses take the top of the default bridge, unless something else may use that range', async (t) => {
  t.equal(rangeOf({}), '172.17.254.0/23')
  t.equal(rangeOf({ Subnet: '10.1.0.1/21', Gateway: '10.1.0.1' }), '10.1.6.0/23')
  for (const config of [
    { Subnet: '10.1.0.0/22' },
    { Subnet: 'fd00::/64' },
    { IPRange: '172.17.255.0/24' },
    { Gateway: '172.17.255.254' },
  ])
    t.equal(rangeOf(config), undefined, JSON.stringify(config))
  t.equal(rangeOf({}, 'br0'), undefined)
  t.equal(rangeOf({}, 'docker0', 'false'), undefined)
})
