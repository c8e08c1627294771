/**
 * Edge cases of `skein stack export --kubernetes`, in which it could leak a secret, lose a port or data, or fail under kubectl.
 *
 * `exportIn` runs the command on a project directory or a fake cluster. It returns the manifests (`yaml`, `get('Kind/name')`) and
 * the notes and commands printed to stderr (`output`). The secret values contain "hush".
 */
import { spawnSync } from 'node:child_process'
import t, { type Test } from 'tap'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { fakeService, meta } from '../../../support/cli/fake-cluster.js'
import { fakeDeps } from '../../../support/cli/fake-deps.js'
import type { Json } from '../../../support/kube.js'
import { needsPrograms } from '../../../support/programs.js'
import { exportIn } from './support.js'

const image = 'a:1'
const dirOf = (t: Test, stack: object, files: object = {}) =>
  t.testdir({ 'compose.yaml': JSON.stringify({ name: 's', ...stack }), ...files })

t.test("a secret's value is printed nowhere, whatever repeats it", async (t) => {
  const a = {
    build: { context: '.', args: { DSN: '$TOKEN' } },
    env_file: ['./envs'],
    environment: { URL: 'db://u:$TOKEN@db', PLAIN: 'kept' },
    configs: ['file', 'variable', 'text'],
    volumes: ['./copy:/copy:ro'],
  }
  const secrets = { short: { file: './short' }, token: { environment: 'TOKEN' }, envs: { file: './envs' } }
  const configs = { file: { file: './short' }, variable: { environment: 'TOKEN' }, text: { content: 'key = $TOKEN' } }
  const files = { '.env': 'TOKEN=hush-hush-hush', short: 'hush\n', copy: 'hush', envs: 'A=hush1\nB=hush2\n' }
  const { yaml, output, get } = await exportIn(dirOf(t, { services: { a }, secrets, configs }, files), '--registry', 'r.test')
  t.notMatch(yaml + output, 'hush')
  t.match(get('Deployment/a').spec.template.spec.containers[0].env, [
    { name: 'PLAIN', value: 'kept' },
    { valueFrom: { secretKeyRef: { name: 'a-env' } } },
  ])
  t.match(output, 'kubectl create secret generic file --from-file=file=./short')
})

t.test('a command that holds a secret is refused', async (t) => {
  const stack = {
    services: { a: { image, command: ['serve', '--pass=hush-hush-hush'] } },
    secrets: { s: { content: 'hush-hush-hush' } },
  }
  t.match(await exportIn(dirOf(t, stack)), { code: 1, yaml: /^$/, output: /a command of s_a holds the value of a secret/ })
})

t.test(
  'the printed kubectl commands quote unusual paths, and fail if a variable is unset',
  needsPrograms('sh', 'cat'),
  async (t) => {
    const file = `a,b="c'`
    const secrets = { odd: { file }, token: { environment: 'TOKEN' } }
    const cwd = dirOf(
      t,
      { services: { a: { image, secrets: ['odd', 'token'] } }, secrets },
      { [file]: 'value', '.env': 'TOKEN=x' },
    )
    const [odd, token] = (await exportIn(cwd)).output.match(/kubectl create.*/g) ?? []
    const run = (line = '') =>
      spawnSync('sh', ['-c', `unset TOKEN; kubectl() { cat "\${5##*=}"; }; ${line}`], { cwd, encoding: 'utf8' })
    t.equal(run(odd).stdout, 'value')
    t.match(run(token).stderr, 'TOKEN')
  },
)

t.test('a changed job has another name', async (t) => {
  const stack = { services: { migrate: { image: 'a:$V', deploy: { mode: 'replicated-job' } } } }
  const dir = dirOf(t, stack, { one: 'V=1', two: 'V=2' })
  const idsOf = async (file: string) => (await exportIn(dir, '--env-file', file)).ids.join()
  t.match(await idsOf('one'), /^Job\/migrate-[\da-f]{8}$/)
  t.equal(await idsOf('one'), await idsOf('one'))
  t.not(await idsOf('one'), await idsOf('two'))
})

t.test('a ClusterIP Service exposes every port that the stack uses', async (t) => {
  const environment = { A: 'http://Api/', B: 'Api:9090', C: 'statsd:8125', DB_HOST: 'db', D: 'db:9187' }
  const { get } = await exportIn(
    dirOf(t, { services: { a: { image, environment }, Api: { image }, statsd: { image }, db: { image } } }),
  )
  const portsOf = (name: string) => get(`Service/${name}`).spec.ports.map((port: Json) => port.name)
  t.same(portsOf('api'), ['tcp-9090', 'tcp-80'])
  t.same(portsOf('statsd'), ['tcp-8125', 'udp-8125'])
  t.equal(get('Service/db').spec.clusterIP, 'None')
})

t.test('time zones, large configs, access rules, images and shared volumes', async (t) => {
  const route = { host: 'example.com', port: 80 }
  const services = {
    web: { image, configs: ['page'], volumes: ['both:/both'], 'x-skein-routes': [route] },
    admin: { image, 'x-skein-routes': [{ ...route, path: '/admin', allow: ['10.0.0.0/8'] }] },
    agent: { image, volumes: ['both:/both'], deploy: { mode: 'global' } },
    job: { image, deploy: { mode: 'replicated-job', 'x-skein-schedule': { cron: '@daily', timezone: 'asia/kolkata' } } },
    one: { build: '.', image: 'r.test/team/b:1' },
    two: { build: '.', image: 'b:1' },
  }
  const stack = { services, volumes: { both: {} }, configs: { page: { file: './page' } } }
  const { ids, get, output } = await exportIn(dirOf(t, stack, { page: '<p>'.repeat(25_000) }), '--registry', 'r.test/team')
  t.match(get('CronJob/job').spec.timeZone, /^Asia\/(?:Kolkata|Calcutta)$/)
  t.match(output, 'needs kubectl apply --server-side')
  t.notOk(ids.includes('Ingress/web'))
  t.match(output, 'no longer shared with web')
  t.same(output.match(/(?<=docker push ).*/g), ['r.test/team/b:1', 'r.test/team/b-2:1'])
})

t.test('a running stack is exported with the names from its file, and its uploaded files come from ConfigMaps', async (t) => {
  const deps = fakeDeps()
  const mounts = [
    { type: 'files', source: '/s/nginx.conf', target: '/etc/nginx.conf', digest: `sha256:${'a'.repeat(64)}`, readOnly: true },
  ] as const
  const task = { image, configs: [{ config: 's_page-2', target: '/page' }], mounts }
  deps.state.services = [fakeService('s_web', { spec: { name: 's_web', labels: { [stackLabel]: 's' }, task } })]
  const labels = { 'skein.generation-of': 's_page' }
  deps.state.configs = [{ ...meta('page'), name: 's_page-2', labels, sizeBytes: 2, data: Buffer.from('hi') }]
  const { ids, output } = await exportIn(deps, 's')
  t.same(ids, ['ConfigMap/page', 'Deployment/web', 'Service/web'])
  t.match(output, 'kubectl create configmap web-nginx-conf --from-file=nginx.conf=/s/nginx.conf')
})

t.test('replicas keep sharing a volume, and a single replica keeps its own claim', async (t) => {
  const on = (volume: string, replicas: number) => ({ image, volumes: [`${volume}:/data`], deploy: { replicas } })
  const volumes = { a: {}, b: {}, c: { name: 'c-{{.Task.Slot}}' } }
  const { ids, get, output } = await exportIn(
    dirOf(t, { services: { one: on('a', 1), two: on('b', 2), each: on('c', 2) }, volumes }),
  )
  t.same(
    ids.filter((id) => !/^(?:Service|ConfigMap)\//.test(id)),
    ['StatefulSet/one', 'PersistentVolumeClaim/b', 'Deployment/two', 'StatefulSet/each'],
  )
  t.equal(get('StatefulSet/one').spec.volumeClaimTemplates[0].metadata.name, 'a')
  t.match(output, /a claim b-two-N; to carry that data over/)
})

t.test('a non-root user can write to its volumes', async (t) => {
  const services = {
    plain: { image, volumes: ['a:/data'] },
    owner: { image, user: '7:8', volumes: ['b:/data'] },
    all: { image, user: '7', volumes: ['c:/data'], deploy: { mode: 'global' } },
    root: { image, user: 'root', volumes: ['d:/data'] },
    dump: { image, volumes: ['e:/data:ro'] },
    db: { image, user: '5', volumes: ['e:/data'] },
    other: { image, user: '6', volumes: ['e:/data'] },
  }
  const { get } = await exportIn(dirOf(t, { services, volumes: { a: {}, b: {}, c: {}, d: {}, e: {} } }))
  // A pod's `fsGroup`, and the init container that prepares its volume as `USER: COMMAND`.
  const accessOf = (id: string) => {
    const { securityContext, initContainers: [init] = [] } = get(id).spec.template.spec
    return [securityContext.fsGroup, init && `${init.securityContext.runAsUser}: ${init.command.join(' ')}`]
  }
  t.strictSame(accessOf('StatefulSet/plain'), [1000, undefined])
  t.strictSame(accessOf('StatefulSet/owner'), [8, '7: mkdir -p -m 775 /volumes/b/data'])
  t.strictSame(accessOf('DaemonSet/all'), [undefined, '0: chown 7:7 /volumes/c'])
  t.strictSame(accessOf('StatefulSet/root'), [undefined, undefined])
  for (const name of ['dump', 'db', 'other'])
    t.strictSame(accessOf(`Deployment/${name}`), [5, '5: mkdir -p -m 775 /volumes/e/data'], `${name} may start first`)
  t.match(get('DaemonSet/all').spec.template.spec.initContainers[0].image, 'library/busybox', 'the image may be distroless')
})

t.test('a running stack hides the variables that repeat a secret, and promises no Ingress without a route', async (t) => {
  const deps = fakeDeps()
  deps.state.secrets = [{ ...meta('key'), name: 's_key', labels: {} }]
  deps.state.calls.push({ method: 'secrets.create', args: ['s_key', 'hush-hush-hush\n'] })
  const task = { image, secrets: ['s_key'], env: { URL: 'db://u:hush-hush-hush@db', SAME: 'hush-hush-hush', PLAIN: 'kept' } }
  const labels = { [stackLabel]: 's', 'traefik.enable': 'true' }
  deps.state.services = [fakeService('s_web', { spec: { name: 's_web', labels, task, note: '{}' } })]
  const { yaml, output } = await exportIn(deps, 's')
  t.notMatch(yaml + output, 'hush')
  t.match(yaml, 'kept')
  t.match(output, /gets no Ingress.*with -c/)
})

t.test('folders and volumes with similar names keep their data apart', async (t) => {
  const services = {
    one: { image, volumes: ['./a/data:/a', './b/data:/b', './b/data:/again'] },
    all: { image, volumes: ['my_data:/a', 'my-data:/b'], deploy: { mode: 'global' } },
  }
  const { get } = await exportIn(dirOf(t, { services, volumes: { my_data: {}, 'my-data': {} } }))
  const { volumeMounts } = get('StatefulSet/one').spec.template.spec.containers[0]
  t.match(volumeMounts, [{ name: /^one-data$/ }, { name: 'one-data-2' }, { name: 'one-data-2' }])
  t.match(get('DaemonSet/all').spec.template.spec.volumes, [
    { hostPath: { path: '/my-data/' } },
    { hostPath: { path: '/my-data-2/' } },
  ])
})

t.test('a pod gets what Docker gives a container by default, or a note reports the difference', async (t) => {
  const services = {
    db: { image, hostname: 'database', volumes: ['data:/data'], healthcheck: { test: 'pg_isready -h db' } },
    web: { image, environment: { DB_HOST: 'database' }, healthcheck: { test: 'curl http://web/' }, deploy: { replicas: 2 } },
    pg: { image, network_mode: 'host', healthcheck: { test: 'psql -U pg db://pg:x@localhost' } },
    job: { image, restart: 'no', volumes: ['/modules', './conf:/conf:ro', './own:/conf/a:ro'] },
  }
  const { get, output, objects } = await exportIn(dirOf(t, { services, volumes: { data: {} } }, { conf: { a: 'a' }, own: 'b' }))
  const namesWith = (has: (spec: Json) => unknown) =>
    objects.flatMap(({ metadata, spec = {} }) => (has(spec) ? metadata.name : [])).sort()
  t.strictSame(get('Service/database').spec.selector, get('Service/db').spec.selector)
  t.strictSame(
    namesWith((spec) => spec.publishNotReadyAddresses),
    ['database', 'db'],
  )
  t.strictSame(output.match(/check asks \w+/g), ['check asks web'])
  t.strictSame(
    namesWith((spec) => spec.template?.spec.securityContext.sysctls),
    ['db', 'web'],
    'ports below 1024',
  )
  t.match(output, '/modules is an emptyDir')
  t.match(output, '/conf/a inside the mount /conf')
})

t.test("only a file inside a ConfigMap's folder gets the note on nested mounts", async (t) => {
  const files = ['/conf/file', '/conf-2/file', '/data/file'].map((target) => `./own:${target}:ro`)
  const a = { image, volumes: ['./conf:/conf:ro', './conf:/conf/folder:ro', './data:/data', ...files] }
  const { output } = await exportIn(dirOf(t, { services: { a } }, { conf: { a: 'a' }, own: 'b' }))
  t.strictSame(output.match(/\S+ inside the mount [^;]+/g), ['/conf/file inside the mount /conf'])
})

// The name of a volume's PersistentVolumeClaim depends on how the stack uses it, and a new name would start empty. So the export
// records the name as the key of an immutable ConfigMap, which every pod references. A later export with another name cannot add
// its key, and its pods do not start.
t.test('a later export cannot start pods on another claim than the first', async (t) => {
  const db = { image, volumes: ['data:/data', './files:/files'] }
  const cases: [what: string, services: object, claims: string[]][] = [
    ['the first export', { db }, ['data-db-0', 'db-files-db-0']],
    ['a second service mounts the volumes', { dump: db, db }, ['data', 'dump-files']],
    ['a second replica', { db: { ...db, deploy: { replicas: 2 } } }, ['data', 'db-files']],
    [
      'the service uses its slot number',
      { db: { ...db, environment: { ID: '{{.Task.Slot}}' } } },
      ['data-db-1', 'db-files-db-1'],
    ],
    ['another name', { pg: db }, ['data-pg-0', 'pg-files-pg-0']],
  ]
  for (const [what, services, claims] of cases)
    await t.test(what, async (t) => {
      const { get, objects } = await exportIn(dirOf(t, { services, volumes: { data: {} } }))
      const guards = ['claim-of-data', 'claim-of-folder-files'].map((name, at) => ({ name, key: claims[at]! }))
      for (const { name, key } of guards) t.has(get(`ConfigMap/${name}`), { immutable: true, data: { [key]: key } })
      for (const { env } of objects.flatMap(({ spec }) => spec?.template?.spec.containers ?? []))
        t.strictSame(
          env.flatMap(({ valueFrom }: Json) => valueFrom?.configMapKeyRef ?? []),
          guards,
        )
    })
})

t.test("a pod with a host's port stops before its successor starts", async (t) => {
  const deploy = { mode: 'global', update_config: { order: 'start-first' } }
  const a = { image, deploy, ports: [{ target: 80, published: 80, mode: 'host' }] }
  const { get } = await exportIn(dirOf(t, { services: { a, b: { image, deploy, ports: ['81:80'] } } }))
  t.same(get('DaemonSet/a').spec.updateStrategy.rollingUpdate, { maxSurge: 0, maxUnavailable: 1 })
  t.same(get('DaemonSet/b').spec.updateStrategy.rollingUpdate, { maxSurge: 1, maxUnavailable: 0 })
})

t.test("Swarm's names that pods cannot resolve get a note", async (t) => {
  const db = { image, hostname: 'db-{{.Task.Slot}}', environment: { ID: '{{.Task.Slot}}', SEED: 'db.s_default:7000' } }
  const { output } = await exportIn(dirOf(t, { services: { db } }))
  t.match(output, 'cannot give it the name db.s_default')
  t.match(output, 'other pods cannot resolve this name; ask for POD.db')
})
