/**
 * Tests the CLI's output across commands: tables, JSON, errors and exit codes. `run` executes the CLI in this process and returns
 * the exit code. `deps.state` holds the fake cluster's objects, and records the API calls.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { fakeNode, fakeService, fakeTask } from '../../../support/cli/fake-cluster.js'
import { type FakeDeps, fakeDeps, run } from '../../../support/cli/fake-deps.js'

function populatedDeps(): FakeDeps {
  const deps = fakeDeps()
  deps.clock.advance(4_000)
  deps.state.nodes = [
    fakeNode('m1', { leader: true, raft: 'leader', tasks: 2 }),
    fakeNode('m2', { state: 'unknown', why: 'not heard of yet', description: undefined }),
    fakeNode('w1', { role: 'worker', raft: undefined, state: 'down', why: 'silent for 6 s', availability: 'drain', tasks: 0 }),
  ]
  deps.state.services = [
    fakeService('shop_web', {
      desired: 3,
      running: 2,
      spec: { name: 'shop_web', task: { command: ['node', 'server.mjs'] }, labels: { 'com.docker.stack.namespace': 'shop' } },
    }),
    fakeService('lone', { spec: { name: 'lone', task: { driver: 'inline', command: ['beat'] } } }),
  ]
  deps.state.tasks = [
    fakeTask('shop_web', 2, { observed: 'pending', node: undefined, nodeName: undefined, why: 'no node has 4 CPUs free' }),
    fakeTask('shop_web', 1, { observed: 'failed', exitCode: 1, why: 'exit code 1', desired: 'shutdown' }),
    fakeTask('shop_web', 1, { generation: 2 }),
    fakeTask('shop_web', 3, { node: 'id-w1', nodeName: 'w1', away: true }),
  ]
  deps.state.kv = new Map([['a', { value: new TextEncoder().encode('1'), version: 5 }]])
  return deps
}

t.test('each table matches its expected text exactly', async (t) => {
  const cases: readonly (readonly [line: string, expected: string])[] = [
    [
      'node ls',
      `ID     NAME  ROLE     RAFT      STATE      AVAIL   CPU    MEMORY          TASKS  VERSION  ADDRESS         WHY
id-m1  m1    manager  ★ leader  ✔ ready    active  0.5/4  64 MiB / 8 GiB  2      0.10.0   127.0.0.1:7946
id-m2  m2    manager  voter     ○ unknown  active  0.5/?  64 MiB / ?      1      ?        127.0.0.1:7946  not heard of yet
id-w1  w1    worker   -         ✖ down     drain   0.5/4  64 MiB / 8 GiB  0      0.10.0   127.0.0.1:7946  silent for 6 s
`,
    ],
    ['node ls -q', 'id-m1\nid-m2\nid-w1\n'],
    [
      'service ls',
      `ID           NAME      REPLICAS  DRIVER   COMMAND
id-shop_web  shop_web  ○ 2/3     process  node server.mjs
id-lone      lone      ✔ 1/1     inline   beat
`,
    ],
    [
      'service ps shop_web',
      `ID               NAME        NODE  DESIRED   STATE      SINCE  EXIT  WHY
id-shop_web.1.2  shop_web.1  m1    running   ✔ running  4s     -
id-shop_web.1.1  shop_web.1  m1    shutdown  ✖ failed   4s     1     exit code 1
id-shop_web.2.1  shop_web.2  -     running   ○ pending  4s     -     no node has 4 CPUs free
id-shop_web.3.1  shop_web.3  w1    running   ○ running  4s     -     its node is down
`,
    ],
    ['stack ls', 'NAME  SERVICES  RUNNING\nshop  1         ○ 2/3\n'],
    ['stack services shop -q', 'id-shop_web\n'],
    ['stack ps shop -q', 'id-shop_web.1.2\nid-shop_web.1.1\nid-shop_web.2.1\nid-shop_web.3.1\n'],
    ['task ls --node m1 -q', 'id-shop_web.1.2\nid-shop_web.1.1\n'],
    ['kv ls', 'KEY  VERSION  BYTES  VALUE\na    5        1      1\n'],
    ['kv get a', '1'],
    ['kv put a 2', 'a is at version 8\n'],
    ['kv rm a', 'a\n'],
    ['node drain w1', 'w1 is set to drain\n'],
    ['node label m1 zone=eu disk=ssd --remove old', 'm1: zone=eu disk=ssd\n'],
    ['node rm w1 --force', 'w1\n'],
    ['service rm lone', 'lone\n'],
    ['level show', 'level 10\n○ m1 runs 0.10.0: upgrade it\n○ m2 has not reported its version yet\n'],
    ['invite worker', 'skein://worker-token@127.0.0.1:7946\n'],
    [
      'status',
      `cluster  cluster1
asked    m1 (id-m1), manager, leads
leader   ★ m1 (id-m1), term 3
quorum   ✔ 3 of 3 managers reachable, may lose 1
level    10
log      committed 40, applied 39
problems ✔ none
`,
    ],
  ]
  for (const [line, expected] of cases) {
    const deps = populatedDeps()
    t.equal(await run(deps, line), 0, line)
    t.equal(deps.out(), expected, line)
  }
})

t.test('task why gives each reason once, with its count of nodes, and what was tried before', async (t) => {
  const deps = populatedDeps()
  deps.state.why = {
    text: 'shop_web.2 is pending: no suitable node: 4 nodes lack CPU; 1 node drained',
    placement: {
      evaluated: 5,
      reasons: [
        { nodes: 4, reason: '4 nodes lack CPU' },
        { nodes: 1, reason: '1 node drained' },
      ],
    },
    history: [fakeTask('shop_web', 2, { observed: 'rejected', why: 'no such file' })],
  }
  t.equal(await run(deps, 'task why id-shop_web.2.1'), 0)
  t.equal(
    deps.out(),
    `○ shop_web.2 is pending: no suitable node
  task id-shop_web.2.1, pending for 4s
5 nodes evaluated:
  4 nodes lack CPU
  1 node drained
earlier attempts, newest first:
  id-shop_web.2.1  ✖ rejected on m1  no such file
`,
  )
})

t.test('with --format json stdout is exactly one JSON value, whatever the command', async (t) => {
  const lines = [
    'node ls',
    'node inspect m1',
    'node drain m1',
    'node label m1 a=b',
    'node rm m1',
    'service ls',
    'service ps shop_web',
    'service inspect shop_web',
    'service scale shop_web=2 lone=1',
    'service create --name new -- x',
    'service update --name lone -- x',
    'service rm lone',
    'stack ls',
    'stack ps shop',
    'stack services shop',
    'stack rm shop',
    'task ls',
    'task why id-shop_web.2.1',
    'task inspect id-shop_web.2.1',
    'status',
    'level show',
    'invite manager',
    'kv get a',
    'kv put a -',
    'kv ls',
    'kv rm a',
  ]
  for (const line of lines) {
    const deps = populatedDeps()
    t.equal(await run(deps, `--format json ${line}`), 0, line)
    const value: unknown = JSON.parse(deps.out())
    t.equal(typeof value, 'object', line)
  }
})

t.test('a list in JSON is the API response, and in JSON lines has one item per line', async (t) => {
  const json = populatedDeps()
  await run(json, 'service ls --format json')
  t.match(JSON.parse(json.out()), {
    items: [{ name: 'shop_web', createdAt: '2026-01-31T12:00:00.000Z' }, { name: 'lone' }],
    version: 7,
    stale: false,
  })
  const lines = populatedDeps()
  await run(lines, '--format jsonl service ls')
  t.strictSame(
    lines
      .out()
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as { name: string }).name),
    ['shop_web', 'lone'],
  )
})

t.test('kv values in JSON are text, or base64 when they are not UTF-8', async (t) => {
  const deps = populatedDeps()
  deps.state.kv.set('bytes', { value: new Uint8Array([0xff, 0x00]), version: 6 })
  await run(deps, 'kv ls --format json')
  t.match(JSON.parse(deps.out()), {
    items: [
      { key: 'a', value: '1' },
      { key: 'bytes', value: { base64: '/wA=' } },
    ],
  })
})

t.test('a kv value in JSON keeps its byte order mark', async (t) => {
  const deps = populatedDeps()
  deps.state.kv.set('a', { value: Buffer.from('\uFEFFid,name'), version: 6 })
  await run(deps, 'kv ls --format json')
  t.equal(JSON.parse(deps.out()).items[0].value, '\uFEFFid,name')
})

t.test('a response from a manager without a quorum is marked as stale on stderr and in JSON', async (t) => {
  for (const format of ['table', 'json', 'jsonl']) {
    const deps = populatedDeps()
    deps.state.stale = true
    t.equal(await run(deps, `node ls --format ${format}`), 0)
    t.equal(deps.err(), '(stale: this manager has no quorum)\n')
    if (format !== 'table') t.match(deps.out(), /"stale":true/)
  }
  const status = populatedDeps()
  status.state.status = {
    ...status.state.status,
    stale: true,
    leader: undefined,
    quorum: { voters: 3, reachable: 1, mayLose: 0 },
  }
  await run(status, 'status')
  t.equal(status.err(), '(stale: this manager has no quorum)\n')
  t.match(status.out(), /leader {3}✖ none known[\s\S]*quorum {3}✖ 1 of 3/)
})

t.test('flags reach the calls they belong to', async (t) => {
  const cases: readonly (readonly [line: string, method: string, args: readonly unknown[]])[] = [
    ['node rm m1 --force', 'nodes.remove', ['m1', true]],
    ['node rm m1', 'nodes.remove', ['m1', undefined]],
    ['node label m1 a=b=c --remove x --remove y', 'nodes.label', ['m1', { x: null, y: null, a: 'b=c' }]],
    ['node pause m1', 'nodes.pause', ['m1']],
    ['node activate m1', 'nodes.activate', ['m1']],
    ['node promote m1', 'nodes.promote', ['m1']],
    ['node demote m1', 'nodes.demote', ['m1']],
    ['kv put a 1 --if-version 5', 'kv.put', ['a', '1', 5]],
    ['kv put a 1 --if-version absent', 'kv.put', ['a', '1', 'absent']],
    ['kv put a -', 'kv.put', ['a', new TextEncoder().encode('from stdin'), undefined]],
    ['kv get a --stale', 'kv.get', ['a', true]],
    ['kv ls pre', 'kv.list', ['pre']],
    ['task ls --service lone --node w1', 'tasks.list', [{ service: 'id-lone', node: 'id-w1' }]],
  ]
  for (const [line, method, args] of cases) {
    const deps = populatedDeps()
    t.equal(await run(deps, line), 0, line)
    t.strictSame(deps.state.calls.find((call) => call.method === method)?.args, args, line)
  }
})

t.test('removing several services continues after a failure, and then exits 1', async (t) => {
  const deps = populatedDeps()
  t.equal(await run(deps, 'service rm nope lone neither'), 1)
  t.strictSame(
    deps.state.services.map(({ name }) => name),
    ['shop_web'],
  )
  t.match(deps.err(), /lone was removed[\s\S]*no service "neither"[\s\S]*✖ ERR_SKEIN_NOT_FOUND: no service "nope"/)
})

t.test('a failure prints its code and message, and exits with the matching exit code', async (t) => {
  const cases: readonly (readonly [failure: Error, exit: number])[] = [
    [new SkeinError('ERR_SKEIN_FORBIDDEN', 'no', { role: 'worker', verb: 'x' }), 1],
    [new SkeinError('ERR_SKEIN_PRECONDITION', 'no', { what: 'x' }), 1],
    [new SkeinError('ERR_SKEIN_BAD_JOIN_STRING', 'no', { part: 'x' }), 2],
    [new SkeinError('ERR_SKEIN_TASKS_EXHAUSTED', 'no', { task: 'x' }), 4],
    [new SkeinError('ERR_SKEIN_NO_QUORUM', 'no', { voters: 3, reachable: 1 }), 5],
    [new SkeinError('ERR_SKEIN_UNREACHABLE', 'no', { address: 'x' }), 5],
    [new SkeinError('ERR_SKEIN_LINK_LOST', 'no', { node: 'x' }), 5],
    [new SkeinError('ERR_SKEIN_TIMEOUT', 'no', { what: 'x', timeoutMs: 1 }), 124],
    [new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', 'no', { requestId: 'x' }), 124],
    [new SkeinError('ERR_SKEIN_NOT_CONVERGED', 'no', { service: 'x', running: 0, desired: 1 }), 124],
    [new SkeinError('ERR_SKEIN_ABORTED', 'no', { what: 'x' }), 130],
  ]
  for (const [failure, exit] of cases) {
    const deps = populatedDeps()
    deps.state.failures.set('status', failure)
    const { code } = failure as SkeinError
    t.equal(await run(deps, 'status --format json'), exit, code)
    t.equal(deps.err(), `✖ ${code}: no\n`)
    t.strictSame(JSON.parse(deps.out()), { error: { code, message: 'no' } })
    t.equal(deps.open(), 0, 'the connection is closed again')
  }
})

t.test('an error without a code is reported as unexpected', async (t) => {
  const deps = populatedDeps()
  deps.state.failures.set('status', new TypeError('x is not a function'))
  t.equal(await run(deps, 'status'), 1)
  t.equal(deps.err(), '✖ UNEXPECTED: x is not a function\n')
})

t.test('a key that is not there fails', async (t) => {
  const deps = populatedDeps()
  t.equal(await run(deps, 'kv get nope'), 1)
  t.match(deps.err(), /ERR_SKEIN_NOT_FOUND: no key "nope"/)
})

t.test('kv rm of a key that is not there fails, and still removes the others', async (t) => {
  const deps = populatedDeps()
  t.equal(await run(deps, 'kv rm nope a'), 1)
  t.match(deps.err(), /ERR_SKEIN_NOT_FOUND: no key "nope"/)
  t.strictSame(
    deps.state.calls.filter(({ method }) => method === 'kv.delete'),
    [{ method: 'kv.delete', args: ['a'] }],
  )
})
