// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are variables of stack files
import * as fc from 'fast-check'
import t from 'tap'
import { loadStack, loadStackText, parseStack } from '../../../../../lib/features/stacks/compose/index.js'
import { inStartOrder } from '../../../../../lib/features/stacks/compose/service/relations.js'
import { outlineStack } from './outline-stack.js'

/** Parses the text of a Compose file into service specs, for the stack `s` in the directory /srv. */
const read = (text: string) => parseStack(text, { stack: 's', dir: '/srv', env: { HOME: '/home/me' } })
/**
 * Parses a Compose file whose container service `web` has these keys, separated by "; ". In the result, `findings.problems` are
 * errors, and `findings.notHonoured` lists settings that are accepted but have no effect.
 */
const parseWebService = (keys: string) =>
  read(`services:\n  web:\n    image: app\n    ${keys.replaceAll('; ', '\n    ')}
volumes: {data: , old: {external: true}}
networks: {outside: {external: true, name: host}}
secrets: {key: {file: key.pem}}`)
const valueAtPath = (value: unknown, path: string): unknown =>
  path.split('.').reduce((inner, key) => (inner as Record<string, unknown>)?.[key], value)
const labels = { 'com.docker.stack.namespace': 's' }

t.test('Compose keys for containers are translated into the service spec', async (t) => {
  const cases: readonly (readonly [keys: string, path: string, value: unknown])[] = [
    ['entrypoint: ""; command: a b', 'task.container.entrypoint', []],
    ['entrypoint: sh -c; command: [ls]', 'task.command', ['ls']],
    ['user: 1000', 'task.container.user', '1000'],
    ['container_name: front', 'task.container.aliases', { s_default: ['web', 'front'] }],
    ['restart: unless-stopped', 'restart', { when: 'any' }],
    ['restart: on-failure:3', 'restart', { when: 'on-failure', attemptsMax: 3 }],
    ['restart: always; deploy: {restart_policy: {condition: none}}', 'restart', { when: 'none' }],
    ['mem_limit: 1g; cpus: .5; pids_limit: -1', 'task.resources', { limit: { cpus: 0.5, memoryBytes: 2 ** 30 } }],
    ['deploy: {restart_policy: {condition: always}}', 'restart', { when: 'any' }],
    ['deploy: {placement: {constraints: [engine.labels.a == b]}}', 'placement', { constraints: ['node.labels.a == b'] }],
    ['secrets: [{source: key, mode: 644}]', 'task.secrets.0.mode', 0o644],
    ['secrets: [{source: key, mode: 292}]', 'task.secrets.0.mode', 0o444],
    ['scale: 2', 'mode', { replicas: 2 }],
    ['ulimits: {memlock: -1}', 'task.container.ulimits', { memlock: { soft: -1, hard: -1 } }],
    ['extra_hosts: ["a=[::1]", "b:host-gateway"]', 'task.container.hosts', ['a:::1', 'b:host-gateway']],
    ['extra_hosts: {a: [10.0.0.1, 10.0.0.2]}', 'task.container.hosts', ['a:10.0.0.1', 'a:10.0.0.2']],
    ['dns: 10.0.0.1', 'task.container.dns', { servers: ['10.0.0.1'] }],
    ['devices: [{source: /dev/dri}]', 'task.container.devices', ['/dev/dri:/dev/dri:rwm']],
    ['logging: {options: {max-file: 3}}', 'task.container.logging', { options: { 'max-file': '3' } }],
    ['networks: [outside]', 'task.container', { networkMode: 'host', labels }],
    [
      'volumes: [./a:/a:ro]',
      'task.mounts.0',
      { type: 'bind', source: '/srv/a', target: '/a', readOnly: true, createSource: true },
    ],
    ['volumes: [~/a:/a]', 'task.mounts.0.source', '/home/me/a'],
    ['volumes: [/:/host:rslave]', 'task.mounts.0', { type: 'bind', source: '/', target: '/host', propagation: 'rslave' }],
    ['volumes: [/cache]', 'task.mounts', [{ type: 'volume', target: '/cache' }]],
    ['volumes: [data:/a/, old:/a]', 'task.mounts', [{ type: 'volume', source: 'old', target: '/a' }]],
    ['tmpfs: /run:size=1m,mode=1777', 'task.mounts.0', { type: 'tmpfs', target: '/run', sizeBytes: 2 ** 20, mode: 0o1777 }],
    ['secrets: [{source: key, uid: "7", mode: 0440}]', 'task.secrets.0', { secret: 's_key', target: 'key', uid: 7, mode: 0o440 }],
    ['ports: ["127.0.0.1:53-54:63-64/udp"]', 'ports.1', { address: '127.0.0.1', published: 54, target: 64, protocol: 'udp' }],
    ['ports: [80:80, {target: 80, published: "80", mode: host}]', 'ports', [{ target: 80, published: 80, mode: 'host' }]],
    ['ports: [{name: Web UI, target: 80}]', 'ports.0.name', 'Web-UI'],
    ['healthcheck: {test: [CMD, nc, -z, db, 80], interval: 0s}', 'task.health', { command: ['nc', '-z', 'db', '80'] }],
    ['healthcheck: {test: [NONE], retries: 2}', 'task.health', { disabled: true }],
    ['healthcheck: {x-skein-http: {port: 80}}', 'task.health', { http: { path: '/', port: 80 } }],
    ['deploy: {mode: replicated-job, replicas: 4, x-skein-parallel: 2}', 'mode', { job: { completions: 4, parallel: 2 } }],
    ['deploy: {mode: global-job, x-skein-schedule: "@daily"}', 'mode', { job: 'global', schedule: { cron: '@daily' } }],
    ['deploy: {x-skein-group: pg}', 'group', 'pg'],
    ['deploy: {replicas: 3, x-skein-min-running: 2}', 'availability', { minRunning: 2 }],
    ['deploy: {rollback_config: {parallelism: 0, order: stop-first}}', 'rollback', { parallelism: 0, order: 'stop-first' }],
    ['gpus: all', 'task.resources.reserve.generic', { gpu: 'all' }],
    [
      'gpus: [{count: 2}]; deploy: {resources: {reservations: {devices: [{capabilities: [gpu], device_ids: ["3"]}]}}}',
      'task.resources.reserve.generic',
      { gpu: 2 },
    ],
    [
      'deploy: {resources: {reservations: {devices: [{driver: nvidia, capabilities: [gpu]}]}}}',
      'task.resources.reserve.generic',
      { gpu: 'all' },
    ],
    [
      'deploy: {resources: {reservations: {generic_resources: [{discrete_resource_spec: {kind: SSD, value: 3}}]}}}',
      'task.resources.reserve.generic',
      { ssd: 3 },
    ],
    [
      'deploy: {placement: {x-skein-strategy: binpack, x-skein-rebalance: true, x-skein-apart-from: other_db}}',
      'placement',
      { strategy: 'binpack', rebalance: true, apartFrom: ['other_db'] },
    ],
    ['devices: [vendor.test/gpu=all]', 'task.container.cdiDevices', ['vendor.test/gpu=all']],
    [
      'tmpfs: ["/a:exec,uid=7,mode=700"]',
      'task.mounts',
      [{ type: 'tmpfs', target: '/a', options: ['exec', 'uid=7'], mode: 0o700 }],
    ],
    [
      'volumes: [{type: bind, source: /a, target: /a, x-skein-shared: true}]',
      'task.mounts',
      [{ type: 'bind', source: '/a', target: '/a', shared: true }],
    ],
    ['deploy: {labels: ["domains[0]=a"]}', 'labels.domains[0]', 'a'],
    ['x-skein-pre-deploy: {command: migrate up, timeout: 1m}', 'preDeploy', { command: ['migrate', 'up'], timeoutMs: 60_000 }],
  ]
  for (const [keys, path, value] of cases) {
    const { services, findings } = parseWebService(keys)
    t.strictSame([valueAtPath(services[0], path), ...findings.problems, ...findings.notHonoured], [value], keys)
  }
})

t.test('a setting without effect is reported, and the service still runs', async (t) => {
  for (const [keys, path] of [
    ['volumes: [./a:/a:Z]', 'volumes[0]'],
    ['network_mode: service:vpn', 'network_mode'],
    ['ports: [80]; network_mode: host', 'ports'],
    ['tmpfs: ["/a:shiny"]', 'tmpfs[0]'],
    ['depends_on: [db]', 'depends_on.db'],
    ['build: https://example.test/app.git', 'build'],
    ['deploy: {restart_policy: {max_attempts: 3, window: 10s}}', 'deploy.restart_policy.max_attempts'],
    ['deploy: {rollback_config: {failure_action: rollback}}', 'deploy.rollback_config.failure_action'],
  ] as const) {
    const { problems, notHonoured } = parseWebService(keys).findings
    t.strictSame([problems, notHonoured.map((note) => `${note.line} ${note.path}`)], [[], [`4 services.web.${path}`]], keys)
  }
})

t.test("a task that should use another container's network gets none, unless it lists networks", async (t) => {
  const modeOf = (keys: string) => parseWebService(keys).services[0]?.task.container?.networkMode
  const cases = ['network_mode: service:vpn', 'network_mode: container:vpn', 'network_mode: service:vpn; networks: [default]']
  t.strictSame(cases.map(modeOf), ['none', 'none', undefined])
})

t.test('an invalid value is reported under its key in the Compose file', async (t) => {
  for (const [keys, path] of [
    ['ports: [99999:80]', 'ports[0]'],
    ['volumes: [":/a"]', 'volumes[0]'],
    ['volumes: [data:relative]', 'volumes[0].target'],
    ['restart: sometimes', 'restart'],
    ['oom_score_adj: 5000', 'oom_score_adj'],
    ['healthcheck: {test: [curl, x]}', 'healthcheck.test'],
    ['healthcheck: {start_period: 99h}', 'healthcheck.start_period'],
    ['healthcheck: {x-skein-http: {path: /}}', 'healthcheck.x-skein-http.port'],
    ['deploy: {mode: replicated-job, update_config: {delay: 1s}}', 'deploy.update_config'],
    ['deploy: {x-skein-schedule: often}', 'deploy.x-skein-schedule.cron'],
    ['depends_on: [web]', 'depends_on.web'],
  ] as const)
    t.strictSame(
      parseWebService(keys).findings.problems.map((note) => `${note.line} ${note.path}`),
      [`4 services.web.${path}`],
      keys,
    )
})

t.test('links become host names, a service that must complete becomes a job, and dependencies come first', async (t) => {
  const { services } = read(`services:
  app.test: {image: a, links: [db:postgres], depends_on: {migrate: {condition: service_completed_successfully}}}
  migrate: {image: a, depends_on: [db]}
  db: {image: b}`)
  t.strictSame(
    inStartOrder(services).map(({ name, mode, task }) => [name, mode, task.container?.aliases?.s_default]),
    [
      ['s_db', undefined, ['db', 'postgres']],
      ['s_migrate', { job: {} }, ['migrate']],
      ['s_app-test', undefined, ['app.test']],
    ],
  )
  const cycle = read('services: {c: {image: x, depends_on: [a]}, a: {image: x, depends_on: [b]}, b: {image: x, depends_on: [a]}}')
  t.match(cycle.findings.problems, [{ path: 'services.a.depends_on.b', why: /cycle: a → b → a/ }])
})

t.test('a built image gets a valid name, whichever separators its service has', async (t) => {
  const imageOf = async (stack: string, service: string) => {
    const { services } = await loadStackText(`services: {${service}: {build: .}}`, {
      stack,
      files: { Dockerfile: 'FROM scratch' },
    })
    return services[0]?.task.image
  }
  t.equal(await imageOf('fix-the-', 'web'), 'fix-the--web', 'the name of a branch that was cut short')
  t.equal(await imageOf('a__', 'b_-c'), 'a---b--c')
  t.equal(await imageOf('A--b_', 'c__d'), 'a--b__c__d', 'a valid name stays')
})

t.test('a file of release 0.2.0 keeps its processes and replicas', async (t) => {
  // Here a service with `build` and `command` runs as a plain process, unless another service of the file has an image.
  const old =
    'web: {build: ., command: x, ports: [80:80], volumes: [none:/a], restart: "no", depends_on: [db], deploy: {replicas: 3}}'
  const { services, findings } = read(`services: {${old}}`)
  t.strictSame(findings.problems, [])
  t.strictSame(services, [{ name: 's_web', labels, task: { command: ['x'] }, mode: { replicas: 3 } }])
  t.equal(read('services: {web: {build: ., command: x}, db: {image: db}}').services[0]?.task.image, 's_web')
  t.strictSame(read('services: {web: {command: x, ports: [{published: 80}], deploy: {replicas: 3}}}').services[0]?.ports, [
    { published: 80 },
  ])
})

t.test('paths are relative to the file that contains them, and the printed stack loads to the same result', async (t) => {
  const files: Record<string, string> = {
    '/My App/compose.yaml': `include: [db/db.yaml]
services:
  web: {extends: {file: base/web.yaml, service: web}, build: {target: $COMPOSE_PROJECT_NAME}, environment: {A: $$x, B: 1.10, C: "\${C:-no}"}}`,
    '/My App/base/web.yaml': 'services: {web: {build: src, volumes: [./html:/html], label_file: labels}}',
    '/My App/base/labels': 'tier=front',
    '/My App/db/db.yaml': 'services: {db: {image: db, secrets: [{source: key, mode: 0400}]}}\nsecrets: {key: {file: key}}',
    '/My App/db/key': 'value',
  }
  const options = { read: async (path: string) => Buffer.from(files[path] ?? '') }
  const stack = await loadStack('/My App/compose.yaml', options)
  t.match(stack, {
    name: 'myapp',
    builds: [{ context: '/My App/base/src', target: 'myapp' }],
    services: [{ task: { mounts: [{ source: '/My App/base/html' }], container: { labels: { tier: 'front' } } } }],
  })
  files['/My App/compose.yaml'] = (await outlineStack('/My App/compose.yaml', options)).text
  t.match(stack.warnings, [{ path: 'services.web.environment.B' }], 'only the unquoted number warns')
  t.strictSame(await loadStack('/My App/compose.yaml', options), { ...stack, warnings: [] })
})

t.test('no value of a key makes the reader throw', async () => {
  const keys = 'build ports volumes tmpfs ulimits extra_hosts devices healthcheck depends_on links networks deploy secrets'
  const key = fc.constantFrom('type', 'source', 'target', 'test', 'mode', 'published', 'soft', 'web', '__proto__')
  const value = fc.anything({ key, maxDepth: 2, values: [fc.constantFrom(null, '', ':', 'web', '/a', 'bind', 0, -1, true)] })
  await fc.assert(
    fc.property(
      fc.constantFrom(...keys.split(' ')),
      value,
      (name, input) => parseWebService(`${name}: ${JSON.stringify(input)}`).services.length === 1,
    ),
  )
})

t.test("placement rules use the file's service names, affect the start order, and must not form a cycle", async (t) => {
  const text = 'services:\n  web: {image: a, deploy: {placement: {x-skein-with: [cache]}}}\n  cache: {image: b'
  const ordered = inStartOrder(read(`${text}}`).services)
  t.match(ordered, [{ name: 's_cache' }, { name: 's_web', placement: { with: ['s_cache'] } }])
  t.match(read(`${text}, depends_on: [web]}`).findings.problems, [
    { path: 'services.web.deploy.placement.x-skein-with', why: /cycle: web → cache → web/ },
  ])
})
