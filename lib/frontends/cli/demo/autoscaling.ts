/**
 * The autoscaling steps of `skein demo --script`: the service scales up under load, scales to zero (sleeps) when idle, and wakes
 * on the next request.
 */

import type { DemoContext } from './context.js'
import { fetchText, msSince, pollUntil, waitForRunning } from './observe.js'
import type { DemoTraffic } from './traffic.js'

const service = 'demo_web'
/** The demo's client sends 40 requests a second, and half as many on a busy host. */
const autoscale = { min: 0, max: 5, requestsPerSecond: 4, downAfterMs: 1_000 }

/**
 * Runs the autoscaling checks, each of which returns the reason for a failure, or undefined. They record their durations in `ms`.
 * They stop the background traffic, and do not restart it.
 */
export async function playAutoscaling({ fleet, cluster, ms, check }: DemoContext, traffic: DemoTraffic): Promise<void> {
  await check('the requests make it grow to 5 by itself', async () => {
    const fromMs = performance.now()
    await cluster.services.update(service, ({ mode: _mode, ...spec }) => ({ ...spec, autoscale }))
    await waitForRunning(cluster, fleet, autoscale.max)
    ms.autoscaled = msSince(fromMs)
    return undefined
  })
  await check('without requests it sleeps', async () => {
    traffic.stop()
    await pollUntil(`${service} sleeps`, async () => (await cluster.services.get(service)).asleep)
    await waitForRunning(cluster, fleet, 0)
    return undefined
  })
  await check('the next request wakes it, and is answered', async () => {
    const fromMs = performance.now()
    const response = JSON.parse(await fetchText(traffic.url)) as { service: string }
    ms.woken = msSince(fromMs)
    return response.service === (await cluster.services.get(service)).id ? undefined : `${response.service} answered`
  })
}
