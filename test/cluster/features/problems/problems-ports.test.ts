/**
 * Tests that an HTTP port in use by another process raises a problem (a built-in alert), and that `peer.why(url)`, which
 * diagnoses a route step by step, reports failed requests.
 */
import { once } from 'node:events'
import { createServer } from 'node:net'
import t from 'tap'
import { eventually, startPeer } from '../../../support/cluster.js'
import { freePort } from '../../../support/ports.js'
import { get, webTask } from '../../../support/web.js'

t.setTimeout(300_000)

t.test(
  'a port conflict is a problem until the port is free, and `why` then reports failed requests',
  { timeout: 200_000 },
  async (t) => {
    const httpPort = await freePort()
    const holder = createServer().listen(httpPort, '127.0.0.1').unref()
    await once(holder, 'listening')
    const peer = await startPeer(t, { name: 'm1', publishAddress: '127.0.0.1', httpPort })
    const { id } = await peer.services.create({ name: 'shop', task: webTask, routes: [{ host: 'shop.test' }] })
    const listed = async () => (await peer.problems()).items.filter(({ kind }) => kind === 'route')
    await eventually('the port is listed', async () => (await listed()).some(({ affects }) => affects?.includes(id)))
    t.match(await listed(), [{ title: 'Node m1 cannot open its http port', detail: new RegExp(`${httpPort}.* is taken`) }])
    holder.close()
    await eventually('the problem resolves', async () => (await listed()).length === 0)

    // The test server fails requests to `/drop`.
    const url = `http://shop.test:${httpPort}/drop`
    const steps = await eventually('why names the failed requests', async () => {
      await get('127.0.0.1', url)
      const { steps } = await peer.why(url, { address: '127.0.0.1' })
      return steps.at(-1)?.step === 'answer' ? steps : undefined
    })
    t.match(steps[2], { step: 'route' }, 'the route is still the third step')
    t.match(steps.at(-1), { state: 'warning', text: /recent requests/ })
  },
)
