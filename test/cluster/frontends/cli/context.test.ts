/**
 * Tests `skein context`. A context stores a cluster's credential and addresses under a name. The tests share one contexts file,
 * so their order matters.
 */
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { serverOptions } from '../../../../lib/frontends/cli/commands/server.js'
import { readContexts } from '../../../../lib/frontends/cli/contexts.js'
import { CliSession } from '../../../../lib/frontends/cli/session.js'
import { formatAccessString, makeAccessSecret } from '../../../../lib/protocol/security/index.js'
import { fakeClock, fakeDeps, run } from '../../../support/cli/fake-deps.js'

const keyAt = async (address: string) =>
  formatAccessString({ anchor: 'ab'.repeat(32), ...(await makeAccessSecret()), addresses: [address] })
const [prod, test] = [await keyAt('10.0.0.1:7470'), await keyAt('10.0.0.2:7470')]
const HOME = t.testdir()
const file = join(HOME, '.config/skein/contexts.json')

/** Runs a command line against a fake cluster, and asserts that no access key is printed. `urls` lists what it connected to. */
async function runCommand(line: string, env: Readonly<Record<string, string>> = {}) {
  const deps = fakeDeps({ env: { HOME, ...env }, readStdin: async () => Buffer.from(`${test}\n`) })
  const code = await run(deps, line)
  const text = deps.out() + deps.err()
  t.notMatch(text, /SKN-A1-\w/, line.slice(0, 20))
  return { code, text, urls: deps.urls, namespaces: deps.state.namespacesRequested }
}

t.test('contexts are stored in a file that only its owner can read', async (t) => {
  t.match(await runCommand(`context add prod ${prod} --namespace shop`), { code: 0 })
  t.match(await runCommand('context add test'), { code: 0 })
  t.equal(statSync(file).mode & 0o777, 0o600)
  t.match(await runCommand('service ls'), { code: 2, text: /no cluster to talk to/ })
  t.match(await runCommand('context use prod'), { code: 0 })
  t.match(await runCommand('context ls'), { text: /prod \* +access key +shop +10.0.0.1:7470\ntest +access key +10.0.0.2:7470/ })
  t.match(await runCommand('context ls --format json'), { text: /"name":"prod","current":true/ })
})

t.test('flags win over variables, and variables over the context in use', async (t) => {
  // Each row has the flags, the environment, and the expected connection string and namespaces. The context in use is `prod`.
  const cases = [
    ['', {}, prod, ['shop']],
    ['--namespace blog', {}, prod, ['blog']],
    ['', { SKEIN_NAMESPACE: 'blog' }, prod, ['blog']],
    ['', { SKEIN_CONTEXT: 'test' }, test, []],
    ['--context test', { SKEIN_CONTEXT: 'prod', SKEIN_CONNECT: 'variable' }, test, []],
    ['', { SKEIN_CONTEXT: 'prod', SKEIN_CONNECT: 'variable' }, 'variable', []],
    ['--connect flag --context prod', {}, 'flag', []],
  ] as const
  for (const [flags, env, url, namespaces] of cases) {
    const got = await runCommand(`service ls ${flags}`, env)
    t.strictSame([got.urls, got.namespaces], [[url], namespaces], flags + JSON.stringify(env))
  }
  for (const got of [await runCommand('service ls --dir x'), await runCommand('service ls', { SKEIN_DIR: 'x' })])
    t.match(got, { text: /no peer runs in \S+\/x\)/ })
})

t.test('bad input changes nothing, and no error shows a key', async (t) => {
  const before = readFileSync(file, 'utf8')
  t.match(await runCommand(`context add prod ${test}`), { code: 1, text: /--force/ })
  t.match(await runCommand(`context add ${prod} prod`), { code: 2, text: /expected a name/ })
  t.match(await runCommand(`context add typo ${prod.replace(/-(\w)(\w{53})@/, (_, a, b) => `-${a === '1' ? 2 : 1}${b}@`)}`), {
    code: 2,
    text: /mistyped/,
  })
  t.match(await runCommand('context use none'), { code: 2, text: /none named none/ })
  t.match(await runCommand('context rm test none'), { code: 2 })
  for (const variable of ['SKEIN_CONTEXT', 'SKEIN_CONNECT'])
    t.match(await runCommand('service ls', { [variable]: '' }), { code: 2, urls: { length: 0 } })
  t.equal(readFileSync(file, 'utf8'), before)
  t.match(await runCommand('context rm prod'), { code: 0 })
  t.match(await runCommand('service ls'), { code: 2, text: /no cluster to talk to/ })
  writeFileSync(file, before.replace('"skein:', 'skein:'))
  t.match(await runCommand('service ls'), { code: 1, text: /contexts.json: it is not a list of contexts/ })
})

t.test('concurrent commands lose no context, and an abandoned lock is taken over', async (t) => {
  const env = { XDG_CONFIG_HOME: t.testdir() }
  // Each wait for the file's lock ends at once, and advances the fake clock by `stepMs`.
  const add = (name: string, stepMs: number) => {
    const clock = fakeClock()
    const after = (_delayMs: number, action: () => void) => {
      clock.advance(stepMs)
      const next = setImmediate(action)
      return () => clearImmediate(next)
    }
    return run(fakeDeps({ env, clock: { ...clock, after } }), `context add ${name} ${prod}`)
  }
  t.strictSame(await Promise.all(['a', 'b', 'c'].map((name) => add(name, 0))), [0, 0, 0])
  writeFileSync(join(env.XDG_CONFIG_HOME, 'skein/contexts.json.lock'), '')
  await add('d', 5_000)
  t.equal((await runCommand('context ls -q', env)).text, 'a\nb\nc\nd\n')
})

t.test('the context of a test restore is stored, and the current one stays', async (t) => {
  const deps = fakeDeps({ env: { HOME: t.testdir() } })
  for (const line of [`context add prod ${prod}`, 'context use prod']) await run(deps, line)
  await using session = new CliSession(deps, { format: 'table' })
  const { onContext } = serverOptions(session, { newContext: 'restored' }, { isAdding: true, keepsCurrent: true })
  for (const connect of [test, '']) {
    await onContext?.({ connect, targets: ['root@spare'] })
    const { current, contexts } = readContexts(deps)
    t.strictSame([current, contexts.length], ['prod', connect === '' ? 1 : 2])
  }
  t.match(deps.out() + deps.err(), 'use it with --context restored')
})
