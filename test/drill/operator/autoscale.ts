/** A kiosk beside the shop grows with its visitors, sleeps without them, and is woken. The engines show its count. */
import { setTimeout as sleep } from 'node:timers/promises'
import { ask } from '../judge/clients.js'
import { runningOn } from '../judge/containers.js'
import type { Host } from '../site/host.js'
import { BrokenPromise } from '../story.js'
import type { Operator } from './operator.js'

const settings = '--autoscale-min 0 --autoscale-max 3 --autoscale-rps 2 --autoscale-down-after 3s'
const creation = `service create --name kiosk --image nginx:1.28-alpine --route host=kiosk.test,port=80 ${settings}`

export async function autoscale(
  operator: Operator,
  { isTroubled }: { readonly isTroubled: boolean },
): Promise<() => Promise<void>> {
  const { hosts } = operator.site
  const failures: string[] = []
  const visit = async (door: Host): Promise<void> => {
    const { status, body } = await ask(door, 'GET', '/', false, 'kiosk.test').catch((error: Error) => ({
      status: 0,
      body: error.message,
    }))
    if (status !== 200) failures.push(`${door.name} answers ${status} ${body.trim()}`)
  }
  const has = (wanted: number, meanwhile?: () => Promise<unknown>): Promise<void> =>
    operator.waitUntil(`the kiosk has ${wanted} containers`, async () => {
      await meanwhile?.()
      const { length } = (await runningOn(hosts)).filter(({ service }) => service === 'kiosk')
      return length === wanted ? undefined : `it has ${length}`
    })
  await operator.waitUntil('the kiosk exists', async () => {
    const { code, stderr } = await operator.skein(creation.split(' '))
    if (code !== 0 && !isTroubled) throw new BrokenPromise('truth', `a sound command exited ${code}, and no fault explains it`)
    return code === 0 || stderr.includes('exists already') ? undefined : stderr
  })
  const over = new AbortController()
  const visitors = hosts.map(async (door) => {
    for (; !over.signal.aborted; await sleep(200)) await visit(door)
  })
  await has(3).finally(() => over.abort())
  await Promise.all(visitors)
  await has(0)
  await has(1, () => visit(operator.desk))
  if (!isTroubled && failures.length > 0) throw new BrokenPromise('service', `a request to the kiosk failed: ${failures[0]}`)
  return async () => void (await operator.insist(['service', 'rm', 'kiosk']))
}
