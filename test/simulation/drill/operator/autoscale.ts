/**
 * The autoscaling step of the drill (the fault-injection test). An extra service, `kiosk`, must grow to three containers under
 * load, scale to zero without it, and wake on a request. The containers are counted in the Docker engines.
 *
 * `operator` runs `skein` commands on the host `desk`. Its `insist` retries one until it succeeds, and `waitUntil` polls until
 * the callback returns undefined instead of a reason to wait.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { sendHttp } from '../checkers/clients.js'
import { runningOn } from '../checkers/containers.js'
import type { Host } from '../site/host.js'
import type { Operator } from './operator.js'

const settings = '--autoscale-min 0 --autoscale-max 3 --autoscale-rps 2 --autoscale-down-after 3s'
const creation = `service create --name kiosk --image nginx:1.28-alpine --route host=kiosk.test,port=80 ${settings}`

/** Returns the function that removes the service again. */
export async function autoscale(operator: Operator): Promise<() => Promise<void>> {
  const { hosts } = operator.site
  // Sends one request through this host. A failure fails the drill, unless a concurrent fault excuses it.
  const visit = async (door: Host): Promise<void> => {
    const startMs = performance.now()
    const { status, body } = await sendHttp(door, 'GET', '/', false, 'kiosk.test').catch((error: Error) => ({
      status: 0,
      body: error.message,
    }))
    const failure = { door: door.name, startMs, gapStartMs: startMs, endMs: performance.now(), text: `${status} ${body.trim()}` }
    if (status !== 200) operator.checker.requests.failed({ ...failure, errand: 'kiosk' })
  }
  const waitForContainers = (wanted: number, meanwhile?: () => Promise<unknown>): Promise<void> =>
    operator.waitUntil(`the kiosk has ${wanted} containers`, async () => {
      await meanwhile?.()
      const { length } = (await runningOn(hosts)).filter(({ service }) => service === 'kiosk')
      return length === wanted ? undefined : `it has ${length}`
    })
  await operator.waitUntil('the kiosk exists', async () => {
    const { code, stderr } = await operator.skein(creation.split(' '))
    return code === 0 || (await operator.read('service', 'inspect', 'kiosk')) ? undefined : stderr
  })
  const over = new AbortController()
  const visitors = hosts.map(async (door) => {
    for (; !over.signal.aborted; await sleep(200)) await visit(door)
  })
  await Promise.all([waitForContainers(3).finally(() => over.abort()), ...visitors])
  await waitForContainers(0)
  await waitForContainers(1, () => visit(operator.desk))
  return async () => void (await operator.insist(['service', 'rm', 'kiosk']))
}
