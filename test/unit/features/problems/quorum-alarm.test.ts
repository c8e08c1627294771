/**
 * Tests which of five managers sends the webhook alerts when the quorum is lost and regained. There is no leader to do it during
 * the loss, but each alert must be sent only once.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { MemoryStorage } from '../../../../lib/base/storage/memory-storage.js'
import { type ReporterDeps, WebhookReporter } from '../../../../lib/features/problems/webhook/reporter.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { AlarmState } from '../../../../lib/protocol/contract/insight/problems.js'

const lost = {
  id: 'quorum',
  kind: 'quorum',
  severity: 'critical',
  title: 'Lost',
  detail: '',
  remedy: '',
  sinceMs: 0,
  isLive: true,
} as const

async function managers(t: Test) {
  const received: string[] = []
  const server = createServer(async (request, response) => {
    const { manager, events } = (await json(request)) as { manager: string; events: { type: string }[] }
    received.push(...events.map(({ type }) => `${type} ${manager}`))
    response.end()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const [clock, { signal }, reporters] = [new ManualClock(), new AbortController(), new Map<string, WebhookReporter>()]
  // Stands in for the detection of problems: it reports the lost quorum whenever there is no leader.
  const collector = {
    isLed: false,
    regainedAtMs: 0,
    lacksVoter: true,
    collect: () => (collector.isLed ? [] : [lost]),
    seenIds: () => [],
    endOf: () => undefined,
  }
  let [alive, leader] = [[] as string[], undefined as string | undefined]
  // What a manager tells the others: it has sent the alert (`raised`), it has a leader (`led`), or neither (`ready`).
  const stateOf = (node: string): AlarmState =>
    reporters.get(node)?.hasRaisedAlarm ? 'raised' : collector.isLed ? 'led' : 'ready'
  for (const node of 'abcde') {
    const deps: ReporterDeps = {
      clock,
      collector,
      node,
      store: { view: () => ({ notices: () => [] }) } as never,
      storage: new MemoryStorage(),
      stopping: signal,
      term: () => (node === leader ? signal : undefined),
      sender: () => ({ cluster: 'c', manager: node, wallMs: 0 }),
      spec: () => ({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }),
      alarmsOfOthers: async () => new Map(alive.filter((other) => other !== node).map((other) => [other, stateOf(other)])),
      sent() {},
    }
    reporters.set(node, await WebhookReporter.open(deps, 'receiver'))
  }
  /**
   * Runs one minute with only the named managers up, one letter each. With three or more, the last one leads. Resolves with the
   * new webhook events, each as its type and its sender.
   */
  return async (names: string): Promise<string> => {
    alive = [...names]
    leader = alive.length >= 3 ? alive.at(-1) : undefined
    Object.assign(collector, { isLed: leader !== undefined, regainedAtMs: clock.now(), lacksVoter: alive.length < 5 })
    for (let seconds = 0; seconds < 60; seconds++) {
      clock.advance(1_000)
      await Promise.all(alive.map(async (node) => await reporters.get(node)?.step()))
      await Promise.all(alive.map(async (node) => await reporters.get(node)?.idle))
    }
    return received.splice(0).join()
  }
}

t.test('only one survivor sends the alert and its resolution, even if a manager with a lower id returns meanwhile', async (t) => {
  const minute = await managers(t)
  t.same([await minute('bc'), await minute('ab'), await minute('abc')], ['began b', '', 'ended b'])
})

t.test('the next leader sends the resolution if the original sender stays down', async (t) => {
  const minute = await managers(t)
  t.same([await minute('ab'), await minute('bcde'), await minute('bcde')], ['began a', 'ended e', ''])
})

t.test('a start of all managers sends nothing', async (t) => {
  t.equal(await (await managers(t))('abcde'), '')
})
