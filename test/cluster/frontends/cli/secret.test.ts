/**
 * Tests `skein secret` and the `--secret` flag. `run` executes the CLI in this process and returns the exit code. `state` holds
 * the fake cluster's objects, and records the API calls.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { meta } from '../../../support/cli/fake-cluster.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

t.test('a secret is read from a file or from stdin, byte for byte, and its value is never printed', async (t) => {
  const cwd = t.testdir({ 'password.txt': 'hunter2\n' })
  const fromFile = fakeDeps({ cwd })
  t.equal(await run(fromFile, 'secret create db-password password.txt --label of=db'), 0, fromFile.err())
  t.equal(fromFile.out(), 'created secret db-password\n')
  t.strictSame(fromFile.state.calls, [{ method: 'secrets.create', args: ['db-password', 'hunter2\n', { of: 'db' }] }])
  for (const line of ['secret create db-password', 'secret create db-password -', 'secret create db-password --format json']) {
    const deps = fakeDeps({ readStdin: async () => Buffer.from('hunter2') })
    t.equal(await run(deps, line), 0, deps.err())
    t.strictSame(deps.state.calls, [{ method: 'secrets.create', args: ['db-password', 'hunter2', {}] }])
    t.notMatch(deps.out() + deps.err(), /hunter2/)
  }
})

t.test('an unreadable file is reported before any call to the cluster', async (t) => {
  const deps = fakeDeps({ cwd: t.testdir({}) })
  t.equal(await run(deps, 'secret create db-password nowhere.txt'), 2)
  t.match(deps.err(), /: file: nowhere\.txt cannot be read \(there is no such file\); .* with - from stdin\n$/)
  t.strictSame(deps.state.calls, [])
})

t.test('ls, inspect and rm', async (t) => {
  const withTwo = () => {
    const deps = fakeDeps()
    const secret = (name: string, labels: Readonly<Record<string, string>>) => ({ ...meta(`id-${name}`), name, labels })
    deps.state.secrets = [secret('one', {}), secret('two', { of: 'db' })]
    return deps
  }
  const listed = withTwo()
  t.equal(await run(listed, 'secret ls'), 0)
  t.match(listed.out(), /ID +NAME +CREATED +LABELS\nid-one +one .*\nid-two +two .* ago +of=db\n/)
  const quiet = withTwo()
  t.equal(await run(quiet, 'secret ls -q'), 0)
  t.equal(quiet.out(), 'id-one\nid-two\n')
  const inspected = withTwo()
  t.equal(await run(inspected, 'secret inspect two'), 0)
  t.match(JSON.parse(inspected.out()), { id: 'id-two', labels: { of: 'db' } })
  const removed = withTwo()
  t.equal(await run(removed, 'secret rm one nobody'), 1)
  t.match(removed.err(), /nobody/)
  t.same(
    removed.state.secrets.map(({ name }) => name),
    ['two'],
  )
  const used = withTwo()
  const message = 'secret two is used by web; update or remove those services first'
  used.state.failures.set('secrets.remove', new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'secret is used' }))
  t.equal(await run(used, 'secret rm two'), 1)
  t.match(used.err(), /is used by web/)
})

t.test('service create --secret gives secrets to the tasks, under their own name or another', async (t) => {
  const deps = fakeDeps()
  t.equal(await run(deps, 'service create --name web --detach --secret a --secret b=key.pem -- node server.mjs'), 0, deps.err())
  t.match(deps.state.calls, [
    { method: 'services.create', args: [{ task: { secrets: ['a', { secret: 'b', target: 'key.pem' }] } }] },
  ])
  const wrong = fakeDeps()
  t.equal(await run(wrong, 'service create --name web --detach --secret a=../up -- node server.mjs'), 1)
  t.match(wrong.err(), /task\.secrets\[0\]\.target: expected a file name/)
})
