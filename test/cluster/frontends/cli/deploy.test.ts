/**
 * Tests `skein deploy`, `stack deploy` and `stack config`. `run` executes the CLI in this process against the fake cluster in
 * `deps.state`, and returns the exit code.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { loadStack } from '../../../../lib/features/stacks/compose/index.js'
import { fakeCluster, fakeNode, fakeTask } from '../../../support/cli/fake-cluster.js'
import { type FakeDeps, fakeDeps, run } from '../../../support/cli/fake-deps.js'

const files = {
  'compose.yaml': 'name: shop\nservices: {web: {command: x}, debug: {command: y, profiles: [debug]}}',
  'compose.override.yml': 'services: {web: {environment: {TOKEN: hidden}}}',
}
const names = (items: readonly { readonly name: string }[]): string[] => items.map(({ name }) => name)
const answering = (cwd: string, answer: string): FakeDeps =>
  fakeDeps({ cwd, isTyped: true, readStdin: async () => Buffer.from(answer) })

t.test('skein deploy finds the files, shows the changes, and writes only after a yes', async (t) => {
  const cwd = t.testdir(files)
  // Each row has the terminal, the flags, the exit code and the created services. Without a terminal to ask, the command needs
  // `--yes`.
  for (const [deps, flags, code, created] of [
    [fakeDeps({ cwd }), '', 2, []],
    [answering(cwd, '\n'), '', 1, []],
    [answering(cwd, 'y\n'), '', 0, ['shop_web']],
    [fakeDeps({ cwd }), '--yes --profile debug', 0, ['shop_web', 'shop_debug']],
  ] as const) {
    t.strictSame([await run(deps, `deploy ${flags}`), names(deps.state.services)], [code, created])
    t.match(deps.err(), 'stack shop will change:\n  + shop_web: x\n')
  }
  const deps = fakeDeps({ cwd })
  await run(deps, 'deploy -y -c compose.yaml')
  await run(deps, 'deploy -y')
  t.match(deps.err(), '~ shop_web\n      + env TOKEN\n')
  t.equal(await run(deps, 'deploy'), 0, 'without changes there is nothing to ask')
  t.equal(await run(fakeDeps(), 'deploy'), 2, 'there is no file')
})

t.test('stack config needs no cluster, and prints no data of a secret', async (t) => {
  const deps = fakeDeps({
    cwd: t.testdir({ 'stack.yml': 'services: {web: {image: $IMAGE}}\nsecrets: {key: {environment: KEY}}' }),
    env: { IMAGE: 'app', KEY: 'hidden' },
  })
  await run(deps, 'stack config shop')
  t.equal(deps.out(), 'services:\n  web:\n    image: app\nsecrets:\n  key:\n    environment: KEY\n')
  await run(deps, 'stack config shop --format json')
  t.match(deps.out(), '"name":"shop_web"')
  t.notMatch(deps.out(), 'hidden')
})

for (const kind of ['secret', 'config'] as const) {
  t.test(`a ${kind} keeps its name until its data change, and then skips names that are taken`, async (t) => {
    const cwd = t.testdir({
      'stack.yml': `services: {web: {command: x, ${kind}s: [app]}}\n${kind}s: {app: {file: data}, app-3: {content: other}}`,
    })
    const deps = fakeDeps({ cwd })
    for (const [data, name] of [
      ['a', 's_app'],
      ['a', 's_app'],
      ['b', 's_app-2'],
      ['b', 's_app-2'],
      ['a', 's_app-4'],
    ] as const) {
      writeFileSync(join(cwd, 'data'), data)
      t.equal(await run(deps, 'deploy s --yes'), 0)
      t.strictSame(deps.state.services[0]?.spec.task[`${kind}s`], [{ [kind]: name, target: 'app' }])
    }
    t.strictSame(names(deps.state[`${kind}s`]), ['s_app-3', 's_app-4'], 'the fake cluster keeps no earlier version')
  })
}

t.test("a field that the cluster's feature level lacks stops the deploy before anything is changed", async (t) => {
  const deps = fakeDeps()
  deps.state.nodes = [fakeNode('m1')]
  const { stacks } = fakeCluster(deps.state, deps.clock)
  const loaded = await loadStack('file', { stack: 's', cwd: t.testdir({ file: 'services: {web: {command: x}}' }) })
  // A field that the table of spec fields does not list counts as new in this release.
  const services = loaded.services.map((spec) => ({ ...spec, future: true }))
  await t.rejects(stacks.deploy({ loaded: { ...loaded, services } }), {
    message: /^s_web needs feature level \d+, and the cluster is at level 10 .* because of future; nothing was changed$/,
    detail: { reason: 'upgrade-required' },
  })
  t.strictSame(deps.state.services, [])
})

t.test('a deploy warns of the service names that a node cannot resolve', async (t) => {
  const file =
    'services: {web: {image: a, volumes: [./a:/a]}, db: {image: b}, alone: {image: c, networks: [other]}}\nnetworks: {other: }'
  const deps = fakeDeps({ cwd: t.testdir({ file }) })
  deps.state.nodes = [fakeNode('m1'), fakeNode('m2')]
  deps.state.tasks = [fakeTask('s_web', 1), fakeTask('s_web', 2, { nodeName: 'm2' }), fakeTask('s_db', 1), fakeTask('s_alone', 1)]
  t.equal(await run(deps, 'stack deploy -c file s'), 0, deps.err())
  t.strictSame(deps.err().match(/\S.* will not find .*/g), null)
  const { description } = fakeNode('m2')
  const driverStatus = { docker: { namesObstacle: 'ip is missing' } }
  deps.state.nodes = [fakeNode('m1'), fakeNode('m2', { description: description && { ...description, driverStatus } })]
  t.equal(await run(deps, 'stack deploy -c file s'), 0, deps.err())
  t.match(deps.err(), 'only on that node: ip is missing\n  s_web on m2 will not find s_db\n')
})

t.test('--yes accepts a stack that changes meanwhile, and a typed yes does not', async (t) => {
  const cwd = t.testdir(files)
  const accepted: unknown[] = []
  for (const line of ['deploy --yes', 'deploy']) {
    const deps = answering(cwd, 'y\n')
    const connect: FakeDeps['connect'] = async (...args) => {
      const client = await deps.connect(...args)
      const deploy: typeof client.stacks.deploy = (source, o) => {
        accepted.push(o?.acceptsAny)
        return client.stacks.deploy(source, o)
      }
      return { ...client, stacks: { ...client.stacks, deploy } }
    }
    t.equal(await run({ ...deps, connect }, line), 0)
  }
  t.strictSame(accepted, [true, undefined])
})
