/**
 * Tests that skein gives its networks subnets of its own, so that many stacks do not exhaust Docker's default address pools. It
 * uses a real engine in a sandbox (the lab).
 */
import t from 'tap'
import { createPeer, dockerDriver } from '../../../../../lib/index.js'
import { enterLab, eventually } from '../../../../support/engine.js'

const lab = await enterLab()
// Firewall rules take most of the time of creating a network, and have nothing to do with addresses.
const engine = await lab.startEngine({ flags: ['--iptables=false'] })
await engine.importBusybox()

t.test("50 stacks side by side take nothing from the engine's address pools, and leave nothing", async (t) => {
  await using peer = await createPeer({ dir: lab.dir(), drivers: [dockerDriver({ socket: engine.socket })] })
  const stacks = Array.from({ length: 50 }, (_, at) => `stack${at}`)
  for (const stack of stacks) {
    await peer.networks.create({ name: `${stack}_default` })
    await peer.services.create(
      {
        name: `${stack}_web`,
        task: { image: 'busybox', command: ['sleep', '1000'], stopSignal: 'SIGKILL', networks: [`${stack}_default`] },
      },
      { deadlineMs: 60_000 },
    )
  }
  await eventually('all run', async () => (await peer.services.list()).items.every(({ running }) => running === 1))
  t.equal((await peer.tasks.list()).items.length, 50, 'no attempt failed')
  t.equal((await engine.leftovers()).filter((each) => /^network stack\d+_default$/.test(each)).length, 50)

  const foreign = await engine.docker.createNetwork({ Name: 'foreign' })
  t.equal((await foreign.inspect()).IPAM?.Config?.[0]?.Subnet, '172.18.0.0/16', "the engine's first pool is still free")
  await Promise.all(stacks.map((stack) => peer.services.remove(`${stack}_web`, { wait: true, deadlineMs: 120_000 })))
  t.strictSame(await engine.leftovers(), ['network foreign'])
})
