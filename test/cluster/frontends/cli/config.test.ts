/**
 * Tests `skein config`, and configs in services and stacks. `run` executes the CLI in this process and returns the exit code.
 * `deps.state` holds the fake cluster's objects, and records the API calls.
 */
import { existsSync } from 'node:fs'
import t from 'tap'
import { namespaceLabel } from '../../../../lib/features/stacks/compose/index.js'
import { fakeService, meta } from '../../../support/cli/fake-cluster.js'
import { type FakeDeps, fakeDeps, run } from '../../../support/cli/fake-deps.js'

const config = (name: string, text: string, labels: Readonly<Record<string, string>> = {}) => {
  const data = Buffer.from(text)
  return { ...meta(`id-${name}`), name, labels, sizeBytes: data.length, data }
}

t.test('a config is read from a file or from stdin, byte for byte', async (t) => {
  const deps = fakeDeps({ cwd: t.testdir({ 'app.conf': 'listen 80;\n' }) })
  t.equal(await run(deps, 'config create app app.conf --label of=web'), 0, deps.err())
  t.equal(deps.out(), 'created config app\n')
  t.strictSame(deps.state.calls, [{ method: 'configs.create', args: ['app', 'listen 80;\n', { of: 'web' }] }])
  const piped = fakeDeps({ readStdin: async () => Buffer.from('piped') })
  t.equal(await run(piped, 'config create app'), 0, piped.err())
  t.strictSame(piped.state.calls, [{ method: 'configs.create', args: ['app', 'piped', {}] }])
})

t.test('ls shows sizes, inspect shows the data, and rm removes configs and reports missing ones', async (t) => {
  const withTwo = (): FakeDeps => {
    const deps = fakeDeps()
    deps.state.configs = [config('one', 'x'), config('two', 'listen 80;', { of: 'web' })]
    return deps
  }
  const listed = withTwo()
  t.equal(await run(listed, 'config ls'), 0)
  t.match(listed.out(), /ID +NAME +BYTES +CREATED +LABELS\nid-one +one +1 .*\nid-two +two +10 .* ago +of=web\n/)
  const inspected = withTwo()
  t.equal(await run(inspected, 'config inspect two'), 0)
  t.match(JSON.parse(inspected.out()), { id: 'id-two', labels: { of: 'web' }, data: 'listen 80;' })
  const binary = fakeDeps()
  binary.state.configs = [{ ...config('key', ''), data: Buffer.of(255, 0) }]
  t.equal(await run(binary, 'config inspect key --format jsonl'), 0)
  t.match(JSON.parse(binary.out()), { data: { base64: '/wA=' } })
  const removed = withTwo()
  t.equal(await run(removed, 'config rm one nobody'), 1)
  t.match(removed.err(), /nobody/)
  t.same(
    removed.state.configs.map(({ name }) => name),
    ['two'],
  )
})

t.test('a file that never ends is not read for ever', { skip: !existsSync('/dev/zero') && 'no /dev/zero here' }, async (t) => {
  const deps = fakeDeps()
  t.equal(await run(deps, 'config create zeros /dev/zero'), 0, deps.err())
  t.equal(deps.state.configs[0]?.sizeBytes, 16 * 1024 * 1024, 'far above what a cluster takes')
})

t.test('service create --config gives configs to the tasks, under their own name or at a path', async (t) => {
  const deps = fakeDeps()
  const line = 'service create --name web --detach --config a --config b=/etc/b.conf -- node server.mjs'
  t.equal(await run(deps, line), 0, deps.err())
  t.match(deps.state.calls, [
    { method: 'services.create', args: [{ task: { configs: ['a', { config: 'b', target: '/etc/b.conf' }] } }] },
  ])
})

const file = `services:
  web:
    command: node web.mjs
    configs: [app, shared]
configs:
  app: {content: listen 80;}
  shared: {external: true}
`

function depsWithStackFile(
  t: { testdir(files: { readonly 'stack.yaml': string }): string },
  ...configs: FakeDeps['state']['configs']
): FakeDeps {
  const deps = fakeDeps({ cwd: t.testdir({ 'stack.yaml': file }) })
  deps.state.configs = configs
  return deps
}

const writes = (deps: FakeDeps) => deps.state.calls.filter(({ method }) => /create|replace|update|remove/.test(method))
const stackLabels = { [namespaceLabel]: 'shop' }

t.test('a deploy creates the configs of the file before its services', async (t) => {
  const deps = depsWithStackFile(t, config('shared', 'x'))
  t.equal(await run(deps, 'stack deploy -c stack.yaml shop'), 0, deps.err())
  t.match(writes(deps), [
    { method: 'configs.create', args: ['shop_app', 'listen 80;', stackLabels] },
    { method: 'services.create', args: [{ task: { configs: [{ config: 'shop_app', target: 'app' }, 'shared'] } }] },
  ])
  t.match(deps.out(), /^\+ config shop_app created\n\+ shop_web created\n/)
})

t.test('a matching config is left unchanged, and a config with different labels is relabelled', async (t) => {
  const same = depsWithStackFile(t, config('shared', 'x'), config('shop_app', 'listen 80;', stackLabels))
  t.equal(await run(same, 'stack deploy -c stack.yaml shop'), 0, same.err())
  t.match(writes(same), [{ method: 'services.create' }])
  const labelled = depsWithStackFile(t, config('shared', 'x'), config('shop_app', 'listen 80;', { ...stackLabels, old: 'x' }))
  t.equal(await run(labelled, 'stack deploy -c stack.yaml shop'), 0, labelled.err())
  t.match(writes(labelled)[0], { method: 'configs.update', args: ['id-shop_app', { labels: { old: null } }] })
  t.match(labelled.out(), /^~ config shop_app updated\n/)
})

t.test('a deploy changes nothing if a config has another owner, or is external and missing', async (t) => {
  const cases = [
    [[config('shared', 'x'), config('shop_app', 'listen 80;')], /config shop_app is there, and not of this stack/],
    [
      [config('shop_app', 'listen 80;', stackLabels)],
      /shop_web: the cluster has no config shared; create it with `skein config create/,
    ],
  ] as const
  for (const [configs, message] of cases) {
    const deps = depsWithStackFile(t, ...configs)
    t.equal(await run(deps, 'stack deploy -c stack.yaml shop'), 1)
    t.match(deps.err(), message)
    t.strictSame(writes(deps), [])
  }
})

t.test('stack rm removes configs after services, even if the stack has only configs', async (t) => {
  const deps = depsWithStackFile(t, config('shared', 'x'), config('shop_app', 'x', stackLabels))
  const spec = { name: 'shop_web', labels: stackLabels, task: { command: ['node'] } }
  deps.state.services = [fakeService('shop_web', { spec })]
  t.equal(await run(deps, 'stack rm -y shop'), 0, deps.err())
  t.equal(deps.out(), '- shop_web removed\n- config shop_app removed\n✔ shop_web: its processes have exited\n')
  t.same(
    deps.state.configs.map(({ name }) => name),
    ['shared'],
  )
  const half = depsWithStackFile(t, config('shop_app', 'x', stackLabels))
  t.equal(await run(half, 'stack rm shop --format json'), 0, half.err())
  t.same(JSON.parse(half.out()), { removed: [], configsRemoved: ['shop_app'], networksRemoved: [] })
})
