/**
 * Tests `skein up`, which runs a peer in the foreground, with a fake in place of the peer. `run` executes the CLI in this process
 * and resolves to its exit code. `deps.signal` simulates a signal.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import type { DemoFlags, PeerHandle } from '../../../../lib/frontends/cli/index.js'
import type { PeerOptions } from '../../../../lib/peer/options.js'
import type { Meta } from '../../../../lib/protocol/contract/objects.js'
import { type FakeDeps, fakeDeps, run } from '../../../support/cli/fake-deps.js'

interface FakePeer {
  readonly deps: FakeDeps
  readonly options: PeerOptions[]
  /** Resolving it simulates the end of the peer: with an error for a failure, or undefined for a clean stop. */
  readonly ended: PromiseWithResolvers<unknown>
  /** Resolves when the first line was written. */
  readonly ready: Promise<void>
  readonly stops: () => number
}

function fakePeer(more: Partial<PeerHandle> = {}, moreDeps: Parameters<typeof fakeDeps>[0] = {}): FakePeer {
  const options: PeerOptions[] = []
  const ended = Promise.withResolvers<unknown>()
  const ready = Promise.withResolvers<void>()
  let stops = 0
  const peer: PeerHandle = {
    id: 'id-m1',
    name: 'm1',
    role: 'manager',
    address: '127.0.0.1:4001',
    ended: ended.promise,
    status: () => ({ cluster: 'cluster1' }),
    invite: async (role) => `skein://${role}@127.0.0.1:4001`,
    namespace: () => ({ watch: async function* () {} }),
    on: () => undefined,
    rebuild: {} as PeerHandle['rebuild'],
    doctor: () => Promise.reject(new Error('this peer is not examined')),
    async stop() {
      stops += 1
      ended.resolve(undefined)
    },
    ...more,
  }
  const deps = fakeDeps({
    env: {},
    cwd: '/srv',
    createPeer: async (input) => {
      options.push(input)
      return peer
    },
    ...moreDeps,
  })
  const { write } = deps.stdout
  Object.assign(deps.stdout, {
    write(text: string) {
      write(text)
      ready.resolve()
    },
  })
  return { deps, options, ended, ready: ready.promise, stops: () => stops }
}

t.test('up prints its identity and join strings in one JSON line, and stops its peer on a signal', async (t) => {
  const { deps, options, ready, stops } = fakePeer()
  const code = run(
    deps,
    'up --dir d --listen 127.0.0.1:0 --advertise h:1 --name m1 --label zone=eu --availability pause --managers 3 --join skein://t@a:1 --invite --format json',
  )
  await ready
  t.strictSame(JSON.parse(deps.out()), {
    event: 'ready',
    id: 'id-m1',
    name: 'm1',
    address: '127.0.0.1:4001',
    role: 'manager',
    cluster: 'cluster1',
    pid: 4711,
    invite: { manager: 'skein://manager@127.0.0.1:4001', worker: 'skein://worker@127.0.0.1:4001' },
  })
  t.equal(stops(), 0)
  deps.signal('SIGTERM')
  t.equal(await code, 0)
  t.equal(stops(), 1)
  t.strictSame(JSON.parse(deps.out().split('\n')[1] ?? ''), { event: 'stopped', id: 'id-m1' })
  const { signal, logger: _, ...plain } = options[0] as PeerOptions
  t.ok(signal instanceof AbortSignal)
  t.strictSame(plain, {
    dir: '/srv/d',
    join: 'skein://t@a:1',
    listen: '127.0.0.1:0',
    advertise: 'h:1',
    name: 'm1',
    labels: { zone: 'eu' },
    availability: 'pause',
    managers: 3,
  })
})

t.test(
  'the text says the same to a terminal; the directory is ./.skein and the join string SKEIN_JOIN unless given',
  async (t) => {
    const { deps, options, ready } = fakePeer({}, { env: { SKEIN_JOIN: 'skein://env@a:1' }, tty: true })
    const code = run(deps, 'up')
    await ready
    deps.signal('SIGINT')
    t.equal(await code, 0)
    t.equal(
      deps.out(),
      `✔ m1 (id-m1) is a manager of cluster cluster1 at 127.0.0.1:4001, pid 4711
  a worker:         skein up --dir DIR --join skein://worker@127.0.0.1:4001
  another manager:  skein up --dir DIR --join skein://manager@127.0.0.1:4001
  check it:         skein status --dir /srv/.skein
  found no Docker, so this node runs processes but no containers; --docker SOCKET names an engine
`,
    )
    t.match(options, [{ dir: '/srv/.skein', join: 'skein://env@a:1' }])
  },
)

t.test('the suggested commands can be pasted if the directory has a space in its name', async (t) => {
  const { deps, ready } = fakePeer({}, { cwd: '/srv/my app', tty: false })
  const code = run(deps, 'up')
  await ready
  deps.signal('SIGINT')
  await code
  t.match(deps.out(), "skein invite manager --dir '/srv/my app/.skein'")
  t.match(deps.out(), "skein status --dir '/srv/my app/.skein'")
})

t.test('join strings are not written to a log without --invite', async (t) => {
  const start = async (line: string, tty: boolean): Promise<string> => {
    const { deps, ready } = fakePeer({}, { tty })
    const code = run(deps, line)
    await ready
    deps.signal('SIGTERM')
    t.equal(await code, 0)
    return deps.out()
  }
  const text = await start('up --dir d', false)
  t.notMatch(text, 'skein://')
  t.match(text, 'skein invite manager --dir /srv/d ')
  t.notMatch(await start('up --format json', false), 'skein://')
  t.notMatch(await start('up --format json', true), 'skein://')
  t.match(await start('up --invite', false), '--join skein://manager@')
})

// The passphrase keeps the peer's connection key off the disk, so `--dir` cannot be used to connect to it.
t.test('a peer with a passphrase and no memory file system suggests only commands that can reach it', async (t) => {
  const env = { SKEIN_PASSPHRASE: 'open sesame' }
  const cases: readonly (readonly [tty: boolean, role: 'manager' | 'worker', message: RegExp])[] = [
    [true, 'manager', /skein status --connect skein:\/\/manager@/],
    [false, 'manager', /join string: +start it again with --invite\n.*skein status --connect JOIN-STRING/],
    [false, 'worker', /skein status --connect JOIN-STRING/],
  ]
  for (const [tty, role, message] of cases) {
    const { deps, ready } = fakePeer({ role }, { env, tty, hasMemory: async () => false })
    const code = run(deps, 'up')
    await ready
    deps.signal('SIGTERM')
    t.equal(await code, 0)
    t.match(deps.out(), message)
    t.notMatch(deps.out(), '--dir /')
  }
})

t.test('an empty SKEIN_JOIN is refused instead of bootstrapping a new cluster', async (t) => {
  const { deps, options } = fakePeer({}, { env: { SKEIN_JOIN: '' } })
  t.equal(await run(deps, 'up'), 2)
  t.match(deps.err(), /SKEIN_JOIN is set and empty/)
  t.same(options, [])
})

t.test('an empty SKEIN_PASSPHRASE is refused instead of leaving the keys unencrypted', async (t) => {
  const { deps, options } = fakePeer({}, { env: { SKEIN_PASSPHRASE: '' } })
  t.equal(await run(deps, 'up'), 2)
  t.match(deps.err(), /SKEIN_PASSPHRASE is set and empty/)
  t.same(options, [])
  for (const line of ['lock', 'unlock', 'raft dump d', 'raft recover d']) {
    const other = fakeDeps({ env: { SKEIN_PASSPHRASE: '' } })
    t.equal(await run(other, line), 2, line)
    t.match(other.err(), /SKEIN_PASSPHRASE is set and empty/, line)
  }
})

t.test('a worker gives no join strings; neither does a manager that has none yet', async (t) => {
  const noQuorum = (): Promise<string> =>
    Promise.reject(new SkeinError('ERR_SKEIN_NO_QUORUM', 'alone', { voters: 3, reachable: 1 }))
  for (const more of [{ role: 'worker' as const }, { invite: noQuorum }]) {
    const { deps, ready } = fakePeer(more)
    const code = run(deps, 'up --invite --format json')
    await ready
    t.notOk('invite' in (JSON.parse(deps.out()) as object))
    deps.signal('SIGTERM')
    t.equal(await code, 0)
  }
})

t.test('a second signal does not wait for the peer to stop', async (t) => {
  const { deps, ready } = fakePeer({ stop: () => new Promise(() => undefined) })
  const code = run(deps, 'up')
  await ready
  deps.signal('SIGINT')
  deps.signal('SIGINT')
  t.equal(await code, 130)
  t.match(deps.err(), /SIGINT: stopping; repeat to stop immediately/)
})

t.test('a failed start prints its code and message, and exits 1, or 78 if no restart can help', async (t) => {
  const failures = [
    new SkeinError('ERR_SKEIN_PORT_IN_USE', 'taken', { address: 'a:1' }),
    new SkeinError('ERR_SKEIN_DIR_IN_USE', 'held', { dir: 'd' }),
    new SkeinError('ERR_SKEIN_OTHER_CLUSTER', 'other', { ours: 'a', theirs: 'b' }),
    new SkeinError('ERR_SKEIN_BAD_JOIN_SECRET', 'wrong', {}),
    new SkeinError('ERR_SKEIN_WIRE_VERSION', 'newer', { ours: 1, theirs: 2 }),
    new SkeinError('ERR_SKEIN_UNREACHABLE', 'nobody', { address: 'a:1' }),
  ]
  for (const failure of failures) {
    const { deps } = fakePeer({}, { createPeer: () => Promise.reject(failure) })
    const isPermanent = /OTHER_CLUSTER|SECRET|WIRE/.test(failure.code)
    t.equal(await run(deps, 'up --format json'), isPermanent ? 78 : 1, failure.code)
    t.equal(deps.err(), `✖ ${failure.code}: ${failure.message}\n`)
    t.strictSame(JSON.parse(deps.out()), { error: { code: failure.code, message: failure.message } })
  }
})

t.test('a peer that fails later ends the command with its error', async (t) => {
  const { deps, ready, ended } = fakePeer()
  const code = run(deps, 'up')
  await ready
  ended.resolve(new SkeinError('ERR_SKEIN_STORAGE', 'disk is gone', { file: 'wal' }))
  t.equal(await code, 1)
  t.match(deps.err(), /ERR_SKEIN_STORAGE: disk is gone/)
})

t.test('a signal during startup aborts the start and exits 130', async (t) => {
  const requested = Promise.withResolvers<AbortSignal>()
  const { deps } = fakePeer(
    {},
    {
      createPeer: ({ signal }) =>
        new Promise((_resolve, reject) => {
          signal?.addEventListener('abort', () => reject(new Error('aborted')))
          requested.resolve(signal as AbortSignal)
        }),
    },
  )
  const code = run(deps, 'up')
  await requested.promise
  deps.signal('SIGTERM')
  t.equal(await code, 130)
  t.equal(deps.err(), '')
})

t.test('demo passes its flags to the demo, and returns its exit code', async (t) => {
  const cases: readonly (readonly [line: string, options: DemoFlags])[] = [
    ['demo', { script: false, keep: false, format: 'text' }],
    ['demo --script --format json', { script: true, keep: false, format: 'json' }],
    ['--format json demo --script --keep', { script: true, keep: true, format: 'json' }],
  ]
  for (const [line, options] of cases) {
    const seen: DemoFlags[] = []
    const deps = fakeDeps({
      runDemo: async (input) => {
        seen.push(input)
        return 7
      },
    })
    t.equal(await run(deps, line), 7)
    t.strictSame(seen, [options])
  }
})

t.test('the warnings of a peer are printed on stderr', async (t) => {
  const { deps, options, ready } = fakePeer()
  const code = run(deps, 'up --dir d --format json')
  await ready
  options[0]?.logger?.info({}, 'nothing to say')
  options[0]?.logger?.warn({ waitedSeconds: 5 }, 'still waiting: a leader is known; 127.0.0.1:1: connection refused')
  t.equal(deps.err(), 'warning: still waiting: a leader is known; 127.0.0.1:1: connection refused\n')
  deps.signal('SIGTERM')
  t.equal(await code, 0)
})

t.test('a manager logs leader changes, node changes and task failures with timestamps', async (t) => {
  const notified = Promise.withResolvers<void>()
  const node = { name: 'w1', role: 'worker', state: 'down', why: 'its process died' } as unknown as Meta
  const { deps, ready } = fakePeer({
    namespace: () => ({
      watch: async function* () {
        yield { type: 'set', kind: 'node', version: 1, object: node, was: { ...node, state: 'ready' } as unknown as Meta }
        notified.resolve()
      },
    }),
    on: (_, listener) => listener({ leader: 'id-m2', term: 3 }),
  })
  const code = run(deps, 'up')
  await Promise.all([ready, notified.promise])
  deps.signal('SIGTERM')
  t.equal(await code, 0)
  t.match(deps.err(), /^\d{4}-\d\d-\d\dT\S+Z id-m2 leads \(term 3\)\n\S+Z node w1 is down: its process died$/m)
})

t.test('wrong flags exit 2 wherever they are detected, including an empty --dir', async (t) => {
  const rejection = new SkeinError('ERR_SKEIN_INVALID_OPTION', 'managers: expected 1 or more', { option: 'managers', got: 0 })
  const { deps } = fakePeer({}, { createPeer: () => Promise.reject(rejection) })
  t.equal(await run(deps, 'up --dir d --managers 0'), 2)
  t.equal(await run(fakePeer().deps, 'up --dir', ''), 2)
})

t.test('up --kubernetes needs --cpus and --memory, excludes --docker, and is required for --memory', async (t) => {
  const cases = {
    '--kubernetes --cpus 2': '--cpus 8 --memory 16G',
    '--memory 1G': '--memory needs --kubernetes',
    '--kubernetes --cpus 2 --memory 1G --docker /engine.sock': '--docker cannot be used with --kubernetes',
  }
  for (const [flags, message] of Object.entries(cases)) {
    const { deps } = fakePeer({})
    t.equal(await run(deps, `up ${flags}`), 2, flags)
    t.match(deps.err(), message)
  }
})

t.test('up warns of a credential helper that is not installed', async (t) => {
  const { deps, ready } = fakePeer({}, { env: { PATH: t.testdir({ 'docker-credential-there': '' }) } })
  const code = run(deps, 'up --docker /engine.sock --credential-helper a.test=there --credential-helper b.test=typo')
  await ready
  deps.signal('SIGTERM')
  t.equal(await code, 0)
  t.match(deps.err(), 'warning: docker-credential-typo is not on the PATH; this node cannot pull from b.test')
  t.notMatch(deps.err(), 'docker-credential-there')
})

t.test('up tells its peer whether the host is shutting down, before anything else stops it', async (t) => {
  // `shutdownTimeoutMs` is defined only while the host shuts down. It must reach `peer.stop()`, and the signal given to
  // `createPeer` must not abort first.
  for (const shutdownTimeoutMs of [undefined, 90_000]) {
    const [stops, watching] = [[] as unknown[], Promise.withResolvers<void>()]
    const { deps, options } = fakePeer(
      { stop: async (input) => void stops.push(input), on: () => watching.resolve() },
      { shutdownTimeoutMs: async () => shutdownTimeoutMs },
    )
    const code = run(deps, 'up')
    await watching.promise
    deps.signal('SIGTERM')
    t.strictSame([await code, stops, options[0]?.signal?.aborted], [0, [{ shutdownTimeoutMs }], false])
  }
})

t.test('up says that it found no Docker, unless it found one or was told to use none', async (t) => {
  const socket = `${t.testdir()}/docker.sock`
  for (const [flags, found, isPrinted] of [
    ['', undefined, true],
    ['--no-docker', undefined, false],
    ['--format json', undefined, false],
    ['', socket, false],
  ] as const) {
    const { deps, ready } = fakePeer({}, { findEngine: () => found })
    const exitCode = run(deps, `up ${flags} --dir`, t.testdirName)
    await ready
    deps.signal('SIGTERM')
    t.equal(await exitCode, 0)
    t.equal(deps.out().includes('found no Docker'), isPrinted, `${flags} ${found}`)
  }
})
