/** The demo's service grows with its requests, sleeps without them, and is woken. */
import { fetchText, running, since, until } from './observe.js'
import type { Stage } from './stage.js'
import type { Traffic } from './traffic.js'

const service = 'demo_web'
/** The demo's client sends 40 requests a second, and half as many on a busy host. */
const autoscale = { min: 0, max: 5, requestsPerSecond: 4, downAfterMs: 1_000 }

/** Ends the traffic. */
export async function playAutoscaling({ fleet, cluster, ms, check }: Stage, traffic: Traffic): Promise<void> {
  await check('the requests make it grow to 5 by itself', async () => {
    const fromMs = performance.now()
    await cluster.services.update(service, ({ mode: _mode, ...spec }) => ({ ...spec, autoscale }))
    await running(cluster, fleet, autoscale.max)
    ms.autoscaled = since(fromMs)
    return undefined
  })
  await check('without requests it sleeps', async () => {
    traffic.stop()
    await until(`${service} sleeps`, async () => (await cluster.services.get(service)).asleep)
    await running(cluster, fleet, 0)
    return undefined
  })
  await check('the next request wakes it, and is answered', async () => {
    const fromMs = performance.now()
    const response = JSON.parse(await fetchText(traffic.url)) as { service: string }
    ms.woken = since(fromMs)
    return response.service === (await cluster.services.get(service)).id ? undefined : `${response.service} answered`
  })
}
