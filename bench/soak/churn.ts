/** Work in which every name is new, and is removed again. Whatever it leaves behind is a history or a leak. */
import type * as queues from '../../lib/entries/queue.js'
import type { Client } from '../../lib/index.js'
import { revokedKeysRetained } from '../../lib/model/tenants/access-key.js'

/** The parts that differ between real and virtual time. */
interface ChurnDeps {
  readonly createQueue: typeof queues.createQueue
  readonly connect: () => Promise<Client>
  readonly deploy: (stack: string) => Promise<unknown>
}

interface Churn {
  /** Steps in each part of the soak. The first part fills the histories of jobs, requests, changes, events and the audit trail. */
  readonly count: number
  readonly inFlight: number
  step(number: number): Promise<void>
}

/** Returns a function that runs one part of the soak. Each part needs its own number. */
export async function churnOf(
  cluster: Client,
  { createQueue, connect, deploy }: ChurnDeps,
): Promise<(part: number) => Promise<void>> {
  const mail = createQueue<number>(cluster, 'mail')
  mail.work(({ data }) => data, { concurrency: 32 })

  async function useApp(number: number): Promise<void> {
    await cluster.kv.put(`key/${number}`, 'x'.repeat(500), { ttlMs: 5_000 })
    await cluster.locks.with(`lock/${number}`, async () => undefined)
    await (await mail.add(number, { group: `group-${number}` })).result()
    await cluster.broadcast(`topic-${number}`, number)
  }

  async function visit(number: number): Promise<void> {
    await using client = await connect()
    await client.kv.put(`visitor/${number}`, '', { ephemeral: true })
    await client.subscribe(`topic-${number}`).ready
    for await (const _ of client.kv.watch(`watched/${number}`)) break
  }

  async function preview(number: number): Promise<void> {
    await deploy(`preview-${number}`)
    await cluster.stacks.remove(`preview-${number}`)
  }

  async function host(number: number): Promise<void> {
    const name = `tenant-${number}`
    await cluster.namespaces.create({ name })
    await cluster.access.create({ name, role: 'deployer', namespace: name })
    await createQueue(cluster.namespace(name), 'jobs').add(number)
    await cluster.namespaces.remove(name, { purge: true })
  }

  async function configure(number: number): Promise<void> {
    await cluster.configs.create({ name: `config-${number}`, data: 'value' })
    await cluster.configs.remove(`config-${number}`)
  }

  // Each part revokes only 300 access keys, so it would take 34 parts to fill their history.
  const revoking = Array.from({ length: 50 }, async (_, first) => {
    for (let number = first; number < revokedKeysRetained; number += 50) {
      await cluster.access.create({ name: `key-${number}`, role: 'viewer' })
      await cluster.access.revoke(`key-${number}`)
    }
  })
  await Promise.all(revoking)
  // One route stays, so that the same proxies run throughout.
  await deploy('site')
  const churn: readonly Churn[] = [
    { count: 10_000, inFlight: 64, step: useApp },
    { count: 10_000, inFlight: 32, step: configure },
    { count: 300, inFlight: 4, step: visit },
    { count: 200, inFlight: 8, step: preview },
    { count: 300, inFlight: 4, step: host },
  ]
  return async (part) => {
    const loops = churn.flatMap(({ count, inFlight, step }) =>
      Array.from({ length: inFlight }, async (_, first) => {
        for (let number = first; number < count; number += inFlight) await step(part * count + number)
      }),
    )
    await Promise.all(loops)
  }
}
