/** Tests pub/sub topics, whose messages the leader relays. A "gap" notifies a subscriber that it may have missed messages. */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { topicsClient } from '../../../../lib/features/topics/client.js'
import { TopicRelays, topicHandlers } from '../../../../lib/features/topics/handlers.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { backlogMax, messageBytesMax } from '../../../../lib/model/apps/topic.js'
import { type ControlCaller, unknownOutcome } from '../../../../lib/protocol/contract/control.js'
import { readParams } from '../../../../lib/protocol/contract/read-params.js'

const inDefault = (head: object) => ({ ...head, namespace: 'default' }) as never

/** The real client and relay, without a network. While `isFailing` is set, each send is retried on a new leader. */
function open() {
  const clock = new ManualClock()
  const leader = { term: 1, over: new AbortController(), isFailing: false }
  const store = { view: () => ({ cluster: {}, nodes: () => [] }) } as never
  const [deps, relays] = [{ store, clock, term: () => leader.over.signal }, [] as TopicRelays[]]
  const ready = async () => (relays[leader.term] ??= new TopicRelays(deps, leader.term))
  const handlers = topicHandlers({ ready, page: async () => null })
  const call: (method: keyof typeof handlers, params: never, head: never) => Promise<unknown> = async (method, params, head) => {
    if (method === 'topics.send' && leader.isFailing) {
      await handlers[method](params, inDefault(head))
      await setImmediate()
      leader.over.abort()
      Object.assign(leader, { term: leader.term + 1, over: new AbortController() })
    }
    return await handlers[method](readParams(method, params) as never, inDefault(head))
  }
  const { broadcast, subscribe } = topicsClient({ caller: { call } as unknown as ControlCaller, clock })
  // Subscribes, and returns a function that ends the subscription and returns the messages and gaps received.
  const listen = (topic: string) => {
    const seen: unknown[] = []
    const subscription = subscribe(topic, { onGap: () => seen.push('gap') })
    return async () => {
      await broadcast(topic, 'end')
      await setImmediate()
      for await (const message of subscription) {
        if (message === 'end') break
        seen.push(message)
      }
      return seen
    }
  }
  return { leader, broadcast, subscribe, listen }
}

t.test('a message that is retried on the next leader arrives once', async (t) => {
  const { leader, broadcast, listen } = open()
  const read = listen('a')
  leader.isFailing = true
  await broadcast('a', 1)
  leader.isFailing = false
  await broadcast('a', 2)
  t.strictSame(await read(), [1, 'gap', 2])
})

t.test('a subscription gets later messages only, and no aborted ones', async (t) => {
  const { broadcast, listen } = open()
  const early = listen('a')
  await broadcast('b', 'before')
  const late = listen('b')
  await t.rejects(broadcast('b', 'aborted', { signal: AbortSignal.abort() }), { code: 'ERR_SKEIN_ABORTED' })
  await broadcast('b', 'after')
  t.strictSame([await early(), await late()], [[], ['after']])
})

t.test('a fast sender is refused, and a slow reader loses the oldest messages of its own topic only', async (t) => {
  const { broadcast, listen } = open()
  const [flooded, quiet] = [listen('a'), listen('b')]
  const bytes = new Uint8Array(60_000)
  const fitting = Math.floor(backlogMax.bytes / bytes.length)
  const sent = Array.from({ length: fitting }, () => broadcast('a', bytes))
  await t.rejects(broadcast('a', bytes), { code: 'ERR_SKEIN_BUSY' })
  await Promise.all(sent)
  await broadcast('a', bytes)
  const seen = await flooded()
  t.strictSame([seen[0] === 'gap', seen.length, await quiet()], [true, fitting + 1, []])
})

t.test('ending an iterator releases a pending read', async (t) => {
  const iterator = open().subscribe('a')[Symbol.asyncIterator]()
  const pending = iterator.next()
  await iterator.return?.()
  t.equal((await pending).done, true)
})

t.test('a message may have 1 MiB', async (t) => {
  const { broadcast, listen } = open()
  const large = 'x'.repeat(messageBytesMax - 5)
  const read = listen('a')
  await Promise.all([1, large, 2].map((message) => broadcast('a', message)))
  await t.rejects(broadcast('a', `${large}x`), { code: 'ERR_SKEIN_TOO_LARGE' })
  t.strictSame(
    (await read()).map((message) => (message === large ? 'large' : message)),
    [1, 'large', 2],
  )
})

t.test('a broadcast with an unknown outcome does not call a retry safe', async (t) => {
  const call = () => Promise.reject(unknownOutcome('topics.send', 'id', undefined))
  const { broadcast } = topicsClient({ caller: { call } as unknown as ControlCaller, clock: new ManualClock() })
  await t.rejects(broadcast('news', 1), {
    code: 'ERR_SKEIN_OUTCOME_UNKNOWN',
    message: /^broadcast to news: .*deliver it twice; put an id in it/,
  })
})
