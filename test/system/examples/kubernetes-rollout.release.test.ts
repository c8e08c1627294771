/**
 * Tests that an app which embeds skein loses nothing in rolling restarts on a real Kubernetes. It restarts the three-pod
 * Deployment of examples/kubernetes under the default strategy, `deploys` times (SKEIN_TEST_DEPLOYS, default 1).
 *
 * Each pod writes keys, takes a shared lock, and runs queue jobs that outlast the grace period. It records all that in a shared
 * journal file. At the end, `journal.check` asserts that every recorded key is stored, that every job finishes, and that the lock
 * never had two holders.
 */
import { chmodSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parseAllDocuments } from 'yaml'
import { makeFoundingToken } from '../../../lib/index.js'
import { deploys, instanceFile, Journal } from '../../cluster/peer/app-deploys/journal.js'
import { root } from '../../support/documents.js'
import { eventually } from '../../support/engine.js'
import { enterKube } from '../../support/kube.js'
import { loadSkein } from '../../support/kube-images.js'

const kube = await enterKube()
await loadSkein('long-jobs:1', { '/app/instance.mjs': { copy: instanceFile } }, { Cmd: ['node', 'instance.mjs'], User: '1000' })
const timeout = (deploys + 1) * 300_000
t.setTimeout(timeout)

function manifestsWithJournal(dir: string): string {
  const manifests = parseAllDocuments(readFileSync(join(root, 'examples/kubernetes/deployment.yaml'), 'utf8')).map((each) =>
    each.toJS(),
  )
  const { spec } = manifests[0]
  const [container] = spec.template.spec.containers
  spec.strategy = undefined
  spec.template.spec.volumes = [{ name: 'journal', hostPath: { path: dir } }]
  container.image = 'long-jobs:1'
  container.volumeMounts = [{ name: 'journal', mountPath: '/shared' }]
  container.env.push({ name: 'JOURNAL', value: '/shared/journal' })
  return manifests.map((each) => JSON.stringify(each)).join('\n---\n')
}

t.test(`${deploys} times kubectl rollout restart loses nothing`, { timeout }, async (t) => {
  const namespace = await kube.namespace('rollout')
  t.teardown(() => namespace.remove())
  // The pods bootstrap and join their cluster with this shared token.
  const [dir, token] = [kube.lab.dir(), makeFoundingToken()]
  chmodSync(dir, 0o755)
  const journal = new Journal(dir)
  await namespace.api('POST', 'secrets', { metadata: { name: 'counter' }, stringData: { token } })
  await namespace.apply(manifestsWithJournal(dir))
  for (let deploy = 0; deploy <= deploys; deploy++) {
    if (deploy > 0) await namespace.kubectl(['rollout', 'restart', 'deployment/counter'])
    await namespace.kubectl(['rollout', 'status', 'deployment/counter', '--timeout=240s'])
    // Waits until all pods so far, three for each deploy, have written a key, held the lock and begun a long job.
    await journal.untilActive(3 * (deploy + 1))
  }
  await eventually('the old pods are gone', async () => (await namespace.pods()).length === 3, 120_000)
  const addresses = (await namespace.pods()).map(({ status }) => `${status.podIP}:7470`)
  await journal.check(t, `skein://${token}@${addresses.join()}`)
})
