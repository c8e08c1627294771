/**
 * Runs `testDriver`, the contract suite that every task driver must pass, on the Docker driver with a real engine in a sandbox
 * (the lab). It checks exit codes, graceful and forced stops, cancelled starts, the environment, and declared abilities such as
 * exec and mounts. Logs must stay within `logBytesMax`, and with `keepsLogs` survive a restart of the driver.
 *
 * `commands` gives the suite a task for each behaviour that it needs. The first word of each command is its image.
 */
import t from 'tap'
import { createPeer } from '../../../../../lib/index.js'
import { testDriver } from '../../../../../lib/lab/testing/driver-suite.js'
import { dockerDriver } from '../../../../../lib/runtime/drivers/index.js'
import { enterLab, eventually } from '../../../../support/engine.js'

const lab = await enterLab()
const engine = await lab.sharedEngine()
const dir = lab.dir()
const sh = (script: string): string[] => ['busybox', 'sh', '-c', script]

await testDriver(t, {
  name: 'docker',
  make: () => dockerDriver({ socket: engine.socket, dir, logBytesMax: 32 * 1024 }),
  spec: ([image = '', ...command]) => ({ image, command, container: { networkMode: 'host' } }),
  logBytesMax: 64 * 1024,
  keepsLogs: true,
  mount: { type: 'bind', source: lab.dir(), target: '/data' },
  commands: {
    sleep: sh('trap "exit 0" TERM; echo ready; sleep 1000 & wait'),
    ignoreStop: sh('trap "" TERM; echo ready; sleep 1000'),
    exit: (code) => sh(`exit ${code}`),
    print: (lines) => sh(lines.map(({ stream, text }) => `echo '${text}' >&${stream === 'stdout' ? 1 : 2}`).join(';')),
    flood: (lines, lineBytes) => sh(`echo ready; yes ${'x'.repeat(lineBytes)} | head -n ${lines}`),
    printEnv: (name) => sh(`echo "$${name}"`),
    writeFile: (path, text) => sh(`echo '${text}' > ${path}`),
    printFile: (path) => sh(`cat ${path}`),
    missing: ['127.0.0.1:1/no-such-image'],
  },
})

t.strictSame(await engine.leftovers(), [], 'nothing is left on the engine')

t.test('under another name, the driver keeps its images and its volumes', { timeout: 240_000 }, async (t) => {
  await using peer = await createPeer({ name: 'one', drivers: [{ ...dockerDriver({ socket: engine.socket }), name: 'other' }] })
  await eventually('its abilities are recorded', async () => (await peer.nodes.get('one')).description?.driverAbilities)
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }] as const
  const task = { driver: 'other', image: 'busybox', command: ['sleep', '600'], mounts, stopGraceMs: 0 }
  await peer.services.create({ name: 'db', task, update: { monitorMs: 100 } }, { wait: true, deadlineMs: 120_000 })
  // The leader has found the image and the volume on the node `one`, through the renamed driver.
  t.match((await peer.services.get('db')).spec.task.localImage, { ids: { one: /^sha256:/ } })
  t.match(await peer.volumes.get('data'), { nodeName: 'one', copies: [{ driver: 'local' }] })
})
