/** Chooses subnets for engine networks. The engine's own pools last for about 30 networks, so skein takes nothing from them. Pure. */
import { formatIPv4, formatSubnet, type Subnet } from '../../../../model/traffic/subnet.js'

/** Enough for 1,024 networks. The second pool (RFC 2544) is for hosts that route all of 10.0.0.0/8 elsewhere. */
export const defaultPools = ['10.208.0.0/12', '198.18.0.0/15']
/** A /22 holds 509 containers in its lower half. A larger subnet would leave room for fewer networks than a cluster may have. */
export const subnetSize = 1024

/**
 * Docker's IPAM settings for a subnet. The engine assigns addresses of the lower half only. The upper half stays free for virtual
 * addresses of services.
 * @param rangeSize How many addresses the engine may assign. On a routed network, where the cluster assigns the tasks' addresses,
 * the engine gets only the first block.
 */
export function addressPlan({ first, size }: Subnet, rangeSize = size / 2): { Subnet: string; IPRange: string; Gateway: string } {
  return {
    Subnet: formatSubnet({ first, size }),
    IPRange: formatSubnet({ first, size: rangeSize }),
    Gateway: formatIPv4(first + 1),
  }
}

/** The destinations in Linux's /proc/net/route. Routes wider than /8 are default routes, or a VPN's replacement for one. */
export function routedSubnets(table: string): readonly Subnet[] {
  return table.split('\n').flatMap((line) => {
    const [, destination, mask] = /^\S+\s+([\dA-F]{8})(?:\s+\S+){5}\s+([\dA-F]{8})/.exec(line) ?? []
    if (destination === undefined || mask === undefined) return []
    const size = 2 ** 32 - Buffer.from(mask, 'hex').readUInt32LE()
    return size > 2 ** 24 ? [] : [{ first: Buffer.from(destination, 'hex').readUInt32LE(), size }]
  })
}
