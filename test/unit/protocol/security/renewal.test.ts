/**
 * Tests when a node renews its certificate: at a random point in the renewal window, between 5 and 10 % of its lifetime. The
 * arguments of `renewalDelayMs` are the validity period, a random fraction that picks that point, the current time, and the
 * number of failed attempts.
 */
import * as fc from 'fast-check'
import t from 'tap'
import {
  certificateLifetimes,
  isKeyDue,
  renewalAtMs,
  renewalDelayMs,
  renewalWindow,
} from '../../../../lib/protocol/security/index.js'

const hourMs = 3_600_000
const lifetimeMs = 90 * 24 * hourMs
const validity = { notBeforeMs: 0, notAfterMs: lifetimeMs }

t.test('renewal always falls in its window, which leaves more than 80 days', async (t) => {
  await fc.assert(
    fc.property(
      fc.integer({ min: hourMs, max: 10 * lifetimeMs }),
      fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
      (lifetime, chance) => {
        const at = renewalAtMs({ notBeforeMs: 1000, notAfterMs: 1000 + lifetime }, chance) - 1000
        return at >= renewalWindow.from * lifetime - 1 && at <= renewalWindow.to * lifetime
      },
    ),
  )
  t.equal(renewalAtMs(validity, 0), lifetimeMs / 20)
  t.ok(certificateLifetimes.nodeMs * (1 - renewalWindow.to) > 80 * 24 * hourMs)
})

t.test('weekly renewals change the key every 45 days', async (t) => {
  const weekMs = 7 * 24 * hourMs
  const issued = Array.from({ length: 45 }, (_, week) => week * weekMs)
  const changes = issued.filter((atMs) => isKeyDue({ notBeforeMs: atMs - hourMs, notAfterMs: atMs + lifetimeMs }, atMs + weekMs))
  t.equal(changes.length, 7)
})

t.test('the delay ends when renewal is due, and never exceeds a minute', async (t) => {
  t.equal(renewalDelayMs(validity, 0, 0, 0), 60_000)
  t.equal(renewalDelayMs(validity, 0, lifetimeMs / 20 - 5, 0), 5)
  t.equal(renewalDelayMs(validity, 0, lifetimeMs / 20, 0), 0)
  t.equal(renewalDelayMs(validity, 0, lifetimeMs * 2, 0), 0, 'an expired certificate is renewed at once')
})

t.test('a clock that jumps an hour either way moves the renewal by no more than that, and never past the end', async (t) => {
  for (const jump of [-hourMs, hourMs]) {
    let wallMs = 0
    let steps = 0
    for (; ; steps++) {
      const delay = renewalDelayMs(validity, 0.99, wallMs, 0)
      if (delay === 0) break
      wallMs += delay
      if (steps === 100) wallMs += jump
    }
    t.ok(wallMs >= lifetimeMs / 20 && wallMs <= 0.1 * lifetimeMs + hourMs, `after ${steps} looks`)
  }
})

t.test('failed renewals back off, but are retried several times before expiry', async (t) => {
  for (const lifetime of [hourMs, 24 * hourMs, lifetimeMs]) {
    const span = { notBeforeMs: 0, notAfterMs: lifetime }
    let now = 0.8 * lifetime
    let tries = 0
    let last = 0
    while (now < lifetime) {
      tries++
      const delay = renewalDelayMs(span, 0.99999, now, tries)
      t.ok(delay >= Math.min(last, 1000) && delay > 0)
      last = delay
      now += delay
    }
    t.ok(tries >= 3, `${tries} tries in the last fifth of ${lifetime / hourMs} h`)
  }
})
