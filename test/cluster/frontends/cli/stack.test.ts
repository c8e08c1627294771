/**
 * Tests `skein stack deploy` and `skein stack rm`. `run` executes the CLI in this process against a fake cluster, and returns the
 * exit code. `deps.state.calls` records the API calls, of which `follow` is the wait for services. `deps.state.converge` scripts
 * their progress.
 */
import { stripVTControlCharacters } from 'node:util'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { namespaceLabel } from '../../../../lib/features/stacks/compose/index.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { fakeService, fakeTask, meta } from '../../../support/cli/fake-cluster.js'
import { type FakeDeps, fakeDeps, run } from '../../../support/cli/fake-deps.js'

const file = `services:
  new:
    command: node new.mjs
    tty: true
  changed:
    command: node changed.mjs
    deploy: {replicas: 2}
  same:
    command: node same.mjs
`

/** A fake cluster that runs an earlier version of the stack `shop`, and one service outside it. */
function depsIn(cwd: string): FakeDeps {
  const deps = fakeDeps({ cwd })
  const member = (name: string, command: string) =>
    fakeService(`shop_${name}`, {
      version: 5,
      spec: { name: `shop_${name}`, labels: { [namespaceLabel]: 'shop' }, task: { command: ['node', command] } },
    })
  deps.state.services = [
    member('changed', 'changed.mjs'),
    member('same', 'same.mjs'),
    member('gone', 'gone.mjs'),
    fakeService('alien'),
  ]
  return deps
}

const writes = (deps: FakeDeps): readonly string[] =>
  deps.state.calls
    .map(({ method, args }) => `${method} ${typeof args[0] === 'object' ? (args[0] as { name?: string }).name : String(args[0])}`)
    .filter((call) => /create|replace|remove/.test(call))

t.test('the CLI and the stack reader use the same stack label', async (t) => {
  t.equal(stackLabel, namespaceLabel)
})

t.test(
  'deploy creates new services, updates changed ones at the version it read, skips unchanged ones, and waits for all',
  async (t) => {
    const deps = depsIn(t.testdir({ 'stack.yaml': file }))
    t.equal(await run(deps, 'stack deploy -c stack.yaml shop'), 0, deps.err())
    t.strictSame(writes(deps), ['services.create shop_new', 'services.replace id-shop_changed'])
    t.equal(deps.state.calls.find(({ method }) => method === 'services.replace')?.args[2], 5)
    t.equal(
      deps.out(),
      `+ shop_new created
~ shop_changed updated
= shop_same unchanged
✔ shop_new converged: 1/1 in 0.0s
✔ shop_changed converged: 1/1 in 0.0s
✔ shop_same converged: 1/1 in 0.0s
✔ release 1 of shop succeeded
`,
    )
    t.match(
      deps.err(),
      /^stack\.yaml:4 {2}services\.new\.tty: not honoured by this version: the process driver runs `command` without it\n/,
    )
  },
)

t.test('--prune removes services that the file no longer names; --detach does not wait for them to exit', async (t) => {
  const deps = depsIn(t.testdir({ 'stack.yaml': file }))
  t.equal(await run(deps, 'stack deploy --prune --detach -c stack.yaml shop --format json'), 0)
  t.strictSame(writes(deps), ['services.create shop_new', 'services.replace id-shop_changed', 'services.remove id-shop_gone'])
  t.match(JSON.parse(deps.out()), {
    stack: 'shop',
    created: ['shop_new'],
    updated: ['shop_changed'],
    unchanged: ['shop_same'],
    removed: ['shop_gone'],
    notHonoured: [{ path: 'services.new.tty', line: 4, why: 'not honoured by this version' }],
    warnings: [],
    converged: true,
  })
  t.strictSame(
    deps.state.calls.map(({ method }) => method).filter((method) => method === 'follow' || method === 'services.remove'),
    ['follow', 'services.remove', 'follow'],
    'the leader waits before it removes, and the client shows that wait',
  )
  const plain = depsIn(deps.cwd)
  t.equal(await run(plain, 'stack deploy --detach -c stack.yaml shop --format json'), 0)
  t.match(JSON.parse(plain.out()), { converged: false, services: [{ name: 'shop_new', outcome: 'under-way' }] })
  t.notOk(plain.state.calls.some(({ method }) => method === 'follow'))
})

t.test('an invalid file is rejected without connecting to the cluster', async (t) => {
  const cases: readonly (readonly [text: string, message: RegExp])[] = [
    ['services: {web: {comand: x}}', /services\.web\.comand: unknown key; did you mean `command`\?/],
    [
      'services: {ok: {command: x}, web: {command: x, deploy: {replicas: no}}}',
      /services\.web\.deploy\.replicas: expected a whole number/,
    ],
    ['services: {web: {image: nginx, volumes: [data:/data]}}', /no volume data at the top level/],
    ['services: {web: {command: x}', /YAML: /],
  ]
  for (const [text, message] of cases) {
    const deps = depsIn(t.testdir({ 'stack.yaml': text }))
    t.equal(await run(deps, 'stack deploy -c stack.yaml shop'), 1, text)
    t.match(deps.err(), /✖ ERR_SKEIN_INVALID_STACK: .*stack\.yaml: \d problems?, nothing was created\n {2}stack\.yaml:1 /)
    t.match(deps.err(), message)
    t.strictSame(deps.urls, [])
  }
  const missing = depsIn(t.testdir({ 'stack.yaml': file }))
  t.equal(await run(missing, 'stack deploy -c nowhere.yaml shop'), 1)
  t.match(missing.err(), /nowhere\.yaml: cannot be read \(there is no such file\)/)
})

t.test('a name taken outside the stack stops the deploy before anything is changed', async (t) => {
  const deps = depsIn(t.testdir({ 'stack.yaml': file }))
  deps.state.services.push(fakeService('shop_new'))
  t.equal(await run(deps, 'stack deploy -c stack.yaml shop'), 1)
  t.match(deps.err(), /ERR_SKEIN_ALREADY_EXISTS: shop_new: a service outside the stack has this name/)
  t.strictSame(writes(deps), [])
})

t.test('a deploy that stops half way says what was done', async (t) => {
  const deps = depsIn(t.testdir({ 'stack.yaml': file }))
  deps.state.failures.set(
    'services.replace',
    new SkeinError('ERR_SKEIN_VERSION_CONFLICT', 'changed', { expected: 5, current: 6 }),
  )
  t.equal(await run(deps, 'stack deploy -c stack.yaml shop'), 1)
  t.match(deps.err(), /the deploy stopped half way; confirmed so far: \+ shop_new created;[\s\S]*ERR_SKEIN_VERSION_CONFLICT/)
})

t.test('all services are awaited together within the remaining time, and removed ones until they have exited', async (t) => {
  const deps = depsIn(t.testdir({ 'stack.yaml': file }))
  // The arguments of each `follow` call: the conditions to wait for (an array, spread into an object), then the options.
  const waits = () =>
    deps.state.calls
      .filter(({ method }) => method === 'follow')
      .map(({ args }) => (args as { onWarning?: unknown }[]).map(({ onWarning: _, ...arg }) => ({ ...arg, signal: undefined })))
  t.equal(await run(deps, 'stack deploy --timeout 30s -c stack.yaml shop'), 0, deps.err())
  t.strictSame(waits(), [
    [
      {
        0: { type: 'converged', service: 'id-shop_new', specVersion: 1, inRelease: 'awaited' },
        1: { type: 'converged', service: 'id-shop_changed', specVersion: 1, inRelease: 'awaited' },
        2: { type: 'converged', service: 'id-shop_same', specVersion: 1, inRelease: 'bystander' },
        signal: undefined,
      },
      { deadlineMs: 30_000, signal: undefined },
    ],
  ])
  t.equal(await run(deps, 'stack deploy --prune --timeout 30s -c stack.yaml shop'), 0, deps.err())
  t.strictSame(waits().at(-1), [
    { 0: { type: 'removed', service: 'id-shop_gone' }, signal: undefined },
    { deadlineMs: 30_000, signal: undefined },
  ])
  t.match(deps.out(), /✔ shop_gone: its processes have exited\n✔ release 1 of shop succeeded\n$/)
})

t.test('all failing services are reported, and exhausted restarts decide the exit code', async (t) => {
  const deps = depsIn(t.testdir({ 'stack.yaml': file }))
  const failures: Readonly<Record<string, SkeinError>> = {
    shop_new: new SkeinError('ERR_SKEIN_NOT_CONVERGED', 'shop_new: 0 of 1 run', { service: 'shop_new', running: 0, desired: 1 }),
    shop_same: new SkeinError('ERR_SKEIN_TASKS_EXHAUSTED', 'shop_same: gave up', { task: fakeTask('shop_same', 1) }),
  }
  deps.state.converge = async function* (name) {
    if (failures[name] !== undefined) throw failures[name]
    yield { desired: 2, running: 2, phase: 'converged', slots: [] }
  }
  t.equal(await run(deps, 'stack deploy -c stack.yaml shop'), 4)
  t.match(deps.err(), /✔ shop_changed converged: 2\/2/)
  t.match(
    deps.err(),
    /✖ ERR_SKEIN_NOT_CONVERGED: shop_new: 0 of 1 run\nthis is release 1; .*\n✖ ERR_SKEIN_TASKS_EXHAUSTED: shop_same: gave up\n$/,
  )
  const only = depsIn(deps.cwd)
  only.state.converge = async function* (name) {
    if (name === 'shop_new') throw failures.shop_new
    yield { desired: 1, running: 1, phase: 'converged', slots: [] }
  }
  t.equal(await run(only, 'stack deploy -c stack.yaml shop'), 124)
  t.match(only.err(), /✖ ERR_SKEIN_NOT_CONVERGED: shop_new: 0 of 1 run\n$/)
})

t.test('a terminal shows the progress of all services, redrawn in place', async (t) => {
  const deps = fakeDeps({
    cwd: t.testdir({ 'stack.yaml': 'services: {a: {command: x}, b: {command: x}}' }),
    tty: true,
    columns: 60,
  })
  deps.state.converge = async function* (name) {
    const why = 'no node fits'
    if (name === 'shop_b')
      yield { desired: 1, running: 0, phase: 'rolling', slots: [{ slot: 1, state: 'pending', node: undefined, why }] }
    const ending = [{ task: 't', name: `${name}.9`, node: 'n', state: 'running' as const }]
    yield { desired: 1, running: 1, phase: 'converged', slots: [], ending }
  }
  t.equal(await run(deps, 'stack deploy -c stack.yaml shop'), 0, deps.err())
  t.match(deps.err(), '\u001b[2A', 'drawn over itself')
  t.match(
    stripVTControlCharacters(deps.err()),
    /\nshop_a {2}1\/1 .* converged\n.*shop_a\.9.*\nshop_b {2}0\/1 .* rolling\n {2}shop_b\.1 {2}pending: no node fits\n/,
  )
})

t.test('an unchanged service that is not running is retried', async (t) => {
  const deps = depsIn(t.testdir({ 'stack.yaml': file }))
  deps.state.services = deps.state.services.map((each) =>
    each.name === 'shop_same' ? { ...each, running: 0, desired: 1 } : each,
  )
  t.equal(await run(deps, 'stack deploy --detach -c stack.yaml shop'), 0, deps.err())
  const replaced = deps.state.calls.filter(({ method, args }) => method === 'services.replace' && args[0] === 'id-shop_same')
  t.match(replaced, [{ args: ['id-shop_same', { task: { command: ['node', 'same.mjs'] } }, 5] }])
  t.match(deps.out(), /= shop_same unchanged/)
})

t.test('several files are merged, also in one flag; - is stdin', async (t) => {
  const cwd = t.testdir({
    'base.yml': 'services:\n  api: {command: x, environment: {MODE: base}}\n  queue: {command: y}\n',
    'prod.yml': 'services:\n  api:\n    environment: {LOG: json}\n    tty: true\n',
    'a,b.yml': 'services: {c: {command: z}}',
  })
  const created = async (line: string, stdin = ''): Promise<readonly unknown[]> => {
    const deps = fakeDeps({ cwd, readStdin: async () => Buffer.from(stdin) })
    t.equal(await run(deps, `stack deploy --detach shop ${line}`), 0, deps.err())
    if (line.includes('prod')) t.match(deps.err(), /^prod\.yml:4 {2}services\.api\.tty: not honoured/)
    const specs = deps.state.calls.filter(({ method }) => method === 'services.create').map(({ args }) => args[0] as ServiceSpec)
    return specs.map(({ name, task }) => [name, task.env])
  }
  const merged = [
    ['shop_api', { MODE: 'base', LOG: 'json' }],
    ['shop_queue', undefined],
  ]
  t.strictSame(await created('-c base.yml -c prod.yml'), merged)
  t.strictSame(await created('-c base.yml,prod.yml'), merged)
  t.strictSame(await created('-c a,b.yml'), [['shop_c', undefined]])
  t.strictSame(await created('-c -', 'services: {d: {command: x, environment: {A: 1}}}'), [['shop_d', { A: '1' }]])
})

t.test('variables come from the shell', async (t) => {
  const deps = depsIn(t.testdir({ 'stack.yaml': 'services: {web: {command: "run $WHAT"}}' }))
  Object.assign(deps.env, { WHAT: 'this' })
  t.equal(await run(deps, 'stack deploy --detach -c stack.yaml other'), 0)
  t.match(deps.state.calls.find(({ method }) => method === 'services.create')?.args, [{ task: { command: ['run', 'this'] } }])
})

t.test('rm removes every service of the stacks, and nothing when one of them is not there', async (t) => {
  const deps = depsIn(t.testdir({ 'stack.yaml': file }))
  t.equal(await run(deps, 'stack rm shop'), 0)
  t.strictSame(
    deps.state.services.map(({ name }) => name),
    ['alien'],
  )
  t.match(
    deps.out(),
    /^- shop_changed removed\n- shop_gone removed\n- shop_same removed\n✔ shop_changed: its processes have exited\n/,
  )
  const detached = depsIn(t.testdir({ 'stack.yaml': file }))
  t.equal(await run(detached, 'stack rm --detach shop'), 0)
  t.equal(detached.out(), '- shop_changed removed\n- shop_gone removed\n- shop_same removed\n')
  const typo = depsIn(t.testdir({ 'stack.yaml': file }))
  t.equal(await run(typo, 'stack rm shop shpo'), 1)
  t.match(typo.err(), /ERR_SKEIN_NOT_FOUND: no stack "shpo"/)
  t.strictSame(writes(typo), [])
})

t.test(
  'networks of the file are made before its services and go with them; one that others have come to use stays',
  async (t) => {
    const text = `services:
  web:
    command: node web.mjs
    networks: [front, back]
networks:
  front: {}
  back: {name: shared}
`
    const deps = fakeDeps({ cwd: t.testdir({ 'stack.yaml': text }) })
    t.equal(await run(deps, 'stack deploy --detach -c stack.yaml shop'), 0, deps.err())
    t.strictSame(writes(deps), ['networks.create shop_front', 'networks.create shared', 'services.create shop_web'])
    t.equal(
      deps.out(),
      '+ network shop_front created\n+ network shared created\n+ shop_web created\n○ release 1 of shop continues; see skein stack follow shop\n',
    )

    const again = fakeDeps({ cwd: deps.cwd })
    again.state.networks = [...deps.state.networks]
    again.state.services = [...deps.state.services]
    t.equal(await run(again, 'stack rm shop --format json'), 0, again.err())
    t.match(JSON.parse(again.out()), { removed: ['shop_web'], configsRemoved: [], networksRemoved: ['shop_front', 'shared'] })
    t.strictSame(
      again.state.networks.map(({ name }) => name),
      ['default'],
    )

    const used = fakeDeps({ cwd: deps.cwd })
    used.state.networks = [...deps.state.networks]
    used.state.failures.set(
      'networks.remove',
      new SkeinError('ERR_SKEIN_PRECONDITION', 'used by other', { what: 'network is used' }),
    )
    t.equal(await run(used, 'stack rm shop'), 0, 'an interrupted deploy may leave only networks')
    t.match(used.err(), /network shared stays: used by other/)
    t.notMatch(used.out(), /shared removed/)
  },
)

t.test('a deploy that names a secret the cluster does not have changes nothing', async (t) => {
  const text = `services:
  web:
    command: node web.mjs
    secrets: [password]
secrets:
  password: {external: true}
`
  const cwd = t.testdir({ 'stack.yaml': text })
  const deps = depsIn(cwd)
  t.equal(await run(deps, 'stack deploy -c stack.yaml shop'), 1)
  t.match(deps.err(), /ERR_SKEIN_NOT_FOUND.*shop_web: the cluster has no secret password;.*nothing was changed/)
  t.strictSame(writes(deps), [])
  const ready = depsIn(cwd)
  ready.state.secrets = [{ ...meta('id-password'), name: 'password', labels: {} }]
  t.equal(await run(ready, 'stack deploy -c stack.yaml shop'), 0, ready.err())
  t.match(ready.state.calls.find(({ method }) => method === 'services.create')?.args, [{ task: { secrets: ['password'] } }])
})
