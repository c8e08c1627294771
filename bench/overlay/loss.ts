/** Members in network namespaces, where a fifth of all packets that arrive is dropped. */
import { namespaceSkipReason, openNamespaces } from '../../test/cluster/chaos/network.js'
import { filterPackets, packetFilterSkipReason } from '../../test/cluster/chaos/packet-filter.js'
import { MemberGroup } from './group.js'
import { type SteadyStats, wait, watchPeace } from './peace.js'

/** Counts false accusations under packet loss, or returns why this machine cannot measure them. */
export async function loseAtRandom(
  members: number,
  lossRate: number,
  forMs: number,
): Promise<SteadyStats | { readonly skipped: string }> {
  const skipReason = namespaceSkipReason() ?? packetFilterSkipReason()
  if (skipReason !== undefined) return { skipped: skipReason }
  const network = await openNamespaces(members)
  try {
    const group = await MemberGroup.form({ members, network })
    try {
      for (let peer = 0; peer < members; peer++) await filterPackets(network, peer, { lossRate })
      return await watchPeace(group, () => wait(forMs))
    } finally {
      await group.stop()
    }
  } finally {
    await network.close()
  }
}
