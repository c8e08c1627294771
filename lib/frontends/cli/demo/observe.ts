/** Observes the demo's cluster through the client API. */
import { get } from 'node:http'
import { messageOf } from '../../../base/errors.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import type { DemoFleet, DemoPeer } from './fleet.js'

/** Polling period while waiting; every wait has a bound of its own. */
const pollMs = 25
const waitMs = 30_000

/** A URL that lists all managers except `without`, so that the client survives the loss of any manager. */
export function clientUrl(fleet: DemoFleet, without?: DemoPeer): string {
  const managers = fleet.peers.filter(({ role, ready }) => role === 'manager' && ready !== undefined)
  const token = /^skein:\/\/([^@]+)@/.exec(managers[0]?.ready?.invite?.manager ?? '')?.[1]
  return `skein://${token}@${managers
    .filter((peer) => peer !== without)
    .map(({ ready }) => ready?.address)
    .join(',')}`
}

export function clientUrlOf(peer: DemoPeer, fleet: DemoFleet): string {
  return clientUrl(fleet).replace(/@.*$/, `@${peer.ready?.address}`)
}

export async function leaderOf(cluster: Cluster, fleet: DemoFleet): Promise<DemoPeer> {
  let leader: Node | undefined
  await pollUntil('a leader', async () => {
    leader = (await cluster.nodes.list()).items.find((node) => node.leader)
    return leader !== undefined
  })
  return fleet.peer(leader?.name ?? '')
}

/** Waits until exactly `count` tasks run on live peers, each in its own slot and with the desired state `running`. */
export async function waitForRunning(cluster: Cluster, fleet: DemoFleet, count: number): Promise<readonly Task[]> {
  let tasks: readonly Task[] = []
  await pollUntil(`${count} of ${count} running on live nodes`, async () => {
    const { items } = await cluster.tasks.list({ service: 'demo_web' })
    const live = new Set(fleet.peers.filter((peer) => fleet.alive(peer)).map(({ name }) => name))
    tasks = items.filter((task) => task.observed === 'running' && live.has(task.nodeName ?? ''))
    const wanted = tasks.filter(({ desired }) => desired === 'running')
    return wanted.length === count && tasks.length === count && new Set(wanted.map(({ slot }) => slot)).size === count
  })
  return tasks
}

/** Asks every running replica for its task id over HTTP. Returns the first mismatch, or undefined. */
export async function checkAllRespond(cluster: Cluster): Promise<string | undefined> {
  // A task can fail before it listens, and is then replaced: the peers share one host, and may choose the same port.
  const replicas = await pollUntil('every replica says where it listens', async () => {
    const { items } = await cluster.tasks.list({ service: 'demo_web' })
    const tasks = items.filter((task) => task.observed === 'running' && task.desired === 'running' && !task.away)
    return await Promise.all(tasks.map(async (task) => ({ task, url: await addressOf(cluster, task) })))
  })
  const responses = await Promise.all(
    replicas.map(async ({ task, url }) => {
      const { task: taskId } = JSON.parse(await fetchText(url)) as { task: string }
      return taskId === task.id ? undefined : `${task.id} answered as ${taskId}`
    }),
  )
  return responses.find((response) => response !== undefined)
}

/** @throws with the task's output, if that has no address yet */
export async function addressOf(cluster: Cluster, task: Task): Promise<string> {
  const lines: string[] = []
  for await (const { text } of cluster.tasks.logs(task.id)) {
    lines.push(text)
    const found = /listening on (http:\S+)/.exec(text)
    if (found?.[1] !== undefined) return found[1]
  }
  throw new Error(`${task.name} has printed ${lines.join(' ') || 'nothing'}`)
}

export function fetchText(url: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = get(url, { agent: false, timeout: 5_000 }, (response) => {
      const parts: Buffer[] = []
      response.on('data', (part: Buffer) => parts.push(part))
      response.on('end', () => resolve(Buffer.concat(parts).toString()))
      response.on('error', reject)
    })
    request.on('timeout', () => request.destroy(new Error(`${url} did not answer in 5 s`)))
    request.on('error', reject)
  })
}

/** Asks again until the response is truthy. @throws when it stays falsy for 30 s, with the last error if there was one */
export async function pollUntil<T>(what: string, check: () => Promise<T>): Promise<NonNullable<T>> {
  const endMs = performance.now() + waitMs
  for (;;) {
    let last: unknown
    try {
      const result = await check()
      if (result) return result
    } catch (error) {
      last = error
    }
    if (performance.now() >= endMs)
      throw new Error(`not within ${waitMs / 1_000} s: ${what}${last === undefined ? '' : ` (${messageOf(last)})`}`)
    await new Promise((resolve) => setTimeout(resolve, pollMs))
  }
}

export function msSince(fromMs: number): number {
  return Math.round(performance.now() - fromMs)
}
