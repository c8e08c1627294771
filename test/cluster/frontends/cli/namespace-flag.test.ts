/**
 * Tests how the CLI selects a namespace, by `--namespace`, `--all-namespaces` or SKEIN_NAMESPACE. `run` executes the CLI against
 * a fake cluster and returns the exit code. `deps.urls` lists the connections that it opened.
 */
import t from 'tap'
import { fakeService } from '../../../support/cli/fake-cluster.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

const env = (more: Readonly<Record<string, string>>) => ({ env: { SKEIN_CONNECT: 'skein://token@127.0.0.1:7946', ...more } })

t.test('the flag wins over the variable, before or after the command group', async (t) => {
  // Each row has the command, the environment, and the namespaces that the client selects. `*` means all.
  const cases = [
    ['service ls', {}, []],
    ['service ls', { SKEIN_NAMESPACE: 'blog' }, ['blog']],
    ['service ls --namespace shop', { SKEIN_NAMESPACE: 'blog' }, ['shop']],
    ['--namespace shop service ls', {}, ['shop']],
    ['service ls -A', { SKEIN_NAMESPACE: 'blog' }, ['*']],
  ] as const
  for (const [line, more, requested] of cases) {
    const deps = fakeDeps(env(more))
    t.equal(await run(deps, line), 0, deps.err())
    t.strictSame(deps.state.namespacesRequested, requested, line)
  }
})

t.test('a bad or empty name is refused before anything connects', async (t) => {
  for (const [args, more] of [
    [['--namespace', 'Shop'], {}],
    [['--namespace', ''], {}],
    [[], { SKEIN_NAMESPACE: '' }],
  ] as const) {
    const deps = fakeDeps(env(more))
    t.equal(await run(deps, 'service rm web', ...args), 2)
    t.match(deps.err(), /1 to 40 small letters/)
    t.strictSame(deps.urls, [])
  }
})

t.test('only --all-namespaces adds a NAMESPACE column, which distinguishes objects of the same name', async (t) => {
  const printed = async (line: string): Promise<string> => {
    const deps = fakeDeps()
    const spec = { name: 'app_web', labels: { 'com.docker.stack.namespace': 'app' }, task: { command: ['true'] } }
    deps.state.services.push(fakeService('app_web', { id: 'a', namespace: 'shop', spec }), fakeService('app_web', { spec }))
    await run(deps, line)
    return deps.out()
  }
  t.match(await printed('service ls'), /^ID +NAME/)
  t.match(await printed('service ls -A'), /^NAMESPACE +ID +NAME.*\ndefault +id-app_web .*\nshop +a /)
  t.match(await printed('stack ls --all-namespaces'), /^NAMESPACE +NAME.*\ndefault +app +1 .*\nshop +app +1 /)
})

t.test('a suggested command carries the flag', async (t) => {
  const deps = fakeDeps()
  t.equal(await run(deps, 'stack ps app --namespace shop'), 1)
  t.match(deps.err(), 'no stack "app"; skein --namespace shop stack ls lists')
})
