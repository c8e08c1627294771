/**
 * Operations for the pairwise tests in which an app uses the key-value store and pub/sub topics. Only a fault can disturb these,
 * so one shape (service configuration) is enough.
 *
 * `meanwhile` runs the overlapping operation, `operator.insist` retries a call until it succeeds, and `checker.finds` reports a
 * violation.
 */
import { CallQueue } from '../../../../lib/control/client/connection/call-queue.js'
import { WriteBatcher } from '../../../../lib/control/client/connection/write-batcher.js'
import { clusterOver } from '../../../support/cluster-over.js'
import type { Operation } from './operation.js'

const lifetimesMs = [1_000, 1_500, 2_000, 3_000, 5_000]
/** A key may stay readable for a second after it expires, and the response takes some time too. */
const graceMs = 1_300

export const apps = {
  /** Writes keys with and without a TTL in batches. The former must expire on time, and the latter must survive. */
  sessions: {
    methods: ['kv.put', 'kv.writes'],
    shape: 'start-first',
    async play(sim, meanwhile) {
      const { operator, checker, terminal, time } = sim
      const { kv } = clusterOver(new WriteBatcher(terminal.caller, time.clock), time.clock)
      const readUntilGone = async (key: string, endMs: number): Promise<void> => {
        for (; (await operator.insist(() => kv.get(key))) !== undefined; await sim.sleep(200))
          if (time.nowMs > endMs + graceMs) return checker.finds({ promise: 'evidence', text: `${key} is read after its end` })
      }
      const visit = async (ttlMs: number) => {
        const [token, cart] = [`token${sim.serial()}`, `cart${sim.serial()}`]
        await operator.insist(() => Promise.all([kv.put(token, 'valid', { ttlMs }), kv.put(cart, cart)]))
        return { cart, ended: readUntilGone(token, time.nowMs + ttlMs) }
      }
      sim.record('an app writes tokens and carts, all at once')
      const visits = await Promise.all(lifetimesMs.map(visit))
      await Promise.all([meanwhile(), ...visits.map(({ ended }) => ended)])
      for (const { cart } of visits)
        if ((await operator.insist(() => kv.getText(cart))) !== cart) checker.finds({ promise: 'data', text: `${cart} is lost` })
    },
  },
  /** Starts 300 puts at once. Every acknowledged put must be stored. */
  burst: {
    methods: ['kv.put', 'kv.writes'],
    shape: 'start-first',
    async play(sim, meanwhile) {
      const { operator, checker, terminal, time } = sim
      const { kv } = clusterOver(new CallQueue(new WriteBatcher(terminal.caller, time.clock), time.clock), time.clock)
      const [prefix, acknowledged] = [`burst${sim.serial()}/`, new Set<string>()]
      const attempt = { label: 'a put of a burst', sinceMs: time.nowMs, about: prefix }
      const put = (key: string) =>
        kv.put(key, key).then(
          () => acknowledged.add(key),
          (error) => operator.failed(attempt, error),
        )
      sim.record('an app starts more puts than may be in flight')
      await Promise.all([...Array.from({ length: 300 }, (_, at) => put(prefix + at)), meanwhile()])
      await operator.insist(async () => {
        for await (const { key } of kv.list(prefix)) acknowledged.delete(key)
      })
      if (acknowledged.size > 0) checker.finds({ promise: 'data', text: `${acknowledged.size} acknowledged puts are lost` })
    },
  },
  /** A subscriber must receive every message, or be told through `onGap` that it may have missed some. */
  broadcasts: {
    methods: ['topics.send', 'topics.poll'],
    shape: 'start-first',
    async play(sim, meanwhile) {
      const { operator, checker, terminal, time } = sim
      const [app, topic] = [clusterOver(terminal.caller, time.clock), `news${sim.serial()}`]
      const unseen = new Set(Array.from({ length: 20 }, (_, at) => at))
      let hasGap = false
      using messages = app.subscribe<number>(topic, { onGap: () => (hasGap = true) })
      const read = async (): Promise<void> => {
        for await (const message of messages) unseen.delete(message)
      }
      const send = async (): Promise<void> => {
        for (const message of Array.from(unseen)) {
          await operator.insist(() => app.broadcast(topic, message))
          await sim.sleep(200)
        }
      }
      sim.record('an app broadcasts steadily')
      void read()
      await Promise.all([send(), meanwhile()])
      if (!(await sim.within(60_000, () => hasGap || unseen.size === 0)))
        checker.finds({ promise: 'data', text: `${unseen.size} broadcasts are lost without a call of onGap` })
    },
  },
} satisfies Record<string, Operation>
