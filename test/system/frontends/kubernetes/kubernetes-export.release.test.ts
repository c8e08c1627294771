/**
 * Tests that the manifests from `skein stack export --kubernetes` are valid and run on a real one-node Kubernetes (`enterKube`),
 * without skein. `exportIn` runs that command in a directory.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import t from 'tap'
import { root } from '../../../support/documents.js'
import { eventually } from '../../../support/engine.js'
import { enterKube, isReady, type Json, type KubeNamespace } from '../../../support/kube.js'
import { loadShop } from '../../../support/kube-images.js'
import { publicDir } from '../../../unit/features/stacks/compose/public-files.js'
import { awkward, exportIn, wideStack } from '../../../unit/frontends/kubernetes/support.js'

t.setTimeout(600_000)
const kube = await enterKube()
const slow = { timeout: 300_000 }
const registry = ['--registry', 'registry.test/team']

/** The API server's validation errors for these objects. It uses a dry run, which stores nothing. */
async function rejections(ns: KubeNamespace, objects: readonly Json[]): Promise<string[]> {
  const found: string[] = []
  for (const object of objects) {
    const group = object.apiVersion === 'v1' ? '' : `${object.apiVersion}/`
    const plural = `${object.kind.toLowerCase()}s`.replace(/sss$/, 'sses')
    await ns
      .api('POST', `${group}${plural}?dryRun=All&fieldValidation=Strict`, object)
      .catch((error) => found.push(error.message))
  }
  return found
}

t.test('the shop runs under kubectl apply', slow, async (t) => {
  const dir = t.testdir()
  cpSync(join(root, 'examples/shop'), dir, { recursive: true })
  mkdirSync(join(dir, 'secrets'), { recursive: true })
  for (const name of ['db_password', 'receipt_key']) writeFileSync(join(dir, 'secrets', name), `value-of-${name}`)
  writeFileSync(join(dir, '.env'), 'SHOP_IMAGE=shop:exported\n')
  const [ns] = await Promise.all([kube.namespace('export'), loadShop('registry.test/team/shop:exported')])
  t.teardown(async () => {
    if (!t.passing()) t.comment(await ns.diagnostics())
    await ns.remove()
  })
  const { yaml, output } = await exportIn(dir, ...registry)
  t.notMatch(yaml + output, 'value-of-')
  // The manifests hold no secret values. Run the kubectl commands that the export prints for creating the Secrets.
  for (const [line] of output.matchAll(/(?<=^ {2}kubectl ).*/gm)) await ns.kubectl(line.replace('=./', `=${dir}/`).split(' '))
  await ns.apply(yaml)

  const isUp = async (name: string) => (await ns.pods(`app.kubernetes.io/name=${name}`)).some(isReady)
  for (const name of ['db', 'cache', 'app', 'web']) await eventually(`${name} is ready`, () => isUp(name))
  await eventually('the migration has run', async () =>
    (await ns.api('GET', 'batch/v1/jobs')).items.some(
      ({ metadata, status }: Json) => metadata.name.startsWith('app-') && status.succeeded,
    ),
  )
  const shop = `http://${(await ns.api('GET', 'services/web')).spec.clusterIP}`
  const request = (path: string, init?: RequestInit) =>
    fetch(shop + path, { ...init, signal: AbortSignal.timeout(5_000) }).catch(() => undefined)
  for (const path of ['/api/orders/1', '/api/carts/1']) {
    await eventually(`${path} is stored`, async () => (await request(path, { method: 'PUT', body: '{"item":"Tea"}' }))?.ok)
    const response = await eventually(`${path} is read`, () => request(path).then((each) => each?.ok && each.json()))
    t.same(response, { id: '1', item: 'Tea' }, `${path} passes through nginx and the app`)
  }
  t.match(await (await request('/'))?.text(), '<h1>Shop</h1>', 'the page comes from its ConfigMap')

  const { spec } = (await ns.api('GET', 'batch/v1/cronjobs/report')).spec.jobTemplate
  await ns.api('POST', 'batch/v1/jobs', { metadata: { name: 'now' }, spec })
  const report = await eventually('the report has run', async () =>
    (await ns.pods('job-name=now')).find(({ status }) => status.phase === 'Succeeded'),
  )
  t.equal(await ns.api('GET', `pods/${report.metadata.name}/log`), 'orders so far: 1\n')
})

t.test(
  'a stack with every kind of object passes strict validation, and awkward strings reach the container unchanged',
  slow,
  async (t) => {
    const ns = await kube.namespace('wide')
    t.teardown(() => ns.remove())
    // `wideStack` holds the files of the fixture stack. Its job `texts` prints each string of `awkward`, followed by `|`.
    const { yaml, ids } = await exportIn(t.testdir(wideStack), ...registry)
    const accepted = await ns.kubectl(['apply', '--dry-run=server', '--validate=strict', '-f', '-'], yaml)
    t.equal(accepted.trim().split('\n').length, ids.length)
    await ns.kubectl(['apply', '--selector', 'app.kubernetes.io/name=texts', '-f', '-'], yaml)
    const pod = await eventually('the job has run', async () =>
      (await ns.pods()).find(({ status }) => status.phase === 'Succeeded'),
    )
    t.equal(await ns.api('GET', `pods/${pod.metadata.name}/log`), awkward.map((text) => `${text}|`).join(''))
  },
)

/** Both directories hold Compose files collected from public projects. */
const selfHosted = join(publicDir, '../self-hosted')
const skip = existsSync(selfHosted) ? false : 'needs ../shared/data/compose and self-hosted'

t.test('the export of every public file that skein reads passes strict validation', { ...slow, skip }, async (t) => {
  const ns = await kube.namespace('public')
  t.teardown(() => ns.remove())
  // One file needs a config beside it, and one needs these variables.
  const copy = t.testdir({
    'config.txt': 'text',
    '.env': 'DOMAIN=example.com\nEMAIL=a@example.com\nUSERNAME=a\nHASHED_PASSWORD=x\n',
  })
  cpSync(publicDir, copy, { recursive: true })
  const files = [copy, ...readdirSync(selfHosted).flatMap((name) => (name.includes('.') ? [] : join(selfHosted, name)))].flatMap(
    (dir) => readdirSync(dir).flatMap((name) => (/\.ya?ml$/.test(name) ? join(dir, name) : [])),
  )
  let exportedCount = 0
  for (const file of files) {
    const name = dirname(file) === copy ? basename(file) : relative(selfHosted, file)
    const overridden = file.endsWith('.nginx.yml') ? ['-c', 'docker-compose.yml'] : []
    const { code, objects, output } = await exportIn(
      dirname(file),
      'public',
      ...overridden,
      '-c',
      file,
      '--profile',
      '*',
      ...registry,
    )
    if (code !== 0) t.match(output, /ERR_SKEIN_INVALID_STACK: .* problems?, nothing was created/, `skein does not read ${name}`)
    else t.same(await rejections(ns, objects), [], `${name}: ${objects.length} objects`)
    exportedCount += Number(code === 0)
  }
  t.ok(exportedCount >= 14, `${exportedCount} of ${files.length} files are read`)
})
