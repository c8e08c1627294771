/**
 * Tests `skein service`: how flags become a spec, and how commands wait for tasks and print their progress.
 *
 * `run` executes the CLI in this process against a fake cluster, and returns the exit code. `deps.state.calls` records the API
 * calls. A test scripts a rollout's progress with `deps.state.converge`, and that of a removal or drain with `deps.state.ends`.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { Progress } from '../../../../lib/protocol/contract/watch.js'
import { fakeNode, fakeService, fakeTask } from '../../../support/cli/fake-cluster.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

t.test('every flag of service create arrives in the spec, exactly', async (t) => {
  const cwd = t.testdir({ 'a.env': 'FROM_FILE=1\nBOTH=file\n' })
  const deps = fakeDeps({ cwd, env: { SKEIN_CONNECT: 'x', SHELL_VAR: 'shell' } })
  const line = `service create --detach --name web --replicas 3 -e A=1 -e B=x=y --env SHELL_VAR -e NOT_SET -e BOTH=flag --env-file a.env --workdir app
    --stop-signal SIGINT --stop-grace-period 1m30s --self-fence-after 20s --restart-condition on-failure --restart-delay 500ms --restart-max-attempts 3 --restart-window 2m
    --constraint node.role==worker --constraint node.labels.disk!=hdd --placement-pref spread=node.labels.zone --replicas-max-per-node 2
    --reserve-cpu 0.25 --reserve-memory 32M --limit-cpu 1.5 --limit-memory 64M --label tier=front --label a=b --driver process -- node server.mjs -p --replicas 9`
  t.equal(await run(deps, line.replaceAll('\n', ' ')), 0, deps.err())
  t.strictSame(deps.state.calls[0], {
    method: 'services.create',
    args: [
      {
        name: 'web',
        labels: { tier: 'front', a: 'b' },
        task: {
          driver: 'process',
          command: ['node', 'server.mjs', '-p', '--replicas', '9'],
          env: { FROM_FILE: '1', BOTH: 'flag', A: '1', B: 'x=y', SHELL_VAR: 'shell' },
          workingDir: `${cwd}/app`,
          stopSignal: 'SIGINT',
          stopGraceMs: 90_000,
          selfFenceAfterMs: 20_000,
          resources: { reserve: { cpus: 0.25, memoryBytes: 33_554_432 }, limit: { cpus: 1.5, memoryBytes: 67_108_864 } },
        },
        mode: { replicas: 3 },
        placement: { constraints: ['node.role==worker', 'node.labels.disk!=hdd'], spread: ['node.labels.zone'], maxPerNode: 2 },
        restart: { when: 'on-failure', delayMs: 500, attemptsMax: 3, windowMs: 120_000 },
      },
    ],
  })
})

t.test('--env-file is read as in Compose, warns of unset variables and refuses invalid text', async (t) => {
  const cwd = t.testdir({
    'a.env': "COLOUR=#ff0000\nKEY='one\ntwo'\nPASSWORD=tea$pot\n",
    'b.env': 'BOTH=$COLOUR/$SHELL_VAR\n',
    'utf16.env': Buffer.from('\uFEFFNAME=café\r\n', 'utf16le'),
    'old.env': Buffer.from('# café\nNAME=café\n', 'latin1'),
  })
  const env = { SKEIN_CONNECT: 'x', SHELL_VAR: 'shell' }
  const deps = fakeDeps({ cwd, env })
  const files = '--env-file a.env --env-file b.env --env-file utf16.env'
  t.equal(await run(deps, `service create --detach --name web ${files} -- x`), 0, deps.err())
  const spec = deps.state.calls[0]?.args[0] as ServiceSpec | undefined
  t.strictSame(spec?.task.env, {
    COLOUR: '#ff0000',
    KEY: 'one\ntwo',
    PASSWORD: 'tea',
    BOTH: '#ff0000/shell',
    NAME: 'café',
  })
  t.match(deps.err(), /^a\.env:4 {2}PASSWORD: the variable pot is not set.*single quotes\n$/)
  const old = fakeDeps({ cwd, env })
  t.equal(await run(old, 'service create --detach --name web --env-file old.env -- x'), 2)
  t.match(old.err(), /--env-file old\.env: line 2: NAME: its value is not UTF-8; save the file as UTF-8/)
  t.strictSame(old.state.calls, [])
})

t.test('a command alone is enough to create a service, which is named after it', async (t) => {
  const deps = fakeDeps()
  t.equal(await run(deps, 'service create --detach /usr/bin/my_tool.sh -x'), 0)
  t.match(deps.state.calls[0]?.args, [{ name: /^my-tool-sh-[0-9a-z]{5}$/, task: { command: ['/usr/bin/my_tool.sh', '-x'] } }])
  t.strictSame(Object.keys(deps.state.calls[0]?.args[0] as object), ['name', 'task'])
})

t.test(
  'update gives a service what create would make of the same flags, and leaves its number of tasks and its labels',
  async (t) => {
    const deps = fakeDeps()
    const task = { command: ['old'], secrets: [{ secret: 'key-1', target: 'key' }], workingDir: '/old' }
    const spec = { name: 'web', task, mode: { replicas: 5 }, labels: { tier: 'front', a: 'b' } }
    deps.state.services = [fakeService('web', { spec })]
    t.equal(await run(deps, 'service update --detach --name web --secret key-2=key --label a=c -- new -x'), 0, deps.err())
    t.strictSame(deps.state.services[0]?.spec, {
      name: 'web',
      task: { command: ['new', '-x'], secrets: [{ secret: 'key-2', target: 'key' }] },
      mode: { replicas: 5 },
      labels: { tier: 'front', a: 'c' },
    })
    t.equal(await run(deps, 'service update --detach --name web --replicas 2 -- new'), 0, deps.err())
    t.match(deps.state.services[0]?.spec.mode, { replicas: 2 })
    t.equal(await run(deps, 'service update --detach --name other -- new'), 1)
    t.match(deps.err(), /ERR_SKEIN_NOT_FOUND/)
  },
)

t.test('update SERVICE accepts flags before or after the service, and prints what changes', async (t) => {
  const spec = { name: 'web', task: { command: ['node', 'server.mjs'], env: { A: '1' } }, mode: { replicas: 5 } }
  const after = async (line: string): Promise<readonly [spec: unknown, output: string]> => {
    const deps = fakeDeps()
    deps.state.services = [fakeService('web', { spec })]
    t.equal(await run(deps, `service update --detach ${line}`), 0, `${line}: ${deps.err()}`)
    return [deps.state.services[0]?.spec, deps.err()]
  }
  const withB = { ...spec, task: { ...spec.task, env: { A: '1', B: '2' } } }
  t.strictSame(await after('web --env-add B=2'), [withB, '+ env B\n'])
  t.strictSame(await after('--env-add B=2 web'), [withB, '+ env B\n'])
  t.strictSame(await after('id-web --env-add=B=2 --format json'), [withB, '+ env B\n'])
  const command = ['node', 'other.mjs', '--env-add', 'C=3']
  t.strictSame(await after('--env-add B=2 web -- node other.mjs --env-add C=3'), [
    { ...withB, task: { ...withB.task, command } },
    '~ command node server.mjs → node other.mjs --env-add C=3\n+ env B\n',
  ])
  t.strictSame(await after('web'), [spec, 'web: no setting changes\n'])
  t.strictSame(await after('web --env-rm C -q'), [spec, ''])
  t.strictSame(await after('web --env-rm C'), [spec, 'web: no setting changes\nenv C: there is nothing to remove\n'])
})

t.test('update --name says what it drops, and how to change single settings', async (t) => {
  const deps = fakeDeps()
  const task = { command: ['sleep', '1000'], env: { A: '1' } }
  const more = { placement: { constraints: ['node.role==manager'] }, restart: { attemptsMax: 3 } }
  deps.state.services = [fakeService('web', { spec: { name: 'web', task, ...more } })]
  t.equal(await run(deps, 'service update --detach --name web -e B=2 -- sleep 1000'), 0)
  t.equal(
    deps.err(),
    `- env A
+ env B
~ restart-max-attempts 3 → 0
- constraint node.role==manager
--name replaces the whole spec: what is not repeated is dropped; to change single settings: skein service update web --flag …
`,
  )
})

// `update SERVICE` changes single settings, while `update --name SERVICE` replaces the whole spec.
t.test('the two forms of update do not mix', async (t) => {
  const cases: readonly (readonly [line: string, message: RegExp])[] = [
    ['web -e B=2', /--env describes a whole service; to change this one use --env-add or --env-rm/],
    ['web --constraint node.role==worker', /use --constraint-add or --constraint-rm/],
    ['--name web --env-add B=2 -- x', /--env-add changes single settings.*skein service update SERVICE --env-add/],
    ['--name web --args x -- x', /--args changes single settings/],
    ['--name web', /expected a command after --name web; .*skein service update web --flag/],
    ['web --name web -- x', /--name goes before a whole new command/],
    ['web B=2', /got "B=2" after the service; a new command goes after --/],
    ['web --args x -- x', /--args and a command after -- both set the command/],
    ['', /expected the service to change/],
    ['web --env-ad B=2', /unknown option '--env-ad'[\s\S]*Did you mean --env-add\?/],
    ['web --label-add tier', /Expected KEY=VALUE/],
    ["web --args '", /Expected a command line: a single quote/],
  ]
  for (const [line, message] of cases) {
    const deps = fakeDeps()
    deps.state.services = [fakeService('web')]
    t.equal(await run(deps, `service update ${line}`), 2, line)
    t.match(deps.err(), message, line)
    t.strictSame(deps.urls, [], 'no connection is opened')
  }
})

t.test('an invalid spec never reaches the cluster', async (t) => {
  const deps = fakeDeps()
  t.equal(await run(deps, 'service create --name web --constraint nonsense -- x'), 1)
  t.match(deps.err(), /ERR_SKEIN_INVALID_SPEC: placement\.constraints\[0\]/)
  t.strictSame(deps.urls, [])
})

t.test(
  'create waits: when stderr is no terminal it prints running slots but no transient states, and the outcome is on stdout',
  async (t) => {
    const deps = fakeDeps()
    t.equal(await run(deps, 'service create --name web -- x'), 0)
    t.equal(deps.err(), 'web.1 running m1\n')
    t.equal(deps.out(), '✔ web converged: 1/1 in 0.0s\n')
  },
)

t.test('a failing slot prints each reason once, and a replaced slot prints running again', async (t) => {
  // Returns what `service create` prints to stderr while one slot (replica) goes through these states.
  const follow = async (states: readonly (readonly [state: string, node: string, reason: string])[]): Promise<string> => {
    const deps = fakeDeps()
    deps.state.converge = async function* () {
      for (const [state, node, why] of states)
        yield { desired: 1, running: 0, phase: 'rolling', slots: [{ slot: 1, state, node, why }] }
    }
    await run(deps, 'service create --name web -- x')
    return deps.err()
  }
  const missing = 'command "x" not found on PATH'
  const nodes = ['m1', 'm2', 'm1', 'm3']
  t.equal(
    await follow(
      nodes.flatMap((node) => [
        ['pending', '', 'waiting for a node'],
        ['assigned', node, `placed on ${node}`],
        ['rejected', node, missing],
      ]),
    ),
    `web.1 rejected m1: ${missing}\n`,
  )
  const crash = [
    ['starting', 'm1', ''],
    ['running', 'm1', 'started'],
    ['failed', 'm1', 'exit code 1'],
  ] as const
  t.equal(await follow([...crash, ...crash, ...crash]), 'web.1 running m1\nweb.1 failed m1: exit code 1\n')
  t.equal(await follow([...crash.slice(0, 2), ...crash.slice(0, 2)]), 'web.1 running m1\nweb.1 running m1\n')
  t.equal(
    await follow([['pending', 'm1', 'no suitable node: 1 node drained']]),
    'web.1 pending m1: no suitable node: 1 node drained\n',
  )
})

t.test('scaling down says which slots are gone', async (t) => {
  const deps = fakeDeps()
  deps.state.services = [fakeService('web')]
  const slot = (number: number) => ({ slot: number, state: 'running', node: 'm1', why: '' })
  deps.state.converge = async function* () {
    yield { desired: 1, running: 2, phase: 'rolling', slots: [slot(1), slot(2)] }
    yield { desired: 1, running: 1, phase: 'converged', slots: [slot(1)] }
  }
  t.equal(await run(deps, 'service scale web=1'), 0)
  t.equal(deps.err(), 'web.1 running m1\nweb.2 running m1\nweb.2 removed\n')
  t.match(deps.state.calls[0], { method: 'services.scale', args: ['web', 1] })
})

/** A task that has yet to exit. A progress report lists it under `ending`, or under `away` if its node is down. */
const stopping = { task: 'id-web.1.1', name: 'web.1', node: 'w1', state: 'running' } as const

t.test('rm waits for the processes, and lists slow tasks and tasks on nodes that are down', async (t) => {
  const deps = fakeDeps()
  deps.state.services = [fakeService('web')]
  const away = { ...stopping, task: 'id-web.2.1', name: 'web.2', node: 'w2' }
  let steps = 0
  deps.state.ends = async function* (id) {
    t.equal(id, 'id-web')
    yield { desired: 0, running: 1, phase: 'rolling', slots: [], ending: [stopping], away: [away] }
    t.equal(deps.out(), '', 'the removal is not reported as done yet')
    deps.clock.advance(2_000)
    steps += 1
  }
  t.equal(await run(deps, 'service rm web'), 0)
  t.equal(steps, 1)
  t.equal(deps.out(), 'web\n')
  t.equal(deps.err(), 'not waiting for web.2: its node w2 is down\nweb.1 is stopping on w1: its process has not exited yet\n')
  t.equal(deps.clock.waiting(), 0, 'no timer is left')
  t.match(deps.state.calls.at(-1), { method: 'follow', args: [[{ type: 'removed', service: 'id-web' }], {}] })
})

t.test('a task whose node goes down during the wait is named as not waited for', async (t) => {
  const deps = fakeDeps()
  deps.state.services = [fakeService('web')]
  deps.state.ends = async function* () {
    yield { desired: 0, running: 1, phase: 'rolling', slots: [], ending: [stopping] }
    deps.clock.advance(2_000)
    yield { desired: 0, running: 0, phase: 'rolling', slots: [], away: [stopping] }
  }
  t.equal(await run(deps, 'service rm web'), 0)
  t.equal(deps.err(), 'web.1 is stopping on w1: its process has not exited yet\nnot waiting for web.1: its node w1 is down\n')
})

t.test("Docker's spellings of --detach decide whether a command waits", async (t) => {
  for (const [flag, waits] of [
    ['-d', false],
    ['--detach=true', false],
    ['--detach=false', true],
  ] as const) {
    const deps = fakeDeps()
    deps.state.services = [fakeService('web')]
    t.equal(await run(deps, `service update ${flag} --env-add A=1 web`), 0)
    t.equal(
      deps.state.calls.some(({ method }) => method === 'follow'),
      waits,
      flag,
    )
  }
})

t.test('drain waits for the processes of the node; --detach waits for nothing', async (t) => {
  const deps = fakeDeps()
  deps.state.nodes = [fakeNode('w1')]
  deps.state.services = [fakeService('web')]
  t.equal(await run(deps, 'node drain w1'), 0)
  t.match(
    deps.state.calls.map(({ method }) => method),
    ['nodes.drain', 'follow', 'nodes.get'],
  )
  for (const line of ['node drain w1', 'service rm web']) {
    deps.state.calls.splice(0)
    t.equal(await run(deps, `${line} --detach`), 0, line)
    t.notOk(deps.state.calls.some(({ method }) => method === 'follow'))
  }
})

t.test('a process that does not end within --timeout exits 124; the service is removed all the same', async (t) => {
  const deps = fakeDeps()
  deps.state.services = [fakeService('web')]
  deps.state.ends = async function* () {
    yield { desired: 0, running: 1, phase: 'rolling', slots: [], ending: [stopping] }
    throw new SkeinError('ERR_SKEIN_NOT_CONVERGED', 'web: web.1 has not ended yet', { service: 'web', running: 1, desired: 0 })
  }
  t.equal(await run(deps, 'service rm web --timeout 5s'), 124)
  t.match(deps.err(), /web was removed\n✖ ERR_SKEIN_NOT_CONVERGED: web: web\.1 has not ended yet/)
})

t.test('several services are awaited together, and each failure is reported', async (t) => {
  const deps = fakeDeps()
  deps.state.services = [fakeService('a'), fakeService('b'), fakeService('c')]
  const { converge } = deps.state
  deps.state.converge = (service, signal) =>
    service === 'b'
      ? converge(service, signal)
      : failing(new SkeinError('ERR_SKEIN_NOT_CONVERGED', `${service}: 0 of 1`, { service, running: 0, desired: 1 }))()
  t.equal(await run(deps, 'service scale a=1 b=1 c=1 --format json'), 124)
  t.match(
    deps.err(),
    /✔ b converged: 1\/1 in 0\.0s\n✖ ERR_SKEIN_NOT_CONVERGED: c: 0 of 1\n✖ ERR_SKEIN_NOT_CONVERGED: a: 0 of 1\n/,
  )
  t.match(JSON.parse(deps.out()), { error: { message: 'a: 0 of 1' } })
})

t.test('restart replaces the tasks of each service, and so does update --force without changes', async (t) => {
  const restarts = async (line: string): Promise<unknown> => {
    const deps = fakeDeps()
    deps.state.services = [fakeService('a'), fakeService('b')]
    t.equal(await run(deps, line), 0, deps.err())
    return deps.state.calls.filter(({ method }) => method === 'services.restart').flatMap(({ args }) => args)
  }
  t.strictSame(await restarts('service restart a b'), ['a', 'b'])
  t.strictSame(await restarts('service update a --force'), ['id-a'])
  t.strictSame(await restarts('service update a --force --replicas 3'), ['id-a'])
  t.strictSame(await restarts('service update a --force --env-add A=1'), [])
  t.strictSame(await restarts('service update a'), [])
})

t.test('on a terminal, the progress is redrawn in place and fits the screen', async (t) => {
  const deps = fakeDeps({ tty: true, columns: 40 })
  const slots = Array.from({ length: 30 }, (_, index) => ({
    slot: index + 1,
    state: index < 29 ? 'running' : 'pending',
    node: index < 29 ? 'm1' : undefined,
    why: 'a reason far longer than this terminal is wide',
  }))
  deps.state.converge = async function* () {
    yield { desired: 30, running: 29, phase: 'rolling', slots }
    yield { desired: 30, running: 30, phase: 'converged', slots }
  }
  t.equal(await run(deps, 'service create --name web -- x'), 0)
  const [first, second] = deps.err().split('\u001b[22A\u001b[J')
  const drawn = (first ?? '').split('\n')
  t.equal(drawn.length, 23, 'heading, 20 slots, the rest in one line, and the end')
  t.match(drawn[0], /^web {2}29\/30 {2}█+░ {2}/)
  t.match(drawn[1], /web\.30 {2}pending: a reason far .*…/, 'the pending slot comes first, truncated to the terminal width')
  t.equal(drawn[21], '  and 10 more')
  t.match(second, /^web {2}30\/30/)
})

t.test('-q waits in silence and prints the id', async (t) => {
  const deps = fakeDeps()
  t.equal(await run(deps, 'service create -q --name web -- x'), 0)
  t.equal(deps.err(), '')
  t.equal(deps.out(), 'id-web\n')
})

t.test('JSON output has the service and the wait result in one object, and messages stay on stderr', async (t) => {
  const deps = fakeDeps()
  t.equal(await run(deps, 'service create --format json --name web -- x'), 0)
  t.match(JSON.parse(deps.out()), { id: 'id-web', name: 'web', running: 1, desired: 1, converged: true, tookMs: 0 })
  t.match(deps.err(), /web\.1 running m1/)
  const detached = fakeDeps()
  await run(detached, 'service create --format json --detach --name web -- x')
  t.match(JSON.parse(detached.out()), { name: 'web', converged: false })
})

t.test('restart attempts that are used up exit 4 and name the logs of the failing task', async (t) => {
  const deps = fakeDeps()
  deps.state.converge = failing(
    new SkeinError('ERR_SKEIN_TASKS_EXHAUSTED', 'bad: gave up on bad.1', { task: fakeTask('bad', 1) }),
  )
  t.equal(await run(deps, 'service create --name bad -- false'), 4)
  t.equal(
    deps.err(),
    'bad.1 failed m1: exit code 1\nlogs of the failing task: skein task logs id-bad.1.1\n✖ ERR_SKEIN_TASKS_EXHAUSTED: bad: gave up on bad.1\n',
  )
  t.equal(deps.out(), '')
})

t.test('no logs are suggested for a task that never started', async (t) => {
  const deps = fakeDeps()
  const task = fakeTask('bad', 1, { observed: 'rejected' })
  deps.state.converge = failing(new SkeinError('ERR_SKEIN_TASKS_EXHAUSTED', 'bad: gave up on bad.1', { task }))
  t.equal(await run(deps, 'service create --name bad -- false'), 4)
  t.notMatch(deps.err(), /task logs/)
})

t.test('--timeout is passed to the API, and a service that does not converge in time exits 124', async (t) => {
  const deps = fakeDeps()
  deps.state.converge = failing(
    new SkeinError('ERR_SKEIN_NOT_CONVERGED', 'web: 0 of 1', { service: 'web', running: 0, desired: 1 }),
  )
  t.equal(await run(deps, 'service create --timeout 30s --name web -- x'), 124)
  t.match(deps.state.calls, [
    { method: 'services.create' },
    { method: 'follow', args: [[{ type: 'converged', service: 'id-web' }], { deadlineMs: 30_000 }] },
  ])
  t.equal(deps.clock.waiting(), 0, 'no timer is left')
})

t.test('Ctrl-C stops following, says that the service goes on, and exits 130', async (t) => {
  const deps = fakeDeps()
  deps.state.converge = async function* (_service, signal) {
    yield { desired: 1, running: 0, phase: 'rolling', slots: [] }
    deps.signal('SIGINT')
    signal?.throwIfAborted()
  }
  t.equal(await run(deps, 'service create --name web -- x'), 130)
  t.match(deps.err(), /web continues in the background; nothing is undone[\s\S]*ERR_SKEIN_ABORTED: interrupted by SIGINT/)
})

t.test('a call that ignores its signal is abandoned at Ctrl-C, at a second Ctrl-C, and after --timeout', async (t) => {
  const endless = async function* (): AsyncGenerator<Progress> {
    yield { desired: 1, running: 0, phase: 'rolling', slots: [] }
    await new Promise(() => undefined)
  }
  const cases: readonly (readonly [line: string, action: (deps: ReturnType<typeof fakeDeps>) => void, exit: number])[] = [
    [
      'one Ctrl-C',
      (deps) => {
        deps.signal('SIGINT')
        deps.clock.advance(1_000)
      },
      130,
    ],
    [
      'two Ctrl-C',
      (deps) => {
        deps.signal('SIGINT')
        deps.signal('SIGINT')
      },
      130,
    ],
    [
      'the time limit',
      (deps) => {
        deps.clock.advance(5_500)
        deps.clock.advance(1_000)
      },
      124,
    ],
  ]
  for (const [name, action, exit] of cases) {
    const deps = fakeDeps()
    deps.state.converge = () => {
      queueMicrotask(() => action(deps))
      return endless()
    }
    t.equal(await run(deps, 'service create --timeout 5s --name web -- x'), exit, name)
  }
})

function failing(error: Error): () => AsyncIterable<Progress> {
  return async function* () {
    yield { desired: 1, running: 0, phase: 'rolling', slots: [{ slot: 1, state: 'failed', node: 'm1', why: 'exit code 1' }] }
    throw error
  }
}

t.test('--secret and --config are understood in Docker’s long form', async (t) => {
  const uses = async (...flags: readonly string[]): Promise<unknown> => {
    const deps = fakeDeps()
    const code = await run(deps, `service create --name web --detach ${flags.join(' ')} -- node server.mjs`)
    const [call] = deps.state.calls
    return call === undefined ? `${code} ${deps.err()}` : (call.args[0] as { readonly task: object }).task
  }
  t.match(await uses('--secret source=a', '--secret source=b,target=key.pem', '--secret src=c,mode=0400', '--secret d'), {
    secrets: ['a', { secret: 'b', target: 'key.pem' }, 'c', 'd'],
  })
  t.match(await uses('--config source=a,target=/etc/a.conf,mode=444', '--config b=/etc/b.conf'), {
    configs: [
      { config: 'a', target: '/etc/a.conf' },
      { config: 'b', target: '/etc/b.conf' },
    ],
  })
  const rejections = [
    ['--secret target=x', /--secret target=x: add source=NAME, the secret/],
    ['--secret source=a,uid=103', /uid: files belong to the user that the peer and its tasks run as; leave it out/],
    ['--secret source=a,mode=0444', /mode: files of secrets have 0400 and no other/],
    ['--config source=a,mode=600', /mode: files of configs have 0444 and no other/],
    ['--config source=a,mode=888', /Expected permission bits/],
    ['--config source=a,color=red', /expected source=NAME,target=PATH,mode=0444, got color=red/],
    ['--config source=a,target=', /expected a value in target=/],
    ['--config source=a,', /expected a value in/],
  ] as const
  for (const [flag, message] of rejections) t.match(await uses(flag), new RegExp(`^2 [^]*${message.source}`), flag)
})
