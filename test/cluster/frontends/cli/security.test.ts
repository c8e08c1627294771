/**
 * Tests the CLI commands that rotate join tokens and the root CA, and `skein lock` and `unlock`, which encrypt and decrypt a
 * peer's key file with a passphrase. `run` executes the CLI in this process against a fake cluster, and returns the exit code.
 */
import { statSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { expiryOf, KeyStore, makeKeyPair, parseToken } from '../../../../lib/protocol/security/index.js'
import { fakeNode } from '../../../support/cli/fake-cluster.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

t.test('token rotate prints the next join string, and nothing else with -q', async (t) => {
  const deps = fakeDeps()
  t.equal(await run(deps, 'token rotate worker'), 0)
  t.equal(deps.out(), 'skein://SKN-1-next-worker@127.0.0.1:7946\n')
  t.strictSame(deps.state.calls, [{ method: 'tokens.rotate', args: ['worker'] }])
  const quiet = fakeDeps()
  t.equal(await run(quiet, 'token rotate manager -q'), 0)
  t.equal(quiet.out(), 'skein://SKN-1-next-manager@127.0.0.1:7946\n')
  t.equal(await run(fakeDeps(), 'token rotate king'), 2)
})

t.test('token new prints a token that expires, unless --no-expiry is given', async (t) => {
  const expires = async (line: string) => {
    const deps = fakeDeps()
    await run(deps, line)
    return Number.isFinite(expiryOf(parseToken(deps.out().trim()).seed as Uint8Array))
  }
  t.same([await expires('token new'), await expires('token new --no-expiry')], [true, false])
})

t.test('ca show and ca rotate print the issuing root and the pending nodes, and ca rotate also the next steps', async (t) => {
  const [fresh, old] = ['cd', 'ab'].map((pair) => pair.repeat(32)) as [string, string]
  const notAfter = new Date(Date.UTC(2046, 10, 21))
  const authority = {
    roots: [
      { digest: fresh, state: 'trusted', notAfter },
      { digest: old, state: 'trusted', notAfter },
    ],
    waitingFor: ['id-w1'],
  } as const
  for (const line of ['ca show', 'ca rotate']) {
    const deps = fakeDeps()
    deps.state.authority = authority
    deps.state.nodes = [fakeNode('w1')]
    t.equal(await run(deps, line), 0)
    const roots = `★ issues  ${fresh}  until 2046-11-21\n○ trusted ${old}  until 2046-11-21\n`
    const [output, next] = deps.out().split('rotating: 1 node has not renewed yet: w1\n')
    t.equal(output, roots)
    t.match(
      next,
      line === 'ca show'
        ? /^$/
        : /manager's join string is revoked.*skein invite manager\nthe worker's join string expires when.*skein invite worker\n$/,
    )
  }
})

t.test('lock encrypts the keys of a directory and unlock decrypts them; the passphrase is never an argument', async (t) => {
  const cwd = t.testdir()
  const store = new KeyStore(cwd)
  const keys = await makeKeyPair()
  const trust = { type: 'pin', digest: 'ab'.repeat(32) } as const
  await store.write({ keys, certificate: undefined, trust, dataKey: undefined, founding: undefined })
  const env = { SKEIN_PASSPHRASE: 'open sesame' }
  const locking = fakeDeps({ cwd, env })
  t.equal(await run(locking, 'lock --dir .'), 0, locking.err())
  t.match(locking.out(), /locked; start the peer with SKEIN_PASSPHRASE/)
  t.equal(await store.isLocked(), true)
  t.equal(statSync(join(cwd, 'keys.json')).mode & 0o777, 0o600)
  const again = fakeDeps({ cwd, env })
  t.equal(await run(again, 'lock --dir .'), 1)
  t.match(again.err(), /ERR_SKEIN_LOCKED.*skein lock --change/)
  const wrong = fakeDeps({ cwd, env: {}, readStdin: async () => Buffer.from('wrong\n') })
  t.equal(await run(wrong, 'unlock --dir .'), 1)
  t.match(wrong.err(), /ERR_SKEIN_LOCKED.*does not open/)
  t.notMatch(wrong.err(), /skein unlock/, 'the error does not suggest the command that just failed')
  const right = fakeDeps({ cwd, env: {}, readStdin: async () => Buffer.from('open sesame\n') })
  t.equal(await run(right, 'unlock --dir .'), 0, right.err())
  t.equal(await store.isLocked(), false)
  const none = fakeDeps({ cwd, env: {}, readStdin: async () => Buffer.from('') })
  t.equal(await run(none, 'lock --dir .'), 2)
  t.match(none.err(), /SKEIN_PASSPHRASE/)
  const empty = fakeDeps({ cwd: t.testdir({}), env })
  t.equal(await run(empty, 'lock --dir nothing'), 2)
  t.match(empty.err(), /no keys are there/)
})

t.test('lock --change gives locked keys another passphrase, in one step', async (t) => {
  const cwd = t.testdir()
  const keys = await makeKeyPair()
  const trust = { type: 'pin', digest: 'ab'.repeat(32) } as const
  const store = new KeyStore(cwd)
  await store.setPassphrase('old one')
  await store.write({ keys, certificate: undefined, trust, dataKey: undefined, founding: undefined })
  const change = async (present: string | undefined, next: string): Promise<readonly [code: number, err: string]> => {
    const env = present === undefined ? {} : { SKEIN_PASSPHRASE: present }
    const deps = fakeDeps({ cwd, env, readStdin: async () => Buffer.from(next) })
    return [await run(deps, 'lock --change --dir .'), deps.err()]
  }
  t.match(await change('wrong one', 'new one\n'), [1, /ERR_SKEIN_LOCKED.*does not open/])
  t.match(await change(undefined, 'new one\n'), [2, /set SKEIN_PASSPHRASE to the current passphrase/])
  t.match(await change('old one', ''), [2, /pass the new passphrase on stdin/])
  t.ok(await new KeyStore(cwd).read('old one'), 'none of these changed anything')
  t.same(await change('old one', 'new one\n'), [0, ''])
  t.ok(await new KeyStore(cwd).read('new one'))
  await t.rejects(new KeyStore(cwd).read('old one'), { code: 'ERR_SKEIN_LOCKED' })
})
