/** Takes a Deployment on a real Kubernetes through `liveThrough`, with the default strategy and `minReadySeconds: 15`. */
import t from 'tap'
import { liveThrough, steadyEnv } from '../../cluster/peer/app-deploys/app-life.js'
import { eventually } from '../../support/engine.js'
import { enterKube, isReady } from '../../support/kube.js'
import { applyJournalApp } from './journal-deployment.js'

const kube = await enterKube()
const timeout = 1_700_000
t.setTimeout(timeout)

t.test('a Deployment keeps working through scaling, deploys and broken versions', { timeout }, async (t) => {
  const { namespace, journal, joinString } = await applyJournalApp(t, kube, { replicas: 1, minReadySeconds: 15 }, steadyEnv)
  const change = (...words: string[]) => namespace.kubectl([...words.slice(0, 2), 'deployment/counter', ...words.slice(2)])
  const isSettled = async (): Promise<boolean> => {
    const { metadata, spec, status } = await namespace.api('GET', 'apps/v1/deployments/counter')
    const pods = await namespace.pods()
    const counts = [pods.length, status.updatedReplicas, status.availableReplicas]
    return (
      status.observedGeneration === metadata.generation && counts.every((count) => count === spec.replicas) && pods.every(isReady)
    )
  }
  const settle = async (changed: Promise<unknown>): Promise<void> => {
    await changed
    await eventually('the rollout has finished', isSettled, 300_000)
    const restarted = (await namespace.pods()).filter(({ status }) => status.containerStatuses[0].restartCount > 0)
    if (restarted.length > 0) throw new Error(`a healthy version has crashed in ${restarted[0].metadata.name}`)
  }
  await liveThrough(
    t,
    {
      scale: (replicas) => settle(namespace.api('PATCH', 'apps/v1/deployments/counter', { spec: { replicas } })),
      deploy: () => settle(change('rollout', 'restart')),
      async deployBroken(crashAfterMs) {
        await change('set', 'env', `CRASH_AFTER_MS=${crashAfterMs}`)
        const before = journal.read('crash').length
        const hasRestarted = async () =>
          (await namespace.pods()).some(({ status }) => status.containerStatuses?.[0].restartCount > 0)
        await eventually('it crashes twice', async () => journal.read('crash').length >= before + 2 && hasRestarted(), 120_000)
        await settle(change('rollout', 'undo'))
      },
      joinString,
      diagnostics: () => namespace.diagnostics(),
    },
    journal,
  )
})
