/** The leader's machine falls silent: in network namespaces, where every packet from and to it is dropped. */
import { type Network, namespaceSkipReason, openNamespaces } from '../../test/cluster/chaos/network.js'
import type { Member } from './cluster.js'
import { loseLeader } from './failover.js'
import { SkeinCluster } from './skein-cluster.js'

const peers = 3
/** Time for the old leader to learn of its successor before the next cut. */
const backMs = 2000

/** Milliseconds until the next acknowledged write, for each loss; or why that cannot be measured here. */
export async function silenceLeaders(
  times: number,
  record: (time: number, ms: number) => void,
): Promise<{ readonly ms: readonly number[] } | { readonly skipped: string }> {
  const skipReason = namespaceSkipReason()
  if (skipReason !== undefined) return { skipped: skipReason }
  const network = await openNamespaces(peers)
  try {
    const cluster = await SkeinCluster.start({ network })
    try {
      const ms: number[] = []
      for (let time = 1; time <= times; time++) {
        ms.push(await loseLeader(cluster, { lose: (leader) => silence(network, leader), regain: () => speak(network) }))
        record(time, ms.at(-1) as number)
      }
      return { ms }
    } finally {
      await cluster.stop()
    }
  } finally {
    await network.close()
  }
}

async function silence({ cut }: Network, leader: Member): Promise<void> {
  const at = Number(leader.name.split(' ')[1]) - 1
  const others = Array.from({ length: peers }, (_, peer) => peer).filter((peer) => peer !== at)
  await cut?.(
    others.flatMap(
      (other) =>
        [
          [at, other],
          [other, at],
        ] as const,
    ),
  )
}

async function speak({ cut }: Network): Promise<void> {
  await cut?.([])
  await new Promise((resolve) => setTimeout(resolve, backMs))
}
