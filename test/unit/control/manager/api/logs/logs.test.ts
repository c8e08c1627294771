/** Tests `mergeLogs`, with which a manager merges the logs of several tasks, read from their nodes, into one stream. */
import t from 'tap'
import { SkeinError } from '../../../../../../lib/base/errors.js'
import { systemClock } from '../../../../../../lib/base/system.js'
import { type LogSources, mergeLogs } from '../../../../../../lib/control/manager/api/logs/merge-logs.js'
import type { Task } from '../../../../../../lib/model/tasks/task.js'
import type { LogLine } from '../../../../../../lib/protocol/contract/insight/logs.js'

type Line = Omit<LogLine, 'task' | 'node'>
const line = (atMs: number, text: string): Line => ({ stream: 'stdout', at: new Date(atMs), text })
const task = (slot: number, node: string | undefined): Task =>
  ({ service: 'service00001', slot, generation: 1, node, handle: slot }) as unknown as Task

/** Fake tasks and their logs. `appear` adds a task and notifies the listener, as a store would. */
function setUp(lines: Readonly<Record<string, AsyncIterable<Line> | Error>>, first: readonly Task[]) {
  const tasks = [...first]
  let listener = (): void => undefined
  const sources: LogSources = {
    store: {
      view: () => ({ node: (id: string) => ({ name: id.toUpperCase() }), taskById: () => tasks[0] }) as never,
      onChange: (action) => {
        listener = () => action([], 0)
        return () => {
          listener = () => undefined
        }
      },
    },
    clock: Object.assign(Object.create(systemClock), {
      after: (_ms: number, action: () => void) => systemClock.after(0, action),
    }),
    tasks: () => tasks,
    open: (_node, id) => {
      const found = lines[id]
      if (found === undefined || found instanceof Error) throw found ?? new Error(`no lines of ${id}`)
      return found
    },
  }
  return {
    sources,
    appear: (added: Task) => {
      tasks.push(added)
      listener()
    },
  }
}

async function* of(...all: Line[]): AsyncGenerator<Line> {
  yield* all
}
const texts = async (from: AsyncIterable<LogLine>): Promise<string[]> => {
  const found: string[] = []
  for await (const { node, text } of from) found.push(`${node} ${text}`)
  return found
}
const [first, second] = ['service00001.1.1', 'service00001.2.1']

t.test('the lines of several tasks come in the order of their times, and the stream ends', async (t) => {
  const { sources } = setUp(
    { [first as string]: of(line(1, 'a'), line(4, 'd')), [second as string]: of(line(2, 'b'), line(3, 'c')) },
    [task(1, 'n1'), task(2, 'n2')],
  )
  t.same(await texts(mergeLogs(sources, { follow: false }, undefined)), ['N1 a', 'N2 b', 'N2 c', 'N1 d'])
})

t.test('tail applies per task, so a noisy task does not hide the others', async (t) => {
  const { sources } = setUp({ [first as string]: of(line(1, 'a')), [second as string]: of(line(2, 'b'), line(3, 'c')) }, [
    task(1, 'n1'),
    task(2, 'n2'),
  ])
  t.same(await texts(mergeLogs(sources, { follow: false, tail: 2 }, undefined)), ['N1 a', 'N2 b', 'N2 c'])
})

t.test('an unreachable node is reported in a line, and the other logs still arrive', async (t) => {
  const { sources } = setUp({ [first as string]: new Error('the link is down'), [second as string]: of(line(2, 'b')) }, [
    task(1, 'n1'),
    task(2, 'n2'),
  ])
  const found = await texts(mergeLogs(sources, { follow: false }, undefined))
  t.equal(found.length, 2)
  t.ok(found.includes('N2 b'))
  t.match(
    found.find((text) => text.startsWith('N1')),
    /lines of service00001\.1\.1 on N1 are unavailable: the link is down/,
  )
})

t.test('unassigned tasks have no logs, and the stream ends if there are no tasks', async (t) => {
  const { sources } = setUp({}, [task(1, undefined)])
  t.same(await texts(mergeLogs(sources, { follow: false }, undefined)), [])
})

t.test('followed logs include new tasks until the signal aborts', async (t) => {
  const gate = Promise.withResolvers<void>()
  const endless = async function* (): AsyncGenerator<Line> {
    yield line(1, 'a')
    await gate.promise
  }
  const { sources, appear } = setUp({ [first as string]: endless(), [second as string]: of(line(2, 'b')) }, [task(1, 'n1')])
  const stop = new AbortController()
  const found: string[] = []
  for await (const { text } of mergeLogs(sources, { follow: true }, stop.signal)) {
    found.push(text)
    if (found.length === 1) appear(task(2, 'n2'))
    if (found.length === 2) stop.abort()
  }
  gate.resolve()
  t.same(found, ['a', 'b'])
})

t.test('a task that its node has not received yet is retried silently at the next change', async (t) => {
  const early = new SkeinError('ERR_SKEIN_NOT_FOUND', 'no task of that id on this node', { kind: 'task', ref: first })
  const lines: Record<string, AsyncIterable<Line> | Error> = { [first]: early }
  const { sources, appear } = setUp(lines, [task(1, 'n1')])
  t.same(await texts(mergeLogs(sources, { follow: false }, undefined)), [])
  const stop = new AbortController()
  const found = mergeLogs(sources, { follow: true }, stop.signal)[Symbol.asyncIterator]()
  const next = found.next()
  await new Promise((resolve) => setImmediate(resolve))
  lines[first] = of(line(1, 'a'))
  appear(task(2, undefined))
  t.match(await next, { value: { text: 'a' } })
  stop.abort()
  t.match(await found.next(), { done: true })
})

t.test('followed lines resume after a lost link, with one notice and each line once', async (t) => {
  const lost = new SkeinError('ERR_SKEIN_LINK_LOST', 'lost', { node: 'n1' })
  const early = new SkeinError('ERR_SKEIN_NOT_FOUND', 'not here yet', { kind: 'task', ref: first })
  const attempts = [[line(1, 'a'), lost], [lost], [early], [line(1, 'a'), line(1, 'b'), line(2, 'c')]]
  const tails: (number | undefined)[] = []
  const open: LogSources['open'] = async function* (_node, _task, { tail }) {
    tails.push(tail)
    for (const each of attempts.shift() ?? []) {
      if (each instanceof Error) throw each
      yield each
    }
  }
  const sources = { ...setUp({}, [task(1, 'n1')]).sources, open, isComplete: () => attempts.length === 0 }
  const notice = `N1 [skein] the lines of ${first} on N1 are unavailable: lost`
  t.same(await texts(mergeLogs(sources, { follow: true, tail: 1 }, undefined)), ['N1 a', notice, 'N1 b', 'N1 c'])
  t.same(tails, [1, undefined, undefined, undefined])
})

t.test('following the log of a completed job ends even if a node stays unreachable', async (t) => {
  const { sources } = setUp({ [first]: new SkeinError('ERR_SKEIN_LINK_LOST', 'lost', { node: 'n1' }) }, [task(1, 'n1')])
  t.match(await texts(mergeLogs({ ...sources, isComplete: () => true }, { follow: true }, undefined)), [/unavailable: lost/])
})

t.test('a reader that stops reading applies backpressure, so the buffer stays bounded', async (t) => {
  let written = 0
  const flood = async function* (): AsyncGenerator<Line> {
    for (;;) yield line(++written, 'x')
  }
  const { sources } = setUp({ [first as string]: flood() }, [task(1, 'n1')])
  const lines = mergeLogs(sources, { follow: true }, undefined)
  await lines.next()
  for (let tick = 0; tick < 5_000; tick++) await Promise.resolve()
  t.ok(written <= 2_100, `${written} lines were taken for one read`)
  await lines.return(undefined)
})

t.test('lines beyond the requested tail are discarded', async (t) => {
  async function* flood(): AsyncGenerator<Line> {
    for (let count = 0; count < 100_000; count++) yield line(count, `${count}`)
  }
  const { sources } = setUp({ [first as string]: flood() }, [task(1, 'n1')])
  t.same(await texts(mergeLogs(sources, { follow: false, tail: 2 }, undefined)), ['N1 99998', 'N1 99999'])
})
