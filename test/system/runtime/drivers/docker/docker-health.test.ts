/**
 * Tests container health checks and one-off jobs on a real Docker engine, in a sandbox (the lab). The image's own check passes
 * only once, because its `mkdir` then fails.
 */
import t from 'tap'
import { dockerDriver } from '../../../../../lib/index.js'
import { oneOffSpec } from '../../../../../lib/model/spec/one-off.js'
import { startPeer } from '../../../../cluster/support.js'
import { enterLab, eventually } from '../../../../support/engine.js'

const lab = await enterLab()
t.setTimeout(300_000)
const engine = await lab.sharedEngine()
const image = 'checked:latest'
await engine.importBusybox(image, { changes: ['HEALTHCHECK --interval=100ms --retries=2 CMD mkdir /passed-once'] })
const peer = await startPeer(t, { dir: lab.dir(), drivers: [dockerDriver({ socket: engine.socket })] })
const taskOf = (service: string, state: string) =>
  eventually(`${service} is ${state}`, async () =>
    (await peer.tasks.list({ service })).items.find(({ observed }) => observed === state),
  )
const specOf = (name: string, script: string, more = {}) =>
  ({ name, restart: { when: 'none' }, task: { image, command: ['sh', '-c', script], stopGraceMs: 0, ...more } }) as const

await t.test("the image's own check runs inside the container", async (t) => {
  await peer.services.create(specOf('own', 'sleep 1000'))
  t.match((await taskOf('own', 'failed')).why, /^unhealthy after 2 failed probes: .*File exists/)
})

await t.test("the spec's check replaces the image's, and reaches the container's address", async (t) => {
  const health = { http: { path: '/hostname', port: 80 } }
  await peer.services.create(specOf('web', 'httpd -f -h /etc', { health }))
  await peer.services.create(specOf('early', 'exit 3', { health }))
  await taskOf('web', 'running')
  t.match((await taskOf('early', 'failed')).why, /code 3.* before it was healthy/)
})

await t.test("a one-off job runs in the service's image", async (t) => {
  const events = []
  const service = await peer.services.get('web')
  for await (const event of peer.jobs.run(oneOffSpec(service, ['sh', '-c', 'echo $SKEIN_PAYLOAD; exit 5']), { payload: 'in' }))
    events.push(event)
  t.has(events, [{ text: 'in' }, { exitCode: 5 }])
})
