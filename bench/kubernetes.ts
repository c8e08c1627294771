/**
 * `npm run bench -- kubernetes [--runs N] [--format json]`: 20 replicas through the kubernetes driver, beside a Deployment of the
 * same pod. It needs root and the programs of scripts/unpack-kubernetes.sh.
 */
import { createPeer } from '../lib/index.js'
import { eventually } from '../test/support/engine.js'
import { enterKube } from '../test/support/kube.js'
import { joinKubernetes, privateImage } from '../test/support/kube-peer.js'
import { machine, median, print, readArguments, timesRival } from './report.js'

const replicas = 20
const command = ['sh', '-c', 'trap exit TERM; sleep 9999 & wait']

const { format, runs } = readArguments(process.argv.slice(2), 5)
const kube = await enterKube({ isMeasuring: true })
const ns = await kube.namespace('bench')
const manager = await createPeer({ listen: `${kube.nodeAddress}:0` })
const [, image] = await Promise.all([joinKubernetes(manager, ns), privateImage()])

/** Each side is asked for its own count, as its user would ask. */
const sides = [
  {
    create: () => manager.services.create({ name: 'web', mode: { replicas }, task: { driver: 'kubernetes', image, command } }),
    running: async () => (await manager.services.get('web')).running,
    remove: () => manager.services.remove('web'),
  },
  {
    create() {
      const labels = { app: 'web' }
      // Like a task's pod, this one mounts no token. The mount would slow the Deployment down.
      const pod = {
        automountServiceAccountToken: false,
        enableServiceLinks: false,
        containers: [{ name: 'web', image, command }],
      }
      const spec = { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } }
      return ns.api('POST', 'apps/v1/deployments', { metadata: { name: 'web' }, spec })
    },
    running: async () => (await ns.api('GET', 'apps/v1/deployments/web')).status.readyReplicas,
    remove: () => ns.api('DELETE', 'apps/v1/deployments/web'),
  },
].map((side) => ({ ...side, timesMs: [] as number[] }))

// The sides take turns, so that other load on the machine meets both. Run 0 only warms up.
for (let run = 0; run <= runs; run++)
  for (const side of run % 2 === 0 ? sides : sides.toReversed()) {
    const beganMs = performance.now()
    await side.create()
    await eventually('all replicas run', async () => (await side.running()) === replicas)
    if (run > 0) side.timesMs.push(Math.round(performance.now() - beganMs))
    await side.remove()
    await eventually('only the peer is left', async () => (await ns.pods()).length === 1)
  }

const [ours = 0, theirs = 0] = sides.map(({ timesMs }) => median(timesMs))
const [ownRuns, rivalRuns] = sides.map(({ timesMs }) => timesMs.join(', '))
print({ machine: machine(), rows: [timesRival(`${replicas} replicas run, ms`, ours, theirs, 1.3, 'less')] }, format, [
  `Medians of ${runs} runs. skein: ${ownRuns}. Rival, a Deployment: ${rivalRuns}.`,
])
await ns.remove()
await manager.stop()
process.exit()
