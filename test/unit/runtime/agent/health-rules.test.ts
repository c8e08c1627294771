/** Tests the rules by which a node derives a task's health from the results of its health check. */
import t from 'tap'
import { effectiveHealth, healthTimes, startAllowanceMs } from '../../../../lib/model/spec/health.js'
import { healthAfter, type TaskHealth } from '../../../../lib/runtime/agent/health-rules.js'

await t.test('probes, one a second, decide the health of a task', async (t) => {
  const times = healthTimes({ tcp: {}, intervalMs: 1_000, retries: 2, startPeriodMs: 3_000 })
  // Each character is one probe: `+` succeeds and `-` fails. Until the first success, failures in the start period of 3 s do not
  // count. Two counted failures in a row make a task unhealthy, and one makes a healthy task `failing`.
  const cases = {
    '----': 'starting',
    '-----': 'unhealthy',
    '----+': 'healthy',
    '+-': 'failing',
    '+-+-': 'failing',
    '+--': 'unhealthy',
  }
  for (const [probes, state] of Object.entries(cases)) {
    let health: TaskHealth = { state: 'starting' }
    for (const [index, probe] of probes.split('').entries()) {
      health = healthAfter(health, probe === '+' ? undefined : 'refused', (index + 1) * 1_000, times)
    }
    t.equal(health.state, state, probes)
  }
})

await t.test('by default a task has a minute to become healthy, however often it is probed', async (t) => {
  t.equal(startAllowanceMs(healthTimes({ tcp: {} })), 60_000)
  t.equal(startAllowanceMs(healthTimes({ tcp: {}, intervalMs: 100 })), 60_000)
})

await t.test("the spec adjusts, replaces or disables the image's check", async (t) => {
  const image = { command: ['check'], retries: 9 }
  t.same(effectiveHealth(undefined, image), image)
  t.same(effectiveHealth({ retries: 1 }, image), { command: ['check'], retries: 1 })
  t.same(effectiveHealth({ tcp: {} }, image), { tcp: {} })
  t.equal(effectiveHealth({ disabled: true }, image), undefined)
  t.equal(effectiveHealth({ retries: 1 }, undefined), undefined)
})
