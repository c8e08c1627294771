/** How long whole peers, each a process of its own, take to become a cluster: one manager that founds it, and workers that join by a token. */
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { cpuMsOf } from '../raft/cluster.js'
import { informationalRow, type Row } from '../report.js'
import { memberEnv, nodeFlags } from './group.js'
import { PeerProcess } from './peer-process.js'
import { withScratch } from './scratch.js'

/** Polling interval, long enough not to burden the manager. */
const pollEveryMs = 250
const withinMs = 600_000

/** Two for each processor: a start waits for the manager's signature and for its links as often as for a processor. */
const startsMax = 2 * availableParallelism()

/** Measures the time from the manager's start until it sees all nodes ready, and the total CPU time. */
export async function peersFormedRows(peers: number): Promise<Row[]> {
  return await withScratch('bench', (dir) => formIn(dir, peers))
}

async function formIn(dir: string, peers: number): Promise<Row[]> {
  const all: PeerProcess[] = []
  const begin = (): PeerProcess => {
    const begun = new PeerProcess({ execArgv: nodeFlags, env: memberEnv })
    all.push(begun)
    return begun
  }
  try {
    const beganMs = performance.now()
    const manager = begin()
    await manager.request({ type: 'start', count: 1, dir: join(dir, 'manager'), join: undefined })
    const invitation = (await manager.request({ type: 'invite', role: 'worker' })) as string
    const starters = Array.from({ length: startsMax }, async () => {
      while (all.length < peers) await begin().request({ type: 'start', count: 1, dir: undefined, join: invitation })
    })
    await Promise.all(starters)
    await untilReady(manager, peers, beganMs + withinMs)
    const tookMs = Math.round(performance.now() - beganMs)
    const cpuMs = cpuMsOf(all.map(({ child }) => child.pid as number))
    const name = `${peers} whole peers (a manager, ${peers - 1} workers that join by token), each a process`
    return [
      informationalRow(`${name}, from nothing → all ready at the manager, ms`, tookMs, null, 'less'),
      ...(cpuMs === undefined ? [] : [informationalRow(`${name}, processor time of all until then, ms`, cpuMs, null, 'less')]),
    ]
  } finally {
    await Promise.all(all.map((each) => each.end()))
  }
}

async function untilReady(manager: PeerProcess, peers: number, endMs: number): Promise<void> {
  for (;;) {
    const ready = await manager.readyNodes()
    if (ready === peers) return
    if (performance.now() > endMs) throw new Error(`only ${ready} of ${peers} peers are ready after ${withinMs / 1000} s`)
    await pause(pollEveryMs)
  }
}
