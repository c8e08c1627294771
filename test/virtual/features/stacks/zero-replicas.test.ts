/** A deploy keeps a replica count that was set by hand. Tests the warning when that leaves a service with no replicas. */
import t from 'tap'
import { startPeer } from '../../support.js'

t.test('a deploy warns of a service that stays scaled to 0, unless its file asks for that', async (t) => {
  const { stacks, services } = await startPeer(t, {})
  const warns = async (more = ''): Promise<boolean> => {
    const events: unknown[] = []
    await stacks.deploy(
      { name: 'shop', text: `services: {web: {command: sleep, ${more}}}` },
      { onProgress: (event) => events.push(event) },
    )
    return JSON.stringify(events).includes('shop_web stays scaled to 0')
  }
  t.notOk(await warns())
  await services.scale('shop_web', 0)
  t.strictSame([await warns(), await warns('environment: {A: b}'), await warns('deploy: {replicas: 0}')], [true, true, false])
})
