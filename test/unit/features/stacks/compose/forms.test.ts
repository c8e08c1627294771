// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files are what is tested here
import t from 'tap'
import { parseStack } from '../../../../../lib/features/stacks/compose/index.js'

/**
 * Parses the text of a Compose file into service specs. A service without `image` or `build` runs as a plain process.
 * `findings.problems` are errors, and `findings.notHonoured` lists keys that are accepted but have no effect.
 */
const read = (text: string, env: Readonly<Record<string, string>> = {}) =>
  parseStack(text, { stack: 'shop', dir: '/srv/shop', env })
const taskOf = (service: string, rest = '', env: Readonly<Record<string, string>> = {}) => {
  const { services, findings } = read(`services: {a: ${service}}\n${rest}`, env)
  return findings.problems.length > 0 ? findings.problems.map(({ why }) => why) : services[0]?.task
}

t.test('short, long and legacy forms of a Compose key mean the same', (t) => {
  // Each row has a title, the service's YAML, further top-level YAML, and the expected fields of its task.
  const cases: readonly (readonly [name: string, service: string, rest: string, task: object])[] = [
    ['command as a text', '{command: "a \'b c\' $$d"}', '', { command: ['a', 'b c', '$d'] }],
    [
      'entrypoint before the command',
      '{entrypoint: /run.sh -v, command: [a, b c]}',
      '',
      { command: ['/run.sh', '-v', 'a', 'b c'] },
    ],
    ['entrypoint alone', '{entrypoint: [node, x.js]}', '', { command: ['node', 'x.js'] }],
    ['entrypoint with the image’s command left out', '{entrypoint: [node], command: []}', '', { command: ['node'] }],
    ['an empty entrypoint', '{entrypoint: [], command: x}', '', { command: ['x'] }],
    ['variables as a list', '{command: x, environment: [A=1, "B=x y=z", C]}', '', { env: { A: '1', B: 'x y=z', C: 'shell' } }],
    [
      'variables as a map',
      '{command: x, environment: {A: 1, B: yes, C: , D: "", N: }}',
      '',
      { env: { A: '1', B: 'yes', C: 'shell', D: '' } },
    ],
    [
      'keys with nothing after them',
      '{command: x, environment: , networks: , secrets: , deploy: {labels: }}',
      '',
      { command: ['x'] },
    ],
    [
      'a network by its older form',
      '{command: x, networks: [n]}',
      'networks: {n: {external: {name: host}}}',
      { networks: ['host'] },
    ],
    [
      'a network by its newer form',
      '{command: x, networks: {n: }}',
      'networks: {n: {external: true, name: host}}',
      { networks: ['host'] },
    ],
    [
      'a secret by its older form',
      '{command: x, secrets: [s]}',
      'secrets: {s: {external: {name: t}}}',
      { secrets: [{ secret: 't', target: 's' }] },
    ],
    [
      'a config by its older form',
      '{command: x, configs: [c]}',
      'configs: {c: {external: {name: d}}}',
      { configs: [{ config: 'd', target: 'c' }] },
    ],
    [
      'external as a variable',
      '{command: x, networks: [n]}',
      'networks: {n: {external: "${YES}", name: m}}',
      { networks: ['m'] },
    ],
    [
      'anchors and merge keys',
      '{command: x, environment: {<<: [*one, *two], B: 3}}',
      'x-1: 1',
      { env: { A: '1', B: '3', C: '2' } },
    ],
  ]
  for (const [name, service, rest, task] of cases) {
    const anchors = 'x-one: &one {A: 1, B: 1}\nx-two: &two {A: 2, C: 2}\n'
    const { services, findings } = read(`${anchors}services: {a: ${service}}\n${rest}`, { C: 'shell', YES: 'true' })
    t.strictSame(findings.problems, [], name)
    t.match(services[0]?.task, task, name)
  }
  t.end()
})

t.test('an empty section is treated as absent', (t) => {
  const { services, findings } = read('services: {a: {command: x, ports: }}\nnetworks:\nvolumes:\nsecrets:\nconfigs:')
  t.strictSame(findings, { problems: [], notHonoured: [], warnings: [], blanks: [] })
  t.equal(services.length, 1)
  t.end()
})

t.test('CPU and memory limits accept several notations', (t) => {
  const limits = (text: string) =>
    read(`services: {a: {command: x, deploy: {resources: {limits: ${text}}}}}`).services[0]?.task.resources?.limit
  t.strictSame(limits('{cpus: .5, memory: 64 MB}'), { cpus: 0.5, memoryBytes: 67_108_864 })
  t.strictSame(limits("{cpus: '1.', memory: 67108864}"), { cpus: 1, memoryBytes: 67_108_864 })
  t.end()
})

t.test('a dollar sign that begins no variable stays', (t) => {
  t.match(taskOf('{command: [a, "$5", "${X:-$}", "$$HOME"]}'), { command: ['a', '$5', '$', '$HOME'] })
  t.end()
})

t.test('services with profiles are left out, unless COMPOSE_PROFILES names one', (t) => {
  const text = `services:
  web: {command: x, profiles: []}
  seed: {command: x, profiles: [manual, setup], image: as-it-does-not-run}
  debug: {command: x, profiles: [debug]}`
  const names = (active?: string) => {
    const { services, findings } = read(text.replace(', image: as-it-does-not-run', active === undefined ? '$&' : ''), {
      ...(active !== undefined && { COMPOSE_PROFILES: active }),
    })
    t.strictSame(findings.problems, [])
    return services.map(({ name }) => name)
  }
  t.strictSame(names(), ['shop_web'])
  t.strictSame(names('setup'), ['shop_web', 'shop_seed'])
  t.strictSame(names('x, debug,manual'), ['shop_web', 'shop_seed', 'shop_debug'])
  t.strictSame(names('*'), ['shop_web', 'shop_seed', 'shop_debug'])
  t.end()
})

t.test('a service inherits from the one that it extends, and can override it', (t) => {
  const text = `services:
  base: {command: x, environment: {A: 1, B: 1}, stop_signal: INT}
  middle: {extends: {service: base}, environment: [B=2]}
  web: {extends: middle, command: y}`
  t.match(read(text).services[2], {
    name: 'shop_web',
    task: { command: ['y'], env: { A: '1', B: '2' }, stopSignal: 'SIGINT' },
  })
  const problems = read(`services:
  a: {extends: {service: b}, command: x}
  b: {extends: a}
  c: {extends: bb, command: x}
  d: {extends: {file: other.yml}, command: x}
  e: {extends: {service: a, file: other.yml}, command: x}`).findings.problems
  t.match(problems, [
    { path: 'services.a.extends', line: 2, why: /in a circle/ },
    { path: 'services.b.extends', line: 3, why: /in a circle/ },
    { path: 'services.c.extends', line: 4, why: /no service bb in this file/ },
    { path: 'services.d.extends', line: 5, why: /the name of a service/ },
    { path: '', why: /refers to \/srv\/shop\/other\.yml; read it with loadStack/ },
  ])
  t.end()
})

t.test('supported templates stay in the environment for nodes to expand, and unknown ones are rejected', (t) => {
  const { services, findings } = read(
    'services: {a: {command: x, environment: {WHO: "{{.Service.Name}}-{{ .Task.Slot }}", T: "{{ user }}"}}}',
  )
  t.strictSame(findings.problems, [])
  t.match(services, [{ task: { env: { WHO: '{{.Service.Name}}-{{ .Task.Slot }}', T: '{{ user }}' } } }])
  const rejected = read('services:\n  a:\n    command: x\n    environment:\n      A: b\n      B: "{{.Node.Colour}}"').findings
    .problems
  t.match(rejected, [
    { path: 'services.a.environment.B', line: 6, why: /\{\{\.Node\.Colour\}\} is not filled in.*\{\{\.Task\.Slot\}\}/ },
  ])
  t.match(read('services: {a: {command: "run {{.Task.Slot}}"}}').findings.warnings, [
    { path: 'services.a.command', why: /in `environment`, `hostname` and `volumes`/ },
  ])
  t.end()
})
