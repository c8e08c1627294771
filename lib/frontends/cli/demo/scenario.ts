/**
 * The scenario of `skein demo --script`. It starts five local peers and deploys a web service, then kills and partitions peers,
 * scales and updates the service, and checks the cluster after each step.
 */
import { messageOf } from '../../../base/errors.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import { packageFile } from '../package-files.js'
import { playAutoscaling } from './autoscaling.js'
import type { DemoCluster, DemoContext, DemoTimes } from './context.js'
import { DemoFleet } from './fleet.js'
import { connect, loadStack, preload } from './late-imports.js'
import { checkAllRespond, clientUrl, clientUrlOf, leaderOf, msSince, pollUntil, waitForRunning } from './observe.js'
import { playRollouts } from './rollouts.js'
import { playPartitions } from './silences.js'
import { DemoTraffic, describeCounts, type RequestCounts } from './traffic.js'

export interface DemoCheck {
  readonly name: string
  readonly ok: boolean
  readonly why: string
}

export interface DemoResult {
  readonly checks: readonly DemoCheck[]
  readonly ms: DemoTimes
  readonly requests: RequestCounts
}

export const stackFile = packageFile('examples', 'web', 'stack.yaml')

/** Thrown by a check that did not hold: the scenario ends there, after cleaning up. */
export class CheckFailed extends Error {
  override readonly name = 'CheckFailed'
}

/** Starts 3 managers and 2 workers; resolves when all five nodes are ready and three of them vote. */
export async function bootstrapDemoCluster(
  fleet: DemoFleet,
  print: (text: string) => void,
): Promise<{ cluster: DemoCluster; leaderMs: number }> {
  const first = fleet.add('m1', 'manager')
  const others = [fleet.add('m2', 'manager'), fleet.add('m3', 'manager'), fleet.add('w1', 'worker'), fleet.add('w2', 'worker')]
  const [{ invite }] = await Promise.all([fleet.start(first), preload()])
  if (invite === undefined) throw new Error('m1 gave no join strings')
  const leaderMs = performance.now()
  print('m1 bootstrapped the cluster and leads')
  await Promise.all(others.map((peer) => fleet.start(peer, invite[peer.role])))
  const cluster = await connect(clientUrl(fleet))
  await pollUntil('five nodes ready, three of them voters', async () => {
    const { items } = await cluster.nodes.list()
    const voters = items.filter(({ raft }) => raft === 'voter' || raft === 'leader')
    return items.length === 5 && items.every(({ state }) => state === 'ready') && voters.length === 3
  })
  print('m2, m3 joined as voters, w1, w2 as workers')
  return { cluster, leaderMs }
}

export async function deployWeb(cluster: Cluster, { port }: DemoTraffic): Promise<void> {
  const { services } = await loadStack(stackFile, 'demo')
  for (const spec of services) await cluster.services.create({ ...spec, ports: [port] })
}

/** Plays the scenario once and checks every step. An abort fails the current step, and cleanup still runs. */
export async function playDemoScenario(
  print: (text: string) => void,
  keep: 'keep' | 'remove',
  signal: AbortSignal = new AbortController().signal,
): Promise<DemoResult> {
  const checks: DemoCheck[] = []
  const ms: DemoTimes = {}
  const interrupted = new Promise<never>((_resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason), { once: true })
  })
  interrupted.catch(() => undefined) // an abort between two checks is seen by the next check
  const fleet = await DemoFleet.open(keep)
  const traffic = await DemoTraffic.open(fleet)
  // Runs and records one step. `claim` returns the reason for a failure, or undefined.
  const check = async (name: string, claim: () => Promise<string | undefined>): Promise<void> => {
    let reason: string | undefined
    try {
      signal.throwIfAborted()
      reason = await Promise.race([claim(), interrupted])
    } catch (error) {
      reason = messageOf(error)
    }
    // Count the background requests of this step. A failed request that no killed peer explains also fails the step.
    const requests = await traffic.endChapter()
    reason ??= requests.fault
    const counts = requests.sent === 0 ? '' : ` (${describeCounts(requests)})`
    checks.push({ name, ok: reason === undefined, why: reason ?? '' })
    print(reason === undefined ? `✔ ${name}${counts}` : `✖ ${name}: ${reason}`)
    if (reason !== undefined) throw new CheckFailed(name)
  }
  // Measure from the start of the process, because the user also waits for the code to load.
  const startedMs = 0
  let cluster: DemoCluster | undefined
  try {
    await check('a cluster of five is bootstrapped', async () => {
      const bootstrapped = await bootstrapDemoCluster(fleet, print)
      cluster = bootstrapped.cluster
      ms.leader = Math.round(bootstrapped.leaderMs)
      return undefined
    })
    if (cluster !== undefined) await playSteps({ fleet, cluster, ms, check, startedMs }, traffic)
  } catch (error) {
    if (!(error instanceof CheckFailed)) checks.push({ name: 'the story plays to its end', ok: false, why: messageOf(error) })
  } finally {
    traffic.stop()
    await cluster?.[Symbol.asyncDispose]()
    fleet.recordProcesses()
    await fleet.stop()
  }
  const left = fleet.leftOver()
  checks.push({
    name: 'nothing is left behind',
    ok: left.length === 0,
    why: left.map(({ pid }) => `process ${pid} still runs`).join(', '),
  })
  return { checks, ms, requests: traffic.total }
}

async function playSteps(
  { fleet, cluster, ms, startedMs, check }: DemoContext & { readonly startedMs: number },
  traffic: DemoTraffic,
): Promise<void> {
  await check('5 of 5 are running and each responds over HTTP', async () => {
    await deployWeb(cluster, traffic)
    await waitForRunning(cluster, fleet, 5)
    ms.allRunning = msSince(startedMs)
    return await checkAllRespond(cluster)
  })
  await check(`they share the published port ${traffic.url}`, () => traffic.start().then(() => undefined))
  const acknowledged = new Map<string, string>()
  const write = async (key: string): Promise<void> => {
    await cluster.kv.put(key, key)
    acknowledged.set(key, key)
  }
  await write('before-the-kill')

  const oldLeader = await leaderOf(cluster, fleet)
  const oldTerm = (await cluster.clusterStatus()).term
  let killedMs = performance.now()
  await check('a new leader takes writes after the leader was killed', async () => {
    await fleet.kill(oldLeader)
    killedMs = performance.now()
    await write('after-the-kill')
    ms.newLeaderAfterKill = msSince(killedMs)
    const leader = await leaderOf(cluster, fleet)
    const { term } = await cluster.clusterStatus()
    if (leader === oldLeader) return `${leader.name} is dead and still said to lead`
    return term > oldTerm ? undefined : `the term did not rise: ${oldTerm} → ${term}`
  })
  await check('5 of 5 run on live nodes again', async () => {
    await waitForRunning(cluster, fleet, 5)
    ms.healedAfterLeaderKill = msSince(killedMs)
    return await checkAllRespond(cluster)
  })
  await check('the killed manager comes back from its directory and catches up', async () => {
    const backMs = performance.now()
    const { id } = await fleet.start(oldLeader)
    const own = await connect(clientUrlOf(oldLeader, fleet))
    try {
      const { commitIndex } = await cluster.clusterStatus()
      await pollUntil(`${oldLeader.name} has applied ${commitIndex}`, async () => {
        const status = await own.clusterStatus()
        const { items } = await cluster.nodes.list()
        const node = items.find((each) => each.id === id)
        return status.appliedIndex >= commitIndex && node?.state === 'ready' && node.raft === 'voter'
      })
      ms.rejoined = msSince(backMs)
      for (const [key, value] of acknowledged) {
        const found = await own.kv.get(key, { stale: true })
        if (found === undefined || Buffer.from(found.value).toString() !== value)
          return `${key} was acknowledged and is not there`
      }
      return undefined
    } finally {
      await own[Symbol.asyncDispose]()
    }
  })
  await playPartitions({ fleet, cluster, ms, check })
  await check('5 of 5 run on live nodes after a worker was killed', async () => {
    await fleet.kill(fleet.peer('w1'))
    const workerKilledMs = performance.now()
    await waitForRunning(cluster, fleet, 5)
    ms.healedAfterWorkerKill = msSince(workerKilledMs)
    return await checkAllRespond(cluster)
  })
  await check('gossip has declared the killed worker dead', async () => {
    await pollUntil('a peer declares w1 dead', async () => fleet.livenessReports.of('w1') === 'dead')
    return undefined
  })
  await check('scaled to 8', async () => {
    const fromMs = performance.now()
    await cluster.services.scale('demo_web', 8)
    await waitForRunning(cluster, fleet, 8)
    ms.scaledUp = msSince(fromMs)
    return await checkAllRespond(cluster)
  })
  await check('scaled back to 3', async () => {
    const fromMs = performance.now()
    await cluster.services.scale('demo_web', 3)
    await waitForRunning(cluster, fleet, 3)
    ms.scaledDown = msSince(fromMs)
    return await checkAllRespond(cluster)
  })
  await playRollouts({ fleet, cluster, ms, check }, 3)
  await playAutoscaling({ fleet, cluster, ms, check }, traffic)
  await check('every acknowledged write is there', async () => {
    for (const key of acknowledged.keys()) {
      if ((await cluster.kv.get(key)) === undefined) return `${key} was acknowledged and is gone`
    }
    return undefined
  })
}
