/**
 * Tests that an app which embeds skein loses nothing in rolling restarts on a real Kubernetes. It restarts the three-pod
 * Deployment of examples/kubernetes under the default strategy, `deploys` times (SKEIN_TEST_DEPLOYS, default 1).
 *
 * Each pod writes keys, takes a shared lock, and runs queue jobs that outlast the grace period. It records all that in a shared
 * journal file. At the end, `journal.check` asserts that every recorded key is stored, that every job finishes, and that the lock
 * never had two holders.
 */
import t from 'tap'
import { deploys } from '../../cluster/peer/app-deploys/journal.js'
import { eventually } from '../../support/engine.js'
import { enterKube } from '../../support/kube.js'
import { applyJournalApp } from './journal-deployment.js'

const kube = await enterKube()
const timeout = (deploys + 1) * 300_000
t.setTimeout(timeout)

t.test(`${deploys} times kubectl rollout restart loses nothing`, { timeout }, async (t) => {
  const { namespace, journal, joinString } = await applyJournalApp(t, kube)
  for (let deploy = 0; deploy <= deploys; deploy++) {
    if (deploy > 0) await namespace.kubectl(['rollout', 'restart', 'deployment/counter'])
    await namespace.kubectl(['rollout', 'status', 'deployment/counter', '--timeout=240s'])
    // Waits until all pods so far, three for each deploy, have written a key, held the lock and begun a long job.
    await journal.untilActive(3 * (deploy + 1))
  }
  await eventually('the old pods are gone', async () => (await namespace.pods()).length === 3, 120_000)
  await journal.check(t, await joinString())
})
