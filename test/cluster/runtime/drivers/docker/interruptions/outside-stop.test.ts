/**
 * Tests what becomes of a task whose container is signalled from outside. The engine is a mock that forces the worst order: the
 * unit's inspect finds the container stopped, and a restart starts it only once the unit waits for that.
 */
import { constants } from 'node:os'
import { PassThrough, Readable } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { type ContainerParts, ContainerUnit } from '../../../../../../lib/runtime/drivers/docker/container-unit.js'

const runOf = (run: number, Running: boolean) => ({
  Id: 'abc',
  State: {
    Running,
    Pid: Running ? run : 0,
    ExitCode: 0,
    StartedAt: `2026-01-0${run}T00:00:00Z`,
    FinishedAt: '2026-02-01T00:00:00Z',
  },
  Config: { StopSignal: 'SIGUSR1' },
  HostConfig: { NetworkMode: 'net' },
  NetworkSettings: { Networks: { net: { IPAddress: `10.0.0.${run}` } } },
})

/** A unit whose container has just exited with 0. `history` has the engine's events, such as `kill 15` with its signal. */
function exitedAfter(history: readonly string[]) {
  const events = new PassThrough()
  const emit = (event: string): void => {
    const [Action, signal] = event.split(' ')
    events.write(`${JSON.stringify({ Action, Actor: { Attributes: { signal } } })}\n`)
  }
  for (const event of history) emit(event)
  const container = { now: runOf(1, false), released: [] as string[], log: [] as string[], signals: [] as string[] }
  const engine = {
    socket: '/absent',
    async call(_method: string, _path: string, { query }: { query?: { signal: string } }) {
      if (query !== undefined) return container.signals.push(query.signal)
      return container.now.State.Running ? new Promise(() => {}) : { StatusCode: 0 }
    },
    read: async (path: string) => (path === '/containers/abc/json' ? container.now : undefined),
    stream: async (_method: string, path: string, { query }: { query: { since?: string } }) =>
      path === '/events'
        ? events
        : Readable.from(
            container.log
              .filter((line) => Date.parse(line.slice(0, 20)) >= Number(query.since ?? 0) * 1000)
              .map((line) => Buffer.from(line)),
          ),
  }
  const parts = {
    id: 'abc',
    engine,
    task: { spec: { limit: {}, container: { tty: true } } },
    logger: { warn() {} },
    entered() {},
    adviceOn: () => undefined,
    release: async (ending: string) => void container.released.push(ending),
  }
  const unit = new ContainerUnit(parts as unknown as ContainerParts).adopt(runOf(1, true) as never)
  return { unit, container, events, emit }
}

t.test('a task follows its container, although it has seen it stopped during docker restart', async (t) => {
  const { unit, container, emit } = exitedAfter(['start', 'kill 15', 'die', 'stop'])
  const followed = Promise.withResolvers<string>()
  unit.watchOutsideChanges((fault) => {
    if (fault === undefined) return followed.resolve('followed')
    container.now = runOf(2, true)
    emit('start')
  })
  t.equal(await Promise.race([followed.promise, unit.wait()]), 'followed')
  t.strictSame([unit.host, unit.pid, container.released], ['10.0.0.2', 2, []])
})

t.test('a followed log continues after docker restart, and has each line once', async (t) => {
  const { unit, container, emit } = exitedAfter(['start', 'kill 15', 'die', 'stop'])
  container.log.push('2026-01-01T00:00:00Z first\n')
  const lines = unit.logs({ follow: true })[Symbol.asyncIterator]()
  t.match(await lines.next(), { value: { text: 'first' } })
  const next = lines.next()
  container.log.push('2026-01-02T00:00:00Z second\n')
  container.now = runOf(2, true)
  emit('start')
  t.match(await next, { value: { text: 'second' } })
})

t.test('docker stop interrupts a task, even if its program exits with 0', async (t) => {
  const { unit, container, events } = exitedAfter(['start', 'kill 15', 'die', 'stop'])
  events.end()
  t.match(await unit.wait(), { code: 0, why: /stopped outside skein/, isInterrupted: true })
  t.strictSame(container.released, ['stopped'], 'that is no failed run of the container')
})

t.test('docker stop interrupts a task, even if the engine has forgotten the signal', async (t) => {
  const { unit, events, emit } = exitedAfter(['die'])
  while (events.readableLength > 0) await nextTurn()
  emit('stop')
  events.end()
  t.match(await unit.wait(), { code: 0, isInterrupted: true })
})

for (const signal of ['SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGUSR1'] as const)
  t.test(`docker kill with ${signal} interrupts a task that exits with 0, and whose stop signal is SIGUSR1`, async (t) => {
    const { unit, events } = exitedAfter(['start', `kill ${constants.signals[signal]}`, 'die'])
    events.end()
    t.match(await unit.wait(), { code: 0, why: /killed through Docker/, isInterrupted: true })
  })

t.test('a program that exits some time after a signal to reload has finished', async (t) => {
  const { unit, events } = exitedAfter(['start', 'kill 1', 'die'])
  events.end()
  t.strictSame(await unit.wait(), { code: 0 })
})

for (const [name, history, why] of [
  ['an exit', ['start', 'die'], /^$/],
  ['an exit long after the start', ['die'], /^$/],
  ['docker kill, which is named as the cause', ['start', 'kill 9', 'die'], /killed through Docker/],
  ['an exit that follows a harmless signal', ['start', 'kill 1', 'die'], /^$/],
  ['docker kill that follows a harmless signal', ['start', 'kill 1', 'kill 9', 'die'], /killed through Docker/],
] as const)
  t.test(`no restart is awaited after ${name}`, async (t) => {
    const { unit } = exitedAfter(history)
    unit.watchOutsideChanges(() => t.fail('it waits'))
    t.match((await unit.wait()).why ?? '', why)
  })

t.test('a process that docker restart starts during a stop gets the stop signal too', async (t) => {
  const { unit, container } = exitedAfter(['start', 'die'])
  void unit.stop(60_000)
  container.now = runOf(2, true)
  while (unit.pid !== 2) await nextTurn()
  t.strictSame(container.signals, ['SIGUSR1', 'SIGUSR1'])
})
