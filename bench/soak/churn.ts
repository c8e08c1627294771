/** Work in which every name is new, and is removed again. Whatever it leaves behind is a history or a leak. */
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import type { Client } from '../../lib/index.js'
import { eventually } from '../../test/cluster/support.js'

const npm = new URL('../../npm/', import.meta.url)
export const { connect }: typeof import('../../lib/index.js') = await import(`${npm}index.js`)
const { createQueue }: typeof import('../../lib/features/queues/index.js') = await import(`${npm}queue.js`)

interface Churn {
  /** Steps in each half of the soak. The first half fills the histories of jobs, requests, changes, events and the audit trail. */
  readonly count: number
  readonly inFlight: number
  step(number: number): Promise<void>
}

const previewOf = (name: string): string => `
services:
  web:
    command: [sh, -c, 'echo up; exec busybox httpd -f -h /etc -p 127.0.0.1:$$PORT']
    secrets: [token]
    stop_grace_period: 1s
    x-skein-routes: [{ host: ${name}.test }]
    deploy: { replicas: 2, update_config: { monitor: 200ms } }
secrets:
  token: { file: token }
`

export async function churnOf(cluster: Client, join: string, httpPort: number): Promise<readonly Churn[]> {
  const mail = createQueue<number>(cluster, 'mail')
  mail.work(({ data }) => data, { concurrency: 32 })

  async function useApp(number: number): Promise<void> {
    await cluster.kv.put(`key/${number}`, 'x'.repeat(500), { ttlMs: 5_000 })
    await cluster.locks.with(`lock/${number}`, async () => undefined)
    await (await mail.add(number, { group: `group-${number}` })).result()
    await cluster.broadcast(`topic-${number}`, number)
  }

  async function visit(number: number): Promise<void> {
    await using client = await connect(join)
    await client.kv.put(`visitor/${number}`, '', { ephemeral: true })
    await client.subscribe(`topic-${number}`).ready
    for await (const _ of client.kv.watch(`watched/${number}`)) break
  }

  async function deploy(name: string): Promise<void> {
    await cluster.stacks.deploy({ name, files: { token: name }, text: previewOf(name) })
    await eventually(`the first node serves ${name}`, async () => {
      const request = get({ host: '127.0.0.1', port: httpPort, path: '/hosts', headers: { host: `${name}.test` }, agent: false })
      const [response] = (await once(request, 'response')) as [IncomingMessage]
      return response.resume().statusCode === 200
    })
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

  // One route stays, so that the same proxies run throughout.
  await deploy('site')
  return [
    { count: 10_000, inFlight: 64, step: useApp },
    { count: 10_000, inFlight: 32, step: configure },
    { count: 300, inFlight: 4, step: visit },
    { count: 200, inFlight: 8, step: preview },
    { count: 300, inFlight: 4, step: host },
  ]
}
