/** Tests that skein's copy of a container's log loses and repeats no line, with a real Docker engine in a sandbox (the lab). */
import t from 'tap'
import { createPeer, dockerDriver } from '../../../../../lib/index.js'
import { enterLab, eventually } from '../../../../support/engine.js'

const lab = await enterLab()
const engine = await lab.sharedEngine()
const dir = lab.dir()
const start = () => createPeer({ name: 'a', dir, drivers: [dockerDriver({ socket: engine.socket })] })
let peer = await start()
t.teardown(() => peer.stop())

async function numbers(): Promise<number[]> {
  const found: number[] = []
  for await (const { text } of peer.services.logs('counter', { grep: 'line ' })) found.push(Number(text.slice(5)))
  return found.sort((a, b) => a - b)
}

t.test("a container's lines are kept once each, through a restart of the peer and beyond the container", async (t) => {
  const script = 'trap exit TERM; n=0; while :; do echo line $n; echo line $((n+1)) >&2; n=$((n+2)); usleep 20000; done'
  await peer.services.create({ name: 'counter', task: { image: 'busybox', command: ['sh', '-c', script] } })
  const moreThan = (count: number) => eventually(`over ${count} lines`, async () => (await numbers()).length > count)
  await moreThan(20)
  await peer.stop({ tasks: 'keep' })
  peer = await start()
  const before = (await numbers()).length
  await moreThan(before + 20)
  await peer.services.scale('counter', 0)
  await eventually('no task is listed', async () => (await peer.tasks.list()).items.length === 0)
  await peer.stop()
  peer = await start()
  const found = await numbers()
  t.ok(found.length > before + 20)
  t.same(found, [...found.keys()])
})
