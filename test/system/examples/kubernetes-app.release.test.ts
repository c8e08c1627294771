/**
 * Tests an app that embeds skein, a replicated counter, on a real one-node Kubernetes (`enterKube`). It applies the manifests of
 * examples/kubernetes unchanged, while a client increments the counter through their Service.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { projectDir } from '../../simulation/drill/site/software.js'
import { eventually } from '../../support/engine.js'
import { cliOf } from '../../support/engine-cli.js'
import { enterKube, isReady, type Json, type KubeNamespace } from '../../support/kube.js'
import { loadSkein } from '../../support/kube-images.js'

const kube = await enterKube()
const example = join(projectDir, 'examples', 'kubernetes')
const files = { '/app/counter.mjs': { copy: join(example, 'counter.mjs') } }
// Loads an image with Node, skein and these files into the Kubernetes node.
await loadSkein('counter:1', files, { Cmd: ['node', 'counter.mjs'], User: '1000' })

/** Increments the counter through the Service, one request at a time, until it is stopped. */
class Client {
  readonly counts: number[] = []
  readonly failures: string[] = []
  readonly #url: string
  #isStopped = false
  #ended: Promise<void> | undefined

  constructor(address: string) {
    this.#url = `http://${address}/`
  }

  /** Uses a new connection, so that the Service chooses a pod each time. */
  async request(method: 'GET' | 'POST'): Promise<number> {
    const [response] = await once(
      request(this.#url, { method, agent: false, signal: AbortSignal.timeout(40_000) }).end(),
      'response',
    )
    const body = await text(response)
    if (response.statusCode !== 200) throw new Error(body)
    return JSON.parse(body).count
  }

  start(): void {
    this.#ended = this.#count()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#ended
  }

  async #count(): Promise<void> {
    for (; !this.#isStopped; await sleep(200)) {
      await this.request('POST').then(
        (count) => this.counts.push(count),
        (error) => this.failures.push(error.message),
      )
    }
  }
}

/** Waits until exactly this many pods exist, all are ready, and none of `gone` is among them. */
function settled(namespace: KubeNamespace, replicas: number, gone: readonly Json[] = []): Promise<Json[]> {
  const isNew = ({ metadata }: Json) => !gone.some((old) => old.metadata.uid === metadata.uid)
  async function inspect() {
    const pods = await namespace.pods()
    return pods.length === replicas && pods.every((pod) => isReady(pod) && isNew(pod)) && pods
  }
  // An update starts three pods in turn, which takes minutes on an overloaded machine.
  return eventually(`${replicas} pods are ready in ${namespace.name}`, inspect, 240_000)
}

async function testWorkload(t: Test, kind: 'statefulset' | 'deployment'): Promise<void> {
  const namespace = await kube.namespace(kind)
  // Enforces the Pod Security level `restricted`.
  await namespace.restrict()
  const change = (spec: Json) => namespace.api('PATCH', `apps/v1/${kind}s/counter`, { spec })
  const token = (await cliOf(kube.lab.dir())('token new')).text.match(/SKN-\S+/)?.[0]
  await namespace.api('POST', 'secrets', { metadata: { name: 'counter' }, stringData: { token } })
  await namespace.apply(readFileSync(join(example, `${kind}.yaml`), 'utf8'))
  const client = new Client((await namespace.api('GET', 'services/counter')).spec.clusterIP)

  let pods: Json[] = []
  /**
   * Waits for the change in `promise` to settle and for the counter to advance. No request may have failed, and no container
   * restarted.
   */
  async function step(what: string, replicas: number, promise: Promise<unknown>, gone?: readonly Json[]): Promise<void> {
    await promise
    pods = await settled(namespace, replicas, gone)
    const before = client.counts.length
    await eventually(`the ${kind} counts after ${what}`, () => client.counts.length > before + 2)
    const restarts = pods.filter(({ status }) => status.containerStatuses[0].restartCount > 0).length
    t.same({ failures: client.failures, restarts }, { failures: [], restarts: 0 }, `${kind}: ${what} fails no request and no pod`)
  }

  try {
    pods = await settled(namespace, 3)
    await eventually('the Service has its pods', async () => (await client.request('GET').catch(() => undefined)) === 0)
    await eventually('the budget allows one eviction', async () => {
      return (await namespace.api('GET', 'policy/v1/poddisruptionbudgets/counter')).status.disruptionsAllowed === 1
    })
    client.start()
    await step('a deleted pod', 3, namespace.api('DELETE', `pods/${pods[0].metadata.name}`), [pods[0]])
    await step('a rolling update', 3, change({ template: { metadata: { annotations: { release: '2' } } } }), pods)
    await step('scaling to 5', 5, change({ replicas: 5 }))
    await step('scaling to 2', 2, change({ replicas: 2 }))
    await client.stop()
    const everyNumber = client.counts.map((_, index) => index + 1)
    t.same(client.counts, everyNumber, `${kind}: no increment is lost or repeated`)
  } catch (error) {
    t.fail(`${kind}: ${error}`, { story: await namespace.diagnostics() })
  } finally {
    await client.stop()
    await namespace.remove()
  }
}

t.test('a StatefulSet and a Deployment keep their counter through a deleted pod, an update and scaling', async (t) => {
  // Both mostly wait for Kubernetes, so they run side by side.
  await Promise.all([testWorkload(t, 'statefulset'), testWorkload(t, 'deployment')])
})
