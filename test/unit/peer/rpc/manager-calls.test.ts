/**
 * Tests how a manager fetches a task's logs from a worker, when the link (connection) to that worker is up, comes up late or
 * never does. `up` simulates a link coming up.
 */
import t from 'tap'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { LinkEvent } from '../../../../lib/overlay/transport/index.js'
import { managerCalls } from '../../../../lib/peer/rpc/manager-calls.js'

const line = { stream: 'stdout', at: new Date(0), text: 'a line' } as const

function setUp() {
  const clock = new ManualClock()
  const links = new Set<string>()
  const observers = new Set<(event: LinkEvent) => void>()
  const calls = managerCalls(
    {
      link: (node) => (links.has(node) ? ({} as never) : undefined),
      observe: (observer) => {
        observers.add(observer)
        return () => observers.delete(observer)
      },
      call: async () => undefined,
      async *stream(node) {
        if (!links.has(node)) throw new Error('there is no link')
        yield { ...line, beside: 'what a node may send, and nobody keeps' }
      },
    },
    clock,
  )
  const read = async (signal: AbortSignal): Promise<unknown[]> => {
    const lines: unknown[] = []
    for await (const line of calls.remoteLogs('w', 'task', { follow: false } as never, signal)) lines.push(line)
    return lines
  }
  const up = (node: string): void => {
    links.add(node)
    for (const observer of [...observers]) observer({ type: 'up', node, identity: {} as never, dialledAt: undefined })
  }
  return { clock, observers, read, up }
}
const never = new AbortController().signal

t.test('logs are requested at once over an existing link', async (t) => {
  const { up, read, clock } = setUp()
  up('w')
  t.same(await read(never), [line])
  t.equal(clock.pending, 0)
})

t.test('a log request waits a bounded time for a worker’s link, and cleans up', async (t) => {
  const { up, read, clock, observers } = setUp()
  const reading = read(never)
  await new Promise(setImmediate)
  up('another')
  up('w')
  t.same(await reading, [line])
  t.equal(clock.pending + observers.size, 0)

  const lost = setUp()
  const failing = t.rejects(lost.read(never), { message: /no connection/ })
  await new Promise(setImmediate)
  lost.clock.advance(1_500)
  await failing

  const left = setUp()
  const over = new AbortController()
  const ending = t.rejects(left.read(over.signal), { message: /no link/ })
  await new Promise(setImmediate)
  over.abort()
  await ending
  t.equal(left.clock.pending + left.observers.size, 0)
})
