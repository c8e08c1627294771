/**
 * Tests `skein stack export --kubernetes`, which turns a stack into Kubernetes manifests.
 *
 * `exportIn` runs the command on a project directory or a fake cluster. It returns the manifests (`yaml`, `get('Kind/name')`) and
 * the notes and commands printed to stderr (`output`). `wideStack` is a sample project whose secret values contain "hush".
 */
import { join } from 'node:path'
import * as fc from 'fast-check'
import t, { type Test } from 'tap'
import { parseAllDocuments } from 'yaml'
import { printManifests } from '../../../../lib/frontends/kubernetes/index.js'
import type { TaskTemplate } from '../../../../lib/model/spec/service.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { hiddenValue } from '../../../../lib/model/tenants/hidden.js'
import { escapeDollars, isDnsLabel, uniqueName } from '../../../../lib/runtime/drivers/kubernetes/pod-names.js'
import { fakeService, meta } from '../../../support/cli/fake-cluster.js'
import { fakeDeps } from '../../../support/cli/fake-deps.js'
import { root } from '../../../support/documents.js'
import type { Json } from '../../../support/kube.js'
import { awkward, exportIn, wideStack } from './support.js'

const registry = ['--registry', 'ghcr.io/team']
const podOf = (workload: Json): Json => workload.spec.template.spec
const exportOf = (t: Test, services: object, more: object = {}, files: object = {}) =>
  exportIn(t.testdir({ 'compose.yaml': JSON.stringify({ name: 's', services, ...more }), ...files }))

t.test('the example shop is exported, and needs a registry for its built image', async (t) => {
  const shop = join(root, 'examples/shop')
  const { ids, get, output } = await exportIn(shop, ...registry)
  t.same(
    ids.map((id) => id.replace(/-[\da-f]{8}$/, '')).join(' '),
    'ConfigMap/nginx ConfigMap/page Deployment/web Service/web Ingress/web Job/app-pre-deploy Deployment/app Service/app ' +
      'CronJob/report ConfigMap/claim-of-db-data StatefulSet/db Service/db ConfigMap/claim-of-folder-data StatefulSet/cache Service/cache',
  )
  t.equal(podOf(get('Deployment/app')).containers[0].image, 'ghcr.io/team/shop:latest')
  t.equal(
    podOf(get('CronJob/report').spec.jobTemplate).containers[0].image,
    'ghcr.io/team/shop:latest',
    'a service that only reuses the built image gets the registry name too',
  )
  t.same([get('Service/app').spec.clusterIP, get('Service/db').spec.clusterIP], [undefined, 'None'])
  t.match(output, 'compose.yaml:10  services.web.depends_on: ')
  t.match(output, '\n  kubectl create secret generic db-password --from-file=db_password=./secrets/db_password\n')
  t.match(await exportIn(shop), { code: 2, yaml: /^$/, output: /shop_app runs shop, which no registry has.*--registry/ })
  t.match(await exportIn(shop, '--registry', 'https://ghcr.io'), { code: 2, output: /expected a host/ })
  t.match(JSON.parse((await exportIn(shop, ...registry, '--format', 'json')).yaml), {
    kind: 'List',
    items: { length: ids.length },
  })
})

// In `wideStack`, `web` has the container name `front`, and a third host with an IP allow list. It mounts ./uploads/public, and
// `my-db` mounts ./uploads. `api` autoscales from 2 to 9 replicas. `my_db` uses `{{.Task.Slot}}`, and becomes `my-db-2` because
// `my-db` is taken. `script` has no image.
t.test('a stack with every kind of object', async (t) => {
  const { yaml, output, ids, get } = await exportIn(t.testdir(wideStack), ...registry)
  t.notMatch(yaml + output, 'hush', 'no secret is printed')
  t.equal(new Set(ids).size, ids.length, 'no two objects have one name')
  t.same(get('Service/front').spec.selector, get('Deployment/web').spec.selector.matchLabels, 'an alias')
  t.same(
    get('Service/web-public').spec.ports.map(({ port }: Json) => port),
    [80, 53],
    'a port on loopback stays private',
  )
  t.same(
    get('Ingress/web').spec.rules.map(({ host }: Json) => host),
    ['example.com', '*.example.org'],
    'the host with an access rule is omitted rather than exposed',
  )
  t.equal(get('Deployment/api').spec.replicas, undefined, 'the autoscaler owns the count')
  t.match(get('HorizontalPodAutoscaler/api').spec, {
    scaleTargetRef: { kind: 'Deployment', name: 'api' },
    minReplicas: 2,
    maxReplicas: 9,
  })
  t.equal(get('PodDisruptionBudget/api').spec.minAvailable, 1)
  t.same(podOf(get('Deployment/api')).containers[0].resources, {
    requests: { cpu: '250m', memory: '0' },
    limits: { memory: '256Mi' },
  })
  t.match(podOf(get('StatefulSet/my-db-2')).containers[0].env, [{ name: 'SKEIN_POD_INDEX' }, { value: 'db-$(SKEIN_POD_INDEX)' }])
  t.match(get('StatefulSet/my-db-2').spec, { serviceName: 'my-db-2-pods', ordinals: { start: 1 } })
  t.same(get('ConfigMap/logo').binaryData, { logo: 'AP8B' })
  const [reader, writer] = [podOf(get('Deployment/web')), podOf(get('Deployment/my-db'))]
  t.match(reader.containers[0].volumeMounts[3], { name: 'web-uploads', subPath: 'data/public' })
  t.same(
    writer.volumes,
    [{ name: 'web-uploads', persistentVolumeClaim: { claimName: 'web-uploads' } }],
    'one folder is one claim',
  )
  t.ok(writer.affinity.podAffinity)
  t.same(reader.affinity, writer.affinity, 'and its pods share a node')
  t.match(output, /compose.yaml:\d+ {2}services.script: left out/)
})

t.test('a setting without a counterpart is named with its line', async (t) => {
  const settings = [
    'user: node',
    'group_add: [audio]',
    'hostname: a.b',
    'stop_signal: SIGINT',
    'pids_limit: 5',
    'oom_score_adj: 5',
    'devices: [/dev/fuse]',
    'dns: 192.0.2.1',
    'logging: { driver: syslog }',
    'security_opt: ["label=disable"]',
    'network_mode: none',
    'restart: on-failure',
    'gpus: all',
    'cpuset: "0"',
    'healthcheck: { interval: 5s }',
    'labels: { "a b": c }',
    'x-skein-drain: 5s',
    'x-skein-self-fence-after: 20s',
  ]
  const deploy = ['x-skein-priority: 5', 'rollback_config: { parallelism: 2 }', 'update_config: { failure_action: rollback }']
  const lines = [
    'services:',
    '  a:',
    '    image: a:1',
    ...settings.map((each) => `    ${each}`),
    '    deploy:',
    ...deploy.map((each) => `      ${each}`),
  ]
  const { output } = await exportIn(t.testdir({ 'compose.yaml': lines.join('\n') }), 's', '-c', 'compose.yaml')
  for (const setting of [...settings, ...deploy]) {
    const line = lines.findIndex((each) => each.trim() === setting) + 1
    t.match(output, new RegExp(`^compose.yaml:${line} {2}\\S*${setting.split(':')[0]}`, 'm'), setting)
  }
})

t.test('cron schedules are translated, and one that Kubernetes cannot express is suspended', async (t) => {
  // Maps skein's schedule to the one expected for Kubernetes. Undefined means that the CronJob is suspended.
  const cases = {
    '@daily': '@daily',
    '0 30 3 * * 7': '30 3 * * 0',
    '*/5 * ? * fri-sun': '*/5 * * * FRI-6,0',
    '0 0 L * *': undefined,
  }
  const jobs = Object.keys(cases).map((cron, at) => [
    `j${at}`,
    { image: 'a:1', deploy: { mode: 'replicated-job', 'x-skein-schedule': cron } },
  ])
  const { objects, output } = await exportOf(t, Object.fromEntries(jobs))
  t.same(
    objects.map(({ spec }) => (spec.suspend ? undefined : spec.schedule)),
    Object.values(cases),
  )
  t.match(output, 'cannot express "0 0 L * *"')
})

t.test('a service that must complete first becomes a Job, with retries while its database starts', async (t) => {
  const { objects } = await exportOf(t, {
    db: { image: 'db:1' },
    migrate: { image: 'a:1', restart: 'no', depends_on: ['db'] },
    web: { image: 'a:1', depends_on: { migrate: { condition: 'service_completed_successfully' } } },
  })
  t.equal(objects.find(({ kind }) => kind === 'Job').spec.backoffLimit, 6)
})

t.test("a mounted folder with a secret's file stays out of the manifests", async (t) => {
  const services = { a: { image: 'a:1', volumes: ['./keys:/keys:ro', './.env:/app/.env'] } }
  const { yaml } = await exportOf(
    t,
    services,
    { secrets: { k: { file: './keys/k' } } },
    { keys: { k: 'hush' }, '.env': 'A=hush' },
  )
  t.notMatch(yaml, 'hush')
  t.match(yaml, 'kubectl create secret generic a-keys --from-file=k=keys/k')
})

t.test('a running stack is exported from the cluster', async (t) => {
  const depsWith = (task: TaskTemplate) => {
    const deps = fakeDeps()
    deps.state.services = [fakeService('s_web', { spec: { name: 's_web', labels: { [stackLabel]: 's' }, task } })]
    deps.state.configs = [{ ...meta('page'), name: 's_page', labels: {}, sizeBytes: 2, data: Buffer.from('hi') }]
    return deps
  }
  const task = {
    image: 'web:2',
    localImage: { name: 'web:2', ids: {} },
    configs: ['s_page'],
    secrets: ['s_key'],
    stopSignal: 'SIGINT',
  }
  const { get, output } = await exportIn(depsWith(task), 's', ...registry)
  t.same(get('ConfigMap/page').data, { s_page: 'hi' })
  t.match(output, /s_web {2}task.stopSignal: .*docker tag web:2 ghcr.io\/team\/web:2.*--from-file=key=path\/to\/key/s)
  t.match(await exportIn(depsWith({ image: 'a:1', env: { A: hiddenValue } }), 's'), {
    code: 2,
    output: /may not read the values/,
  })
  t.match(await exportIn(depsWith({ command: ['node'] }), 's'), { code: 1, output: /no service of s has an image/ })
  t.match(await exportIn(depsWith(task), 'other'), { code: 1, output: /no stack "other"/ })
})

t.test('texts survive YAML, the expansion of variables, and the rules for names', async (t) => {
  const text = fc.array(fc.oneof(fc.constantFrom(...awkward, '$', '(', '\n'), fc.string({ unit: 'binary', maxLength: 3 })), {
    maxLength: 5,
  })
  const property = fc.property(text, (parts) => {
    const input = parts.join('')
    const object = { apiVersion: 'v1', kind: 'X', metadata: { name: 'x', labels: {} }, args: [input], value: input }
    const printed = printManifests({ stack: 's', manifests: [{ object }], commands: [input], notes: [] })
    const read = parseAllDocuments(printed, { version: '1.1' }).map((document) => document.toJS())
    const expanded = escapeDollars(input).replace(/\$\$|\$\([^)]*\)/g, (found) => (found === '$$' ? '$' : 'expanded'))
    return JSON.stringify(read) === JSON.stringify([object]) && expanded === input && isDnsLabel(uniqueName(input.repeat(9)))
  })
  await t.resolves(fc.assert(property, { numRuns: 200, seed: 1 }))
})
