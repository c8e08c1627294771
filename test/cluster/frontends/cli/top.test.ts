/**
 * Tests how `skein top` displays usage metrics. `run` executes the CLI in this process with a fake cluster and clock, and returns
 * the exit code.
 */
import { setImmediate as tick } from 'node:timers/promises'
import t from 'tap'
import { topLines } from '../../../../lib/frontends/cli/print/top-view.js'
import type { Usage } from '../../../../lib/index.js'
import { fakeCluster } from '../../../support/cli/fake-cluster.js'
import { type FakeDeps, fakeDeps, run } from '../../../support/cli/fake-deps.js'

const services = [
  { id: 'a', name: 'api', tasks: 1 },
  { id: 'w', name: 'web', tasks: 3, cpus: 0.415, memoryBytes: 2 ** 27, requestsPerSecond: 212.4, errorsPerSecond: 0 },
]
const metrics = { services, nodes: [], unreported: [], stale: false }

function depsWith(get: Usage['get'], tty: boolean): FakeDeps {
  const deps: FakeDeps = fakeDeps({
    tty,
    connect: async () => ({
      ...fakeCluster(deps.state, deps.clock),
      usage: { get } as Usage,
      async [Symbol.asyncDispose]() {},
    }),
  })
  return deps
}

t.test('in a pipe, top prints once: the busiest first, and a dash for what is not known', async (t) => {
  const deps = depsWith(async () => metrics, false)
  t.equal(await run(deps, 'top services'), 0)
  t.strictSame(deps.out().split('\n'), [
    'SERVICE  TASKS  CPU    MEMORY   REQ/S  ERR/S  P95  OPEN',
    'web      3      41.5%  128 MiB  212    0      -    -',
    'api      1      -      -        -      -      -    -',
    '',
  ])
})

t.test('on a terminal, top redraws until Ctrl-C, and shows no old figures after a failure', async (t) => {
  let calls = 0
  const deps = depsWith(async () => (++calls === 2 ? Promise.reject(new Error('no \x1b[31mleader')) : metrics), true)
  const ended = run(deps, 'top services')
  // Each redraw starts with the escape sequence that moves the cursor to the top left.
  const frames = () => deps.out().split('\x1b[H').slice(1)
  while (frames().length < 3) {
    await tick()
    deps.clock.advance(2_000)
  }
  deps.signal('SIGINT')
  t.equal(await ended, 130)
  t.match(frames(), [/web/, 'no metrics: no  [31mleader', /web/])
  t.notMatch(frames()[1], 'web')
})

t.test('the tables fit the screen, and say how many rows they leave out', async (t) => {
  const tasks = Array.from({ length: 50 }, (_, at) => ({ id: '', name: `web.${at}`, service: '', node: '', nodeName: 'm1' }))
  const lines = topLines({ services, tasks, unreported: ['w1'], stale: false }, { width: 30, height: 12 })
  t.strictSame([lines.length, lines[0], lines.at(-1)], [12, 'no metrics from w1', '… and 46 more'])
  t.ok(lines.every((line) => line.length <= 30))
})
