/** Tests how the flags of `skein service update` change a spec, and the diff lines that the CLI prints for them. */
import { Command } from 'commander'
import t from 'tap'
import { changeSpec, missingNames } from '../../../../../lib/frontends/cli/service-spec/change.js'
import { settingDifferences } from '../../../../../lib/frontends/cli/service-spec/differences.js'
import { addChangeOptions, addSpecOptions, changesFrom } from '../../../../../lib/frontends/cli/service-spec/options.js'
import { resolveServiceSpec } from '../../../../../lib/model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../../../lib/model/spec/service.js'

const context = { cwd: '/here', env: { SHELL_VAR: 'shell' }, fileEnv: {} }

/** The changes that these update flags produce. */
function changesOf(flags: readonly string[]): ReturnType<typeof changesFrom> {
  const command = addChangeOptions(new Command().exitOverride(), context)
  command.parse(flags, { from: 'user' })
  return changesFrom('update', command.opts(), context)
}

const web: ServiceSpec = {
  name: 'web',
  labels: { tier: 'front' },
  task: {
    command: ['node', 'server.js'],
    env: { A: '1', TOKEN: 'hidden' },
    secrets: ['key', { secret: 'cert-1', target: 'cert' }],
    configs: [{ config: 'app-1', target: '/etc/app.conf' }],
    networks: ['back'],
    resources: { limit: { memoryBytes: 67_108_864 } },
    options: { image: 'web:1' },
  },
  mode: { replicas: 3 },
  placement: { constraints: ['node.role == worker'], spread: ['node.labels.zone'], maxPerNode: 2 },
  restart: { delayMs: 500, attemptsMax: 3 },
}

/** Each case has the flags, a function from `web` to the expected spec, and the expected diff lines. */
const cases: readonly (readonly [
  flags: readonly string[],
  after: (spec: ServiceSpec) => unknown,
  expected: readonly string[],
])[] = [
  [[], (spec) => spec, []],
  [['--replicas', '5'], (spec) => ({ ...spec, mode: { replicas: 5 } }), ['~ replicas 3 → 5']],
  [['--replicas', '3'], (spec) => spec, []],
  [['--env-add', 'B=2'], withTask({ env: { A: '1', TOKEN: 'hidden', B: '2' } }), ['+ env B']],
  [['--env-add', 'TOKEN=other'], withTask({ env: { A: '1', TOKEN: 'other' } }), ['~ env TOKEN']],
  [['--env-add', 'SHELL_VAR'], withTask({ env: { A: '1', TOKEN: 'hidden', SHELL_VAR: 'shell' } }), ['+ env SHELL_VAR']],
  [['--env-add', 'NOT_SET'], (spec) => spec, []],
  [['--env-add', 'EMPTY='], withTask({ env: { A: '1', TOKEN: 'hidden', EMPTY: '' } }), ['+ env EMPTY']],
  [['--env-rm', 'A', '--env-rm', 'TOKEN'], withTask({ env: undefined }), ['- env A', '- env TOKEN']],
  [['--env-add', 'A=2', '--env-rm', 'A'], withTask({ env: { TOKEN: 'hidden', A: '2' } }), ['~ env A']],
  [
    ['--label-add', 'tier=back', '--label-add', 'a=b=c'],
    (spec) => ({ ...spec, labels: { tier: 'back', a: 'b=c' } }),
    ['~ label tier=front → tier=back', '+ label a=b=c'],
  ],
  [['--label-rm', 'tier'], ({ labels: _labels, ...spec }) => spec, ['- label tier=front']],
  [
    ['--constraint-add', 'node.labels.zone==eu'],
    withPlacement({ constraints: ['node.role == worker', 'node.labels.zone==eu'] }),
    ['+ constraint node.labels.zone==eu'],
  ],
  [['--constraint-add', 'node.role==worker'], (spec) => spec, []],
  [['--constraint-rm', 'node.role==worker'], withPlacement({ constraints: undefined }), ['- constraint node.role==worker']],
  [
    ['--constraint-rm', ' node.role==  worker', '--constraint-add', 'node.role==manager'],
    withPlacement({ constraints: ['node.role==manager'] }),
    ['- constraint node.role==worker', '+ constraint node.role==manager'],
  ],
  [
    ['--placement-pref-add', 'spread=node.labels.rack', '--placement-pref-rm', 'spread=node.labels.zone'],
    withPlacement({ spread: ['node.labels.rack'] }),
    ['- placement-pref spread=node.labels.zone', '+ placement-pref spread=node.labels.rack'],
  ],
  [['--replicas-max-per-node', '0'], withPlacement({ maxPerNode: 0 }), ['~ replicas-max-per-node 2 → 0']],
  [
    ['--secret-rm', 'cert-1', '--secret-add', 'source=cert-2,target=cert'],
    withTask({ secrets: ['key', { secret: 'cert-2', target: 'cert' }] }),
    ['- secret cert-1=cert', '+ secret cert-2=cert'],
  ],
  [['--secret-add', 'key'], (spec) => spec, []],
  [
    ['--config-rm', 'app-1', '--config-add', 'app-2=/etc/app.conf'],
    withTask({ configs: [{ config: 'app-2', target: '/etc/app.conf' }] }),
    ['- config app-1=/etc/app.conf', '+ config app-2=/etc/app.conf'],
  ],
  [['--network-add', 'front'], withTask({ networks: ['back', 'front'] }), ['+ network front']],
  [['--network-rm', 'back'], withTask({ networks: undefined }), ['- network back', '+ network default']],
  [['--limit-memory', '0'], withTask({ resources: undefined }), ['~ limit-memory 64M → none']],
  [
    ['--reserve-cpu', '0.5', '--limit-memory', '96M'],
    withTask({ resources: { limit: { memoryBytes: 100_663_296 }, reserve: { cpus: 0.5 } } }),
    ['~ reserve-cpu none → 0.5', '~ limit-memory 64M → 96M'],
  ],
  [['--workdir', 'app'], withTask({ workingDir: '/here/app' }), ["~ workdir the peer's → /here/app"]],
  [
    ['--restart-delay', '1m30s'],
    (spec) => ({ ...spec, restart: { delayMs: 90_000, attemptsMax: 3 } }),
    ['~ restart-delay 500ms → 1m30s'],
  ],
  [['--restart-condition', 'any'], (spec) => ({ ...spec, restart: { ...spec.restart, when: 'any' } }), []],
  [
    ['--args', `node 'my server.js' --port 80`],
    withTask({ command: ['node', 'my server.js', '--port', '80'] }),
    ["~ command node server.js → node 'my server.js' --port 80"],
  ],
]

function withTask(more: object): (spec: ServiceSpec) => unknown {
  return (spec) => withoutUndefined({ ...spec, task: withoutUndefined({ ...spec.task, ...more }) })
}

function withPlacement(more: object): (spec: ServiceSpec) => unknown {
  return (spec) => ({ ...spec, placement: withoutUndefined({ ...spec.placement, ...more }) })
}

function withoutUndefined(object: object): object {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined))
}

t.test('an update changes only what its flags name, and lists the differences', (t) => {
  for (const [flags, after, expected] of cases) {
    const name = flags.join(' ') || 'no flags'
    const changed = changeSpec(web, changesOf(flags))
    t.strictSame(changed, after(web), name)
    t.strictSame(
      settingDifferences(web, changed).map(({ text }) => text),
      expected,
      `said of ${name}`,
    )
    t.doesNotThrow(() => resolveServiceSpec(changed), `${name} makes a valid spec`)
  }
  t.end()
})

t.test('a service on the default network stays there when another is added', (t) => {
  const changed = changeSpec({ name: 'a', task: { command: ['x'] } }, changesOf(['--network-add', 'back']))
  t.strictSame(changed.task.networks, ['default', 'back'])
  t.end()
})

t.test('removing an item that does not exist is reported', (t) => {
  const changes = changesOf([
    '--env-rm',
    'A',
    '--env-rm',
    'B',
    '--constraint-rm',
    'node.role == manager',
    '--secret-rm',
    'cert-1',
  ])
  t.strictSame(missingNames(web, changes), ['env B', 'constraint node.role==manager'])
  t.end()
})

t.test('every key of a spec appears in the differences when it is dropped', (t) => {
  const bare: ServiceSpec = { name: 'web', task: { command: ['node', 'server.js'] } }
  const full: ServiceSpec = {
    ...web,
    task: {
      ...web.task,
      driver: 'inline',
      workingDir: '/app',
      stopSignal: 'SIGINT',
      stopGraceMs: 1,
      selfFenceAfterMs: 5_000,
      resources: { reserve: { cpus: 1, memoryBytes: 1 }, limit: { cpus: 1, memoryBytes: 4_194_304 } },
    },
    restart: { when: 'none', delayMs: 1, attemptsMax: 1, windowMs: 1 },
  }
  const leaves = (value: object, path: string): readonly string[] =>
    Object.entries(value).flatMap(([key, item]: [string, unknown]) =>
      typeof item === 'object' && item !== null && !Array.isArray(item) && !/env|labels|options/.test(key)
        ? leaves(item, `${path}${key}.`)
        : [`${path}${key}`],
    )
  // The paths of the settings that `full` has and `bare` lacks. Each must appear in the diff under its own flag.
  const set = leaves(full, '').filter((path) => path !== 'name' && path !== 'task.command')
  const named = new Set(settingDifferences(full, bare).map(({ flag }) => flag))
  t.equal(named.size, set.length, `${[...named].join(', ')} for ${set.join(', ')}`)
  t.equal(leaves(resolveServiceSpec(full).resolved, '').length, leaves(full, '').length, 'this test sets every key of the model')
  t.end()
})

t.test('update has every flag of create, and adds only --args and the -add and -rm flags', (t) => {
  const flagsOf = (command: Command): ReadonlySet<string> => new Set(command.options.map(({ long }) => long ?? ''))
  const create = flagsOf(addSpecOptions(new Command(), context))
  const update = flagsOf(addChangeOptions(new Command(), context))
  t.strictSame(
    [...create].filter((flag) => !update.has(flag)),
    [],
    'update --name, which replaces the whole spec, accepts every flag of create',
  )
  const own = [...update].filter((flag) => !create.has(flag) && !/-(?:add|rm)$/.test(flag))
  t.strictSame(own, ['--args'])
  t.end()
})
