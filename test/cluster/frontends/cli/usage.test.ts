/**
 * Tests the CLI's usage errors, help and timeouts, and how it finds the cluster to connect to. `run` executes the CLI in this
 * process against a fake cluster, and returns the exit code. `deps.urls` lists the connections that it opened.
 */
import { join } from 'node:path'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { CliSession } from '../../../../lib/frontends/cli/session.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

t.test('wrong usage exits 2, says what was expected on stderr, and asks no cluster', async (t) => {
  const cases: readonly (readonly [line: string, message: RegExp])[] = [
    ['', /Usage: skein/],
    ['serv', /unknown command 'serv'[\s\S]*Did you mean server\?/],
    ['node', /Usage: skein node/],
    ['node lss', /Did you mean ls\?/],
    ['node ls extra', /too many arguments/],
    ['node ls --bogus', /unknown option '--bogus'/],
    ['node ls --format xml', /Allowed choices are table, json, jsonl/],
    ['node ls --timeout 5', /Expected a duration above 0, such as 30s|Expected a duration with a unit/],
    ['node ls --timeout 0s', /Expected a duration above 0/],
    ['node drain', /missing required argument 'node'/],
    ['node label m1', /give at least one KEY=VALUE or --remove KEY/],
    ['node label m1 zone', /expected KEY=VALUE, got "zone"/],
    ['invite boss', /Allowed choices are worker, manager/],
    ['service create', /missing required argument 'command'/],
    ['service create --replicas many -- x', /--replicas <n>' argument 'many' is invalid. Expected a whole number from 0/],
    ['service create --replicas -1 -- x', /Expected a whole number/],
    ['service create --stop-grace-period 10 -- x', /duration with a unit/],
    ['service create --reserve-cpu 0 -- x', /number of CPUs above 0/],
    ['service create --reserve-memory 5X -- x', /amount of memory/],
    ['service create --restart-condition always -- x', /any, on-failure, none/],
    ['service create --placement-pref zone -- x', /Expected spread=ATTRIBUTE/],
    ['service create --label tier -- x', /Expected KEY=VALUE/],
    ['network create n --label __proto__=x', /Expected a KEY other than __proto__/],
    ['service create --env-file nowhere.env -- x', /--env-file nowhere\.env: .*no such file/],
    ['service update -- x', /update: expected --name, the service to change/],
    ['service scale web', /expected SERVICE=N with a whole number from 0, got "web"/],
    ['service scale web=-1', /got "web=-1"/],
    ['service logs web --tail some', /whole number/],
    ['service logs web --since yesterday', /--since: expected a duration such as 10m or a date/],
    ['stack deploy shop', /required option '-c, --compose-file <file>' not specified/],
    ['stack deploy -c stack.yaml a/b', /stack: expected letters, digits/],
    ['kv put a', /missing required argument 'value'/],
    ['kv put a b --if-version newest', /version number or absent/],
    ['up --listen nonsense', /Expected HOST:PORT/],
    ['up --listen 127.0.0.1:70000', /port up to 65535/],
    ['up --label zone', /Expected KEY=VALUE/],
    ['up --availability off', /active, pause, drain/],
  ]
  for (const [line, message] of cases) {
    const deps = fakeDeps()
    t.equal(await run(deps, line), 2, `exit code of: ${line}`)
    t.match(deps.err(), message, `words of: ${line}`)
    t.equal(deps.out(), '', `stdout of: ${line}`)
    t.strictSame(
      deps.state.calls.filter(({ method }) => method !== 'services.get'),
      [],
      `calls of: ${line}`,
    )
  }
})

t.test('Docker commands and flags either work or get a hint at their equivalent', async (t) => {
  const cases: readonly (readonly [line: string, message: RegExp])[] = [
    ['stop web', /unknown command 'stop'[\s\S]*Did you mean `skein service stop SERVICE`/],
    ['kv delete a', /Did you mean `skein kv rm`/],
    ['service create --restart always -- x', /unknown option '--restart'[\s\S]*use `--restart-condition any`/],
    ['service update web --env-remove=A', /use `--env-rm KEY`/],
  ]
  for (const [line, message] of cases) {
    const deps = fakeDeps()
    t.equal(await run(deps, line), 2, line)
    t.match(deps.err(), message, line)
  }
  t.equal(await run(fakeDeps(), 'node list'), 0)
  t.equal(await run(fakeDeps(), 'kv remove a'), 1, 'there is no such key')
})

t.test('in JSON mode wrong usage is one JSON value on stdout too', async (t) => {
  for (const line of [
    'node lss --format json',
    'node ls extra --format=json',
    '--format json node label m1',
    'node ls --bogus --format jsonl',
  ]) {
    const deps = fakeDeps()
    t.equal(await run(deps, line), 2, line)
    t.match(JSON.parse(deps.out()), { error: { code: 'ERR_SKEIN_INVALID_OPTION', message: /./ } }, line)
  }
})

t.test('--format after -- belongs to the service', async (t) => {
  const deps = fakeDeps()
  t.equal(await run(deps, 'service create --replicas x -- tool --format json'), 2)
  t.equal(deps.out(), '')
})

t.test('--help names the exit codes and --version the version, on stdout, with 0', async (t) => {
  const help = fakeDeps()
  t.equal(await run(help, '--help'), 0)
  for (const code of [0, 1, 2, 4, 5, 124, 130]) t.match(help.out(), new RegExp(`^ {2}${code} +\\w`, 'm'), `exit code ${code}`)
  const version = fakeDeps()
  t.equal(await run(version, '--version'), 0)
  t.equal(version.out(), '1.2.3\n')
})

t.test('help lists the flags of the command itself first, then those of every command', async (t) => {
  const deps = fakeDeps()
  t.equal(await run(deps, 'stack deploy --help'), 0)
  t.match(deps.out(), /\nOptions:\n {2}-c, --compose-file[\s\S]*--help[\s\S]*\nGlobal options[\s\S]*--connect/)
})

t.test(
  'where to connect: --connect, then control.json of --dir, then SKEIN_CONNECT, then that of SKEIN_DIR or ./.skein',
  async (t) => {
    // A running peer writes the URL for connecting to it into `control.json` in its data directory.
    const control = (url: string) => ({ 'control.json': JSON.stringify({ url }) })
    const cwd = t.testdir({ '.skein': control('skein://default'), flag: control('skein://flag'), env: control('skein://env') })
    const cases: readonly (readonly [line: string, env: Record<string, string>, url: string])[] = [
      ['status --connect skein://given', { SKEIN_CONNECT: 'skein://shell' }, 'skein://given'],
      ['--connect skein://before status', {}, 'skein://before'],
      ['status --dir flag', { SKEIN_CONNECT: 'skein://shell' }, 'skein://flag'],
      ['status --dir flag', { SKEIN_DIR: 'env', SKEIN_CONNECT: '' }, 'skein://flag'],
      ['status', { SKEIN_DIR: join(cwd, 'env') }, 'skein://env'],
      ['status', {}, 'skein://default'],
    ]
    for (const [line, env, url] of cases) {
      const deps = fakeDeps({ cwd, env })
      t.equal(await run(deps, line), 0, line)
      t.strictSame(deps.urls, [url])
      t.equal(deps.open(), 0, 'the connection is closed again')
    }
  },
)

t.test('a join string given as an argument is hidden from the process list', async (t) => {
  const titles: string[] = []
  const deps = fakeDeps({ setTitle: (title) => void titles.push(title) })
  await run(deps, 'status')
  t.same(titles, [], 'a join string from the environment needs no hiding')
  await run(deps, 'status --connect skein://given')
  t.same(titles, ['skein'])
})

t.test('with no cluster to connect to, the error lists the ways to specify one', async (t) => {
  const cwd = t.testdir({ bad: { 'control.json': '{"url": 5}' } })
  const none = fakeDeps({ cwd, env: {} })
  t.equal(await run(none, 'node ls'), 2)
  t.match(
    none.err(),
    /ERR_SKEIN_INVALID_OPTION: no cluster to talk to: start one with `skein up`.*--connect.*SKEIN_CONNECT.*--dir \(no peer runs in \S+\.skein\)/,
  )
  const bad = fakeDeps({ cwd, env: {} })
  t.equal(await run(bad, 'node ls --dir bad'), 1)
  t.match(bad.err(), /ERR_SKEIN_CORRUPT: .*control\.json: expected/)
})

t.test('if the local peer has stopped, the error shows how to start it again', async (t) => {
  const cwd = t.testdir({ gone: { 'control.json': '{"url": "skein://gone"}' } })
  const connect = async () => {
    throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'a:1 cannot be reached: connect ECONNREFUSED', { address: 'a:1' })
  }
  const deps = fakeDeps({ cwd, env: {}, connect })
  t.equal(await run(deps, 'node ls --dir gone'), 5)
  t.match(deps.err(), /ECONNREFUSED; the peer of .*gone appears to have stopped: start it again with `skein up --dir .*gone`/)
  const withConnectFlag = fakeDeps({ cwd, env: {}, connect })
  await run(withConnectFlag, 'node ls --connect skein://x')
  t.notMatch(withConnectFlag.err(), /start it again/)
})

t.test('if the peer is unavailable, logs points to the log files in its directory', async (t) => {
  const cwd = t.testdir({ w: { tasks: { logs: {} } } })
  for (const line of ['service logs web', 'task logs web.1']) {
    const deps = fakeDeps({ cwd, env: {} })
    t.equal(await run(deps, `${line} --dir w`), 2)
    t.match(deps.err(), `text files in ${join(cwd, 'w', 'tasks', 'logs')}`)
  }
})

t.test('a long --timeout still limits each call to one hour', async (t) => {
  await using session = new CliSession(fakeDeps(), { timeout: 7_200_000 })
  t.equal(session.call.deadlineMs, 3_600_000)
})

t.test('neither a closed stdout nor requested help is a failure', async (t) => {
  const deps = fakeDeps({
    connect: (_url, { signal }) =>
      new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason as Error))),
  })
  const code = run(deps, 'status')
  await new Promise((resolve) => setImmediate(resolve))
  deps.signal('SIGPIPE')
  t.same([await code, deps.err()], [0, ''])
  t.equal(await run(fakeDeps(), 'help'), 0)
})

t.test('a timeout after a deploy was submitted does not claim that nothing changed', async (t) => {
  const clock = new ManualClock()
  await using session = new CliSession({ ...fakeDeps(), clock }, { timeout: 1_000 })
  session.submittedStack = 'shop'
  clock.advance(2_000)
  t.match(session.signal.reason, { code: 'ERR_SKEIN_NOT_CONVERGED' })
})
