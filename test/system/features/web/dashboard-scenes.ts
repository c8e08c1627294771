/** A real cluster for the tests of the dashboard's pages. It starts empty, then grows healthy, and then fails. */
import { once } from 'node:events'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { createPeer, inlineDriver, type Peer, processDriver } from '../../../../lib/index.js'
import type { InlineFunction } from '../../../../lib/runtime/drivers/inline/inline-driver.js'
import { eventually } from '../../../support/cluster.js'

export const markup = '<img src=x onerror=alert(1)>'
export const longName = 'a-service-with-a-very-long-name-that-nobody-wanted-to-shorten'
const stacks = ['billing', 'blog', 'chat', 'mail', 'metrics', 'search', 'shop', 'wiki']

const serve: InlineFunction = async ({ log, signal }) => {
  log(`\x1b[1;32mready\x1b[0m on \x1b[36mport 3000\x1b[39m \x1b[41m SLOW \x1b[0m \x1b[8;31m${markup}`)
  await once(signal, 'abort')
}

export class DashboardScenes {
  readonly peers: Peer[] = []

  get manager(): Peer {
    return this.peers[0] as Peer
  }

  async empty(): Promise<void> {
    await this.#addPeer('m1')
  }

  /** 40 services in eight stacks on five nodes, and a queue. */
  async healthy(): Promise<void> {
    for (const name of ['w1', 'w2', 'w3', 'w4']) await this.#addPeer(name, await this.manager.invite('worker'))
    const service = { 'x-skein-driver': 'inline', command: 'serve', deploy: { update_config: { monitor: '1ms' } } }
    const text = JSON.stringify({ services: { web: service, api: service, db: service, cache: service, worker: service } })
    await Promise.all(stacks.map((name) => this.manager.stacks.deploy({ name, text })))
    await createQueue(this.manager, 'mail').add({ to: 'ann' }, { delayMs: 3_600_000 })
  }

  async deadJob(): Promise<void> {
    const queue = createQueue(this.manager, 'mail', { attemptsMax: 1 })
    const worker = queue.work(() => Promise.reject(new Error('550 no such mailbox')))
    await Promise.allSettled([(await queue.add({ to: 'bob' })).result()])
    await worker.stop()
  }

  /** A crash loop, services that fit no node, and a node that has left. */
  async failing(): Promise<void> {
    const { services } = this.manager
    const crash = `throw new Error('DATABASE_URL is not set ${markup}')`
    await services.create({
      name: 'mailer',
      task: { command: [process.execPath, '--stack-trace-limit=2', '-e', crash] },
      restart: { delayMs: 100 },
    })
    for (const name of ['render', 'train', longName])
      await services.create({
        name,
        task: { driver: 'inline', command: ['serve'] },
        placement: { constraints: ['node.labels.gpu == yes'] },
      })
    await this.peers.pop()?.stop()
    await eventually('the problems are listed', async () => (await this.manager.problems()).items.length >= 5)
  }

  async stop(): Promise<void> {
    for (const peer of this.peers.toReversed()) await peer.stop()
  }

  async #addPeer(name: string, join?: string): Promise<void> {
    const drivers = [inlineDriver({ functions: { serve } }), processDriver()]
    this.peers.push(await createPeer({ name, join, drivers, ...(join === undefined && { dashboard: {} }) }))
  }
}
