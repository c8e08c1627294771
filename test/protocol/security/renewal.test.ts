import fc from 'fast-check'
import t from 'tap'
import { isKeyDue, lifetimes, renewalAtMs, renewalDelayMs, renewalWindow } from '../../../lib/protocol/security/index.js'

const hourMs = 3_600_000
const lifeMs = 90 * 24 * hourMs
const validity = { notBeforeMs: 0, notAfterMs: lifeMs }

t.test('renewal always falls in its window, which leaves more than 80 days', async (t) => {
  fc.assert(
    fc.property(
      fc.integer({ min: hourMs, max: 10 * lifeMs }),
      fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
      (life, chance) => {
        const at = renewalAtMs({ notBeforeMs: 1000, notAfterMs: 1000 + life }, chance) - 1000
        return at >= renewalWindow.from * life - 1 && at <= renewalWindow.to * life
      },
    ),
  )
  t.equal(renewalAtMs(validity, 0), lifeMs / 20)
  t.ok(lifetimes.nodeMs * (1 - renewalWindow.to) > 80 * 24 * hourMs)
})

t.test('weekly renewals change the key every 45 days', async (t) => {
  const weekMs = 7 * 24 * hourMs
  const issued = Array.from({ length: 45 }, (_, week) => week * weekMs)
  const changes = issued.filter((atMs) => isKeyDue({ notBeforeMs: atMs - hourMs, notAfterMs: atMs + lifeMs }, atMs + weekMs))
  t.equal(changes.length, 7)
})

t.test('the delay ends when renewal is due, and never exceeds a minute', async (t) => {
  t.equal(renewalDelayMs(validity, 0, 0, 0), 60_000)
  t.equal(renewalDelayMs(validity, 0, lifeMs / 20 - 5, 0), 5)
  t.equal(renewalDelayMs(validity, 0, lifeMs / 20, 0), 0)
  t.equal(renewalDelayMs(validity, 0, lifeMs * 2, 0), 0, 'also when it is long over')
})

t.test('a clock that jumps an hour either way moves the renewal by no more than that, and never past the end', async (t) => {
  for (const jump of [-hourMs, hourMs]) {
    let wall = 0
    let steps = 0
    for (; ; steps++) {
      const delay = renewalDelayMs(validity, 0.99, wall, 0)
      if (delay === 0) break
      wall += delay
      if (steps === 100) wall += jump
    }
    t.ok(wall >= lifeMs / 20 && wall <= 0.1 * lifeMs + hourMs, `after ${steps} looks`)
  }
})

t.test('failed renewals back off, but are retried several times before expiry', async (t) => {
  for (const life of [hourMs, 24 * hourMs, lifeMs]) {
    const span = { notBeforeMs: 0, notAfterMs: life }
    let now = 0.8 * life
    let tries = 0
    let last = 0
    while (now < life) {
      tries++
      const delay = renewalDelayMs(span, 0.99999, now, tries)
      t.ok(delay >= Math.min(last, 1000) && delay > 0)
      last = delay
      now += delay
    }
    t.ok(tries >= 3, `${tries} tries in the last fifth of ${life / hourMs} h`)
  }
})
