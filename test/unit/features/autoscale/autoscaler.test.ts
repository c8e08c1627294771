/**
 * Tests the leader's autoscaler against a stubbed store and proxies. Before it scales a service to zero (`sleep`), it polls the
 * proxies for their idle time (`ask`), and then has them hold new connections (`hold`).
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { silentLogger } from '../../../../lib/base/logger.js'
import { Autoscaler } from '../../../../lib/features/autoscale/autoscaler.js'
import { noTraffic } from '../../../../lib/model/tasks/usage.js'
import type { ProxyRequest } from '../../../../lib/protocol/contract/peers/proxy.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { ScalingCluster } from '../../control/orchestrator/autoscale/scaling-cluster.js'
import { VirtualClock } from '../../control/orchestrator/virtual-clock.js'

/**
 * Each row has a title, the idle times in ms that the proxies report in turn, and the expected steps. The service may sleep after
 * 5 s without traffic. A second `ask` cancels the hold.
 */
const cases = [
  ['the proxies hold new clients before a service sleeps', [9_000, 9_000], 'ask hold sleep'],
  ['a busy service is not held', [0], 'ask'],
  ['a client that has come since the first answer ends the hold', [9_000, 0], 'ask hold ask'],
  ['a proxy that does not confirm the hold keeps the service awake', [9_000], 'ask hold ask'],
] as const

for (const [name, responses, expected] of cases)
  t.test(name, async (t) => {
    const [cluster, clock] = [new ScalingCluster({ min: 0, max: 1, downAfterMs: 5_000 }), new VirtualClock()]
    const steps: string[] = []
    const store = {
      view: () => cluster.tables,
      time: { peek: () => cluster.nowMs },
      onChange: () => () => undefined,
      async submit([op]: readonly [Op]) {
        steps.push('sleep')
        cluster.apply(op)
      },
    }
    const callAll = async (request: ProxyRequest) => {
      const idleMs = responses.slice(steps.length, steps.length + 1)
      steps.push(request.type === 'idle' && request.holdMs ? 'hold' : 'ask')
      return [...cluster.tables.nodes()].map((node) => ({ node, idleMs }))
    }
    const usage = { of: () => ({ traffic: noTraffic, unreportedNodes: 0, ageMs: 0 }), unreported: () => [] }
    const controller = new Autoscaler({
      reports: () => undefined,
      store: store as never,
      clock,
      logger: silentLogger,
      proxies: { callAll },
      usage,
    }).loop
    controller.start()
    await clock.advance(7_000)
    await controller.stop()
    t.equal(steps.join(' '), expected)
  })

// The load calls for more replicas, but every write fails. Each row has a title, the write's error, and the error that the
// autoscaler must report.
for (const [name, error, expected] of [
  ['a replica count that keeps failing to be stored is reported as a persistent error', new TypeError('broken'), 'broken'],
  [
    'a replica count that a quota rejects is not reported as an error',
    new SkeinError('ERR_SKEIN_OVER_QUOTA', 'full', {} as never),
    undefined,
  ],
] as const)
  t.test(name, async (t) => {
    const [cluster, clock] = [new ScalingCluster({ min: 1, max: 5, requestsPerSecond: 10 }), new VirtualClock()]
    const submit = t.captureFn(() => Promise.reject(error))
    const store = { view: () => cluster.tables, time: { peek: () => cluster.nowMs }, onChange: () => () => undefined, submit }
    const traffic = { ...noTraffic, requestsPerSecond: 100 }
    const usage = { of: () => ({ traffic, unreportedNodes: 0, ageMs: 0 }), unreported: () => [] }
    const controller = new Autoscaler({
      reports: () => undefined,
      store: store as never,
      clock,
      logger: silentLogger,
      proxies: {} as never,
      usage,
    }).loop
    controller.start()
    await clock.advance(90_000)
    await controller.stop()
    t.ok(submit.calls.length > 3)
    t.equal(controller.health.lastingError, expected)
  })
