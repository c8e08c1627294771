/** The demo's network partitions: a node that is briefly cut off keeps its tasks, and no task starts twice. */

import type { DemoCluster, DemoContext } from './context.js'
import type { DemoFleet, DemoPeer } from './fleet.js'
import { connect } from './late-imports.js'
import { addressOf, clientUrl, clientUrlOf, fetchText, leaderOf, msSince, pollUntil, waitForRunning } from './observe.js'

/** How long a host is cut off: long enough for an election, but too short for its tasks to be rescheduled. */
const partitionMs = 4_000
/** How long to watch for a late restart after the partition heals. */
const settleMs = 1_500
const pollMs = 200

/** Cuts off the leader, then a worker, and heals each partition. All tasks must keep running. */
export async function playPartitions({ fleet, cluster, ms, check }: DemoContext): Promise<void> {
  const leader = await leaderOf(cluster, fleet)
  const others = await connect(clientUrl(fleet, leader))
  try {
    const before = await Replicas.now(others)
    await check(
      `${leader.name}, the leader, is cut off for ${partitionMs / 1_000} s: another leads, every replica responds`,
      async () => {
        const fromMs = performance.now()
        await fleet.silence(leader)
        try {
          const polling = before.pollUntil(fromMs + partitionMs)
          polling.catch(() => undefined) // awaited below, unless an earlier step throws
          await others.kv.put('behind-its-back', 'written')
          ms.newLeaderAfterSilence = msSince(fromMs)
          const next = await leaderOf(others, fleet)
          const reason = await polling
          return next === leader ? `${leader.name} is cut off and still said to lead` : reason
        } finally {
          await fleet.heal(leader)
        }
      },
    )
    await check(`${leader.name} follows again, and nothing was restarted`, async () => {
      const fromMs = performance.now()
      await waitForCatchUp(fleet, leader)
      await allReady(others)
      ms.settledAfterManagerHealed = msSince(fromMs)
      return await before.untouched(others, fleet)
    })
  } finally {
    await others[Symbol.asyncDispose]()
  }
  await partitionWorker({ fleet, cluster, ms, check })
}

async function partitionWorker({ fleet, cluster, ms, check }: DemoContext): Promise<void> {
  const before = await Replicas.now(cluster)
  const worker = fleet.peers.find(({ name, role }) => role === 'worker' && before.nodes.has(name))
  if (worker === undefined) throw new Error('no worker has a replica')
  await check(`${worker.name}, a worker, is cut off for ${partitionMs / 1_000} s: every replica responds`, async () => {
    const fromMs = performance.now()
    await fleet.silence(worker)
    try {
      return await before.pollUntil(fromMs + partitionMs)
    } finally {
      await fleet.heal(worker)
    }
  })
  await check(`${worker.name} is back, and nothing was moved or restarted`, async () => {
    const fromMs = performance.now()
    await allReady(cluster)
    ms.settledAfterWorkerHealed = msSince(fromMs)
    return await before.untouched(cluster, fleet)
  })
}

/** A snapshot of the service: all task ids, and the URLs of the running tasks. */
class Replicas {
  /** Hosts with a replica. */
  readonly nodes: ReadonlySet<string>
  readonly #attempts: readonly string[]
  readonly #urls: ReadonlyMap<string, string>

  private constructor(attempts: readonly string[], urls: ReadonlyMap<string, string>, nodes: ReadonlySet<string>) {
    this.#attempts = attempts
    this.#urls = urls
    this.nodes = nodes
  }

  static async now(cluster: DemoCluster): Promise<Replicas> {
    const { items } = await cluster.tasks.list({ service: 'demo_web' })
    const urls = new Map<string, string>()
    const live = items.filter(({ observed, desired }) => observed === 'running' && desired === 'running')
    for (const task of live)
      urls.set(task.id, await pollUntil(`${task.name} says where it listens`, () => addressOf(cluster, task)))
    return new Replicas(attemptsOf(items), urls, new Set(live.map(({ nodeName }) => nodeName ?? '')))
  }

  /** Polls every replica until `endMs`. Returns the first wrong response, or undefined. */
  async pollUntil(endMs: number): Promise<string | undefined> {
    while (performance.now() < endMs) {
      for (const [id, url] of this.#urls) {
        const { task } = JSON.parse(await fetchText(url)) as { readonly task: string }
        if (task !== id) return `${id} answered as ${task}`
      }
      await new Promise((resolve) => setTimeout(resolve, pollMs))
    }
    return undefined
  }

  /** Waits `settleMs`, then describes the tasks restarted, moved or stopped since the snapshot. Undefined if there are none. */
  async untouched(cluster: DemoCluster, fleet: DemoFleet): Promise<string | undefined> {
    const gone = await this.pollUntil(performance.now() + settleMs)
    const tasks = await waitForRunning(cluster, fleet, this.#urls.size)
    const moved = tasks.filter(({ id }) => !this.#urls.has(id)).map(({ name, nodeName }) => `${name} runs anew on ${nodeName}`)
    const attempts = attemptsOf((await cluster.tasks.list({ service: 'demo_web' })).items)
    const extra = attempts.filter((id) => !this.#attempts.includes(id)).map((id) => `attempt ${id} was needless`)
    return gone ?? ([...moved, ...extra].join(', ') || undefined)
  }
}

function attemptsOf(tasks: readonly { readonly id: string }[]): readonly string[] {
  return tasks.map(({ id }) => id)
}

/** Waits until the manager's own replica has the key that was written while it was cut off. */
async function waitForCatchUp(fleet: DemoFleet, manager: DemoPeer): Promise<void> {
  const own = await connect(clientUrlOf(manager, fleet))
  try {
    await pollUntil(`${manager.name} follows`, async () => (await own.kv.get('behind-its-back', { stale: true })) !== undefined)
  } finally {
    await own[Symbol.asyncDispose]()
  }
}

async function allReady(cluster: DemoCluster): Promise<void> {
  await pollUntil('all nodes ready', async () => (await cluster.nodes.list()).items.every(({ state }) => state === 'ready'))
}
