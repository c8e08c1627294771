/** Runs the journalling test app of test/cluster/peer/app-deploys as the Deployment of examples/kubernetes. */
import { chmodSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { parseAllDocuments } from 'yaml'
import { makeFoundingToken } from '../../../lib/index.js'
import { instanceFile, Journal } from '../../cluster/peer/app-deploys/journal.js'
import { root } from '../../support/documents.js'
import type { Kube } from '../../support/kube.js'
import { loadSkein } from '../../support/kube-images.js'

const image = 'journal-app:1'

/**
 * Applies the Deployment `counter` with the default strategy, in a namespace that is removed after the test.
 * @param fields Replace fields of the Deployment's spec.
 */
export async function applyJournalApp(t: Test, kube: Kube, fields: object = {}, env: Record<string, string> = {}) {
  await loadSkein(image, { '/app/instance.mjs': { copy: instanceFile } }, { Cmd: ['node', 'instance.mjs'], User: '1000' })
  const namespace = await kube.namespace('rollout')
  t.teardown(() => namespace.remove())
  const [dir, token] = [kube.lab.dir(), makeFoundingToken()]
  chmodSync(dir, 0o755)
  const journal = new Journal(dir)

  const text = readFileSync(join(root, 'examples/kubernetes/deployment.yaml'), 'utf8')
  const manifests = parseAllDocuments(text).map((each) => each.toJS())
  const spec = Object.assign(manifests[0].spec, { strategy: undefined }, fields)
  const [container] = spec.template.spec.containers
  spec.template.spec.volumes = [{ name: 'journal', hostPath: { path: dir } }]
  container.image = image
  container.volumeMounts = [{ name: 'journal', mountPath: '/shared' }]
  container.env.push(...Object.entries({ ...env, JOURNAL: '/shared/journal' }).map(([name, value]) => ({ name, value })))
  await namespace.api('POST', 'secrets', { metadata: { name: 'counter' }, stringData: { token } })
  await namespace.apply(manifests.map((each) => JSON.stringify(each)).join('\n---\n'))

  const joinString = async (): Promise<string> =>
    `skein://${token}@${(await namespace.pods()).map(({ status }) => `${status.podIP}:7470`).join()}`
  return { namespace, journal, joinString }
}
