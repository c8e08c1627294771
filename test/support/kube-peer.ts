/**
 * Runs a skein worker as a pod in the tests' Kubernetes, from the manifests in examples/kubernetes/driver. It joins the test's
 * cluster, and runs the tasks assigned to it as further pods.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { Node, Peer } from '../../lib/index.js'
import { projectDir } from '../simulation/drill/site/software.js'
import { eventually } from './engine.js'
import type { KubeNamespace } from './kube.js'
import { loadBusybox, loadSkein } from './kube-images.js'

/** Applies the example's manifests. Resolves with the node once it can take tasks. The manager must listen where pods reach it. */
export async function joinKubernetes(manager: Peer, ns: KubeNamespace): Promise<Node> {
  const image = await loadSkein(`skein:${ns.name}`)
  await ns.api('POST', 'secrets', { metadata: { name: 'skein' }, stringData: { join: await manager.invite('worker') } })
  const manifests = ['role.yaml', 'peer.yaml'].map((name) =>
    readFileSync(join(projectDir, 'examples/kubernetes/driver', name), 'utf8'),
  )
  await ns.apply(manifests.join('---\n').replace(/(?<=image: ).*/, image))
  return await eventually('the peer in Kubernetes has joined', async () =>
    (await manager.nodes.list()).items.find(
      ({ state, description }) => state === 'ready' && description?.driverAbilities?.kubernetes,
    ),
  )
}

/**
 * Simulates a private image for which only Kubernetes has credentials. It is busybox, already loaded on the node, under the name
 * of a registry that responds to skein's leader with 403.
 */
export async function privateImage(): Promise<string> {
  const registry = createServer((_, response) => response.writeHead(403, { connection: 'close' }).end()).unref()
  await once(registry.listen(0, '127.0.0.1'), 'listening')
  return await loadBusybox(`127.0.0.1:${(registry.address() as AddressInfo).port}/busybox:1`)
}
