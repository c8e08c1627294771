/**
 * Tests the alert webhook: when problems (built-in alerts) are sent, retried and deduplicated, and how messages are formatted and
 * signed. `+a` means that the start of problem a was sent, and `-a` its end. A "notice" is the stored record that a start was
 * sent.
 */
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import * as fc from 'fast-check'
import t, { type Test } from 'tap'
import { MemoryStorage } from '../../../../lib/base/storage/memory-storage.js'
import { WebhookAnnouncer } from '../../../../lib/features/problems/webhook/announcer.js'
import { noticeOf } from '../../../../lib/features/problems/webhook/episodes.js'
import { LocalNotices } from '../../../../lib/features/problems/webhook/local-notices.js'
import { messageOfChanges } from '../../../../lib/features/problems/webhook/message.js'
import { postWebhook, webhookTimeoutMs } from '../../../../lib/features/problems/webhook/post.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { SentAlert } from '../../../../lib/model/problem.js'
import type { Problem } from '../../../../lib/protocol/contract/insight/problems.js'

function problem(id: string, more: Partial<Problem> = {}): Problem {
  return { id, kind: 'tasks', severity: 'warning', title: id, detail: '', remedy: 'mend it', since: new Date(0), ...more }
}

/** A leader, its store and a receiver, in steps of a second. */
class WebhookHarness {
  readonly received: string[] = []
  attempts = 0
  isReceiverUp = true
  isStoreUp = true
  severity: Problem['severity'] = 'warning'
  readonly #clock = new ManualClock()
  readonly #notices = new Map<string, SentAlert>()
  #announcer = this.#newAnnouncer()

  elect(): void {
    this.#announcer = this.#newAnnouncer()
  }

  /** Advances time while the `listed` problems exist. The `folded` ones exist too, but are merged into another entry. */
  async pass(seconds: number, listed: readonly string[] = [], folded: readonly string[] = []): Promise<void> {
    for (let left = seconds; left > 0; left--) {
      this.#clock.advance(1_000)
      this.#announcer.step(
        listed.map((id) => problem(id, { severity: this.severity })),
        new Set([...listed, ...folded]),
      )
      await this.#announcer.idle
    }
  }

  #newAnnouncer(): WebhookAnnouncer {
    return new WebhookAnnouncer({
      clock: this.#clock,
      noticeStore: {
        notices: () => [...this.#notices.values()],
        record: async (began, ended) => {
          if (!this.isStoreUp) throw new Error('no quorum')
          for (const notice of began) this.#notices.set(notice.id, notice)
          for (const id of ended) this.#notices.delete(id)
        },
      },
      send: async (changes) => {
        this.attempts++
        const values = changes.map((each) => (each.type === 'began' ? `+${each.problem.id}` : `-${each.notice.id}`))
        if (this.isReceiverUp) this.received.push(values.join(' '))
        return this.isReceiverUp
      },
    })
  }
}

t.test('a brief problem is not sent, and lasting ones share a message', async (t) => {
  const scene = new WebhookHarness()
  await scene.pass(9, ['brief'])
  await scene.pass(60, ['a', 'b'])
  await scene.pass(60, [], ['b'])
  t.same(scene.received, ['+a +b', '-a'], 'a problem that has become part of another has not ended')
})

t.test('a warning that turns critical is sent again, once', async (t) => {
  const scene = new WebhookHarness()
  // Each row has the severity, how long it lasts, and all messages so far. Five seconds are too brief to be sent.
  for (const [severity, seconds, expected] of [
    ['warning', 30, '+a'],
    ['critical', 5, '+a'],
    ['warning', 30, '+a'],
    ['critical', 30, '+a+a'],
    ['warning', 30, '+a+a'],
    ['critical', 30, '+a+a'],
  ] as const) {
    scene.severity = severity
    await scene.pass(seconds, ['a'])
    t.equal(scene.received.join(''), expected)
  }
  await scene.pass(30)
  t.equal(scene.received.join(''), '+a+a-a')
})

t.test('a problem that flaps for an hour costs a few messages', async (t) => {
  for (const [periodSeconds, messagesMax] of [
    [3, 2],
    [15, 4],
    [60, 8],
  ] as const) {
    const scene = new WebhookHarness()
    for (let passed = 0; passed < 3_600; passed += 2 * periodSeconds) {
      await scene.pass(periodSeconds, ['a'])
      await scene.pass(periodSeconds)
    }
    await scene.pass(601)
    t.match(scene.received.join(''), /^(\+a-a)+$/)
    t.ok(scene.received.length <= messagesMax, `${scene.received.length} with a period of ${periodSeconds} s`)
  }
})

t.test('a receiver that is down is tried about once a minute, and then learns what it has missed', async (t) => {
  const scene = new WebhookHarness()
  scene.isReceiverUp = false
  await scene.pass(30, ['a'])
  await scene.pass(600)
  t.ok(scene.attempts <= 16, `${scene.attempts} attempts`)
  scene.isReceiverUp = true
  await scene.pass(70)
  t.same(scene.received, ['+a', '-a'])
  scene.isReceiverUp = false
  await scene.pass(30, ['b'])
  await scene.pass(3_600)
  scene.isReceiverUp = true
  await scene.pass(70)
  t.same(scene.received, ['+a', '-a'], 'but not after an hour')
})

t.test('a delivery that cannot be recorded is not repeated', async (t) => {
  const scene = new WebhookHarness()
  scene.isStoreUp = false
  await scene.pass(30, ['a'])
  scene.isStoreUp = true
  await scene.pass(90, ['a'])
  await scene.pass(30)
  t.same(scene.received, ['+a', '-a'])
})

t.test('through elections and outages, each beginning is followed by exactly one end', async (t) => {
  const listed = fc.subarray(['a', 'b'])
  const phases = fc.array(fc.record({ seconds: fc.nat(40), listed, isUp: fc.boolean(), isElected: fc.boolean() }), {
    maxLength: 12,
  })
  const holds = fc.property(phases, async (all) => {
    const scene = new WebhookHarness()
    for (const { seconds, listed, isUp, isElected } of all) {
      if (isElected) scene.elect()
      scene.isReceiverUp = isUp
      await scene.pass(seconds, listed)
    }
    scene.isReceiverUp = true
    await scene.pass(300, ['b'])
    const signsOf = (id: string) =>
      scene.received
        .join(' ')
        .split(' ')
        .flatMap((word) => (word[1] === id ? word[0] : []))
        .join('')
    return /^(\+-)*$/.test(signsOf('a')) && /^(\+-)*\+$/.test(signsOf('b'))
  })
  await t.resolves(fc.assert(holds, { numRuns: 40 }))
})

t.test('the notice of a lost quorum outlives a restart, for the same receiver only', async (t) => {
  const [storage, notice] = [new MemoryStorage(), noticeOf(problem('quorum'))]
  await (await LocalNotices.open(storage, 'a')).record([notice])
  t.same((await LocalNotices.open(storage, 'b')).notices(), [])
  const reopened = await LocalNotices.open(storage, 'a')
  t.same(reopened.notices(), [notice])
  await reopened.record([])
  t.same((await LocalNotices.open(storage, 'a')).notices(), [])
})

t.test('a task’s output cannot inject chat markup, and a long message is truncated', async (t) => {
  const detail = `<!channel> @here [a](b)\n${'x'.repeat(900)}`
  const changes = Array.from({ length: 50 }, (_, at) => ({ type: 'began', problem: problem(`p${at}`, { detail }) }) as const)
  const { text, events } = JSON.parse(messageOfChanges(changes, { cluster: 'c', manager: 'm1', wallMs: 0 }))
  t.notMatch(text, /<|@here|\]\(/)
  t.equal(text.split('\n').length, 12)
  t.match(text, /mend it\nand 40 more/)
  t.same([events.length, events[0].problem.detail], [50, detail])
})

t.test('a command in a long message is whole, or left out', async (t) => {
  const command = '`skein volume restore shop_data --from URL --run 2027-01-01T00-00-00Z`'
  const change = { type: 'began', problem: problem('a', { detail: `${'x'.repeat(330)} ${command} restores it` }) } as const
  const textOf = (count: number) =>
    JSON.parse(messageOfChanges(Array(count).fill(change), { cluster: 'c', manager: 'm1', wallMs: 0 })).text
  t.match(textOf(3), command)
  t.notMatch(textOf(10), 'skein volume')
})

t.test(
  'a problem that closes without recovering is sent with its reason and no check mark, and otherwise the same fields',
  async (t) => {
    const end = { type: 'ended', notice: noticeOf(problem('a')), absentForMs: 0 } as const
    const { text, events } = JSON.parse(
      messageOfChanges([end, { ...end, reason: 'gone' }], { cluster: 'c', manager: 'm', wallMs: 0 }),
    )
    t.match(text, /^✅ Ended: a\n⚪ Closed: a \(gone\)\n/)
    t.strictSame(Object.keys(events[0]), ['type', 'problem', 'endedAt'])
    t.strictSame(events[1], { ...events[0], reason: 'gone' })
  },
)

async function receiver(t: Test, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close().closeAllConnections())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

t.test('a message is signed, and a failure has a reason without the URL', async (t) => {
  const [clock, hung] = [new ManualClock(), Promise.withResolvers<void>()]
  const host = await receiver(t, async (request, response) => {
    const { url, headers } = request
    const signature = `sha256=${createHmac('sha256', 's')
      .update(await text(request))
      .digest('hex')}`
    if (url === '/hang') hung.resolve()
    else if (url === '/reset') request.socket.destroy()
    else if (url === '/moved') response.writeHead(302, { location: '/' }).end()
    else
      response.writeHead(headers['x-skein-signature'] === signature && headers.authorization === 'Basic dTpw' ? 204 : 401).end()
  })
  const send = (url: string) => postWebhook({ url: `http://${url}`, secret: 's' }, '{"text":"ü"}', clock)
  t.equal(await send(`u:p@${host}/`), undefined)
  t.equal(await send(`${host}/`), 'the receiver responded with 401')
  t.equal(await send(`${host}/moved`), 'the receiver responded with 302')
  t.equal(await send(`${host}/reset`), 'the receiver cannot be reached: ECONNRESET')
  const slow = send(`${host}/hang`)
  await hung.promise
  clock.advance(webhookTimeoutMs)
  t.equal(await slow, 'the receiver did not respond within 5 s')
  t.equal(clock.pending, 0)
})
