/** How long the writes of an app pause when the leader is lost. Unlike `bench:raft`, this runs whole peers. */
import { setTimeout } from 'node:timers/promises'
import { AppProcesses } from '../../test/cluster/features/coordination/app-processes.js'
import { EtcdCluster, etcdVersion } from '../raft/etcd-cluster.js'
import { loseLeader, settleMs } from '../raft/failover.js'
import { informationalRow, median, type Row, skipped } from '../report.js'
import type { Commands } from './app.js'

const metrics = {
  killed: 'the leader is killed → a write is acknowledged, ms',
  silent: 'the leader goes silent → a write is acknowledged, ms',
}

export async function failoverRows(runs: number, etcd: string): Promise<readonly Row[]> {
  if (etcdVersion(etcd) === undefined) return [skipped('failover', '–', 'no etcd; install it or pass --etcd PATH')]
  await using cluster = new AppProcesses<Commands>(new URL('./app.js', import.meta.url))
  await cluster.startManagers()
  const rival = await EtcdCluster.start(etcd)
  try {
    const rows: Row[] = []
    for (const loss of ['killed', 'silent'] as const) {
      const [ours, theirs]: [number[], number[]] = [[], []]
      while (ours.length < runs) {
        ours.push(await pauseMs(cluster, loss === 'killed' ? 'SIGKILL' : 'SIGSTOP'))
        theirs.push(await loseLeader(rival, loss))
      }
      rows.push(informationalRow(metrics[loss], Math.round(median(ours)), Math.round(median(theirs)), 'less'))
    }
    return rows
  } finally {
    await rival.stop()
  }
}

/** One `kv.put` of another manager, with the retries that the library makes by itself. */
async function pauseMs(cluster: AppProcesses<Commands>, signal: NodeJS.Signals): Promise<number> {
  await setTimeout(settleMs)
  const leader = await cluster.leader()
  const lostMs = performance.now()
  leader.signal(signal)
  await cluster.apps.find((app) => app !== leader)!.call('put')
  const timeMs = performance.now() - lostMs
  await leader.kill()
  await leader.start()
  await cluster.leader()
  return timeMs
}
