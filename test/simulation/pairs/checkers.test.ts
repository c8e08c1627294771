/**
 * Tests that the checkers of the pairwise tests detect bugs, for the checks that no case in `once-failed.cases` has triggered.
 * Each test patches a bug into skein, runs one case on a simulated cluster, and expects a particular invariant (a promise) to be
 * violated.
 */
import t, { type Test } from 'tap'
import { SkeinError } from '../../../lib/base/errors.js'
import { ControlServer } from '../../../lib/control/manager/api/control-server.js'
import { Autoscaler } from '../../../lib/features/autoscale/autoscaler.js'
import { UsageWatch } from '../../../lib/features/usage/usage-watch.js'
import { Balancer, Catalog } from '../../../lib/runtime/discovery/index.js'
import { type Case, parseCases } from './case.js'
import { play } from './play.js'
import { names } from './simulation/shapes.js'

/**
 * Runs a case, and returns the name of the violated invariant, if any. A case is written
 * `SERVICE CONFIGURATION: OPERATION; NEXT OPERATION`. `shrink` enables autoscaling under low load, `neighbour` deploys in a new
 * namespace, and `app-fails` makes the app return errors for 15 s.
 */
async function violatedInvariant(text: string): Promise<string | undefined> {
  return (await play(parseCases(text)[0] as Case)).broken?.promise
}

function replace<Owner, Key extends keyof Owner>(t: Test, owner: Owner, key: Key, method: Owner[Key]): void {
  const original = owner[key]
  owner[key] = method
  t.teardown(() => {
    owner[key] = original
  })
}

/** Makes a control API method fail after it has taken effect. */
function rejectAfterwards(t: Test, method: string): void {
  const { carryOut } = ControlServer.prototype
  replace(t, ControlServer.prototype, 'carryOut', async function (this: ControlServer, ...call: Parameters<typeof carryOut>) {
    const response = await carryOut.apply(this, call)
    if (call[0] === method) throw new SkeinError('ERR_SKEIN_PRECONDITION', 'not now', { what: method })
    return response
  } as typeof carryOut)
}

t.test('a balancer that ignores a canary’s percentage violates the share invariant', async (t) => {
  replace(t, Catalog.prototype, 'service', () => undefined)
  t.equal(await violatedInvariant('stop-first: canary-abort; canary-promote'), 'share')
})

t.test('an autoscaler that does nothing violates the invariant that due work happens', async (t) => {
  replace(t, Autoscaler.prototype, 'round', () => undefined)
  t.equal(await violatedInvariant('start-first: shrink'), 'due')
})

t.test('an unexpected refusal to create a namespace violates the progress invariant', async (t) => {
  rejectAfterwards(t, 'namespaces.create')
  t.equal(await violatedInvariant('named-volume: neighbour'), 'progress')
})

t.test('a refused command that changes the service violates the settings invariant', async (t) => {
  // The manual scale of an autoscaled service is refused. The bug restarts the service first.
  const { carryOut } = ControlServer.prototype
  replace(t, ControlServer.prototype, 'carryOut', async function (this: ControlServer, ...call: Parameters<typeof carryOut>) {
    const [method, , context] = call
    if (method === 'services.scale')
      await carryOut.call(this, 'services.restart', { ref: names.service }, { ...context, requestId: 'planted' })
    return await carryOut.apply(this, call)
  } as typeof carryOut)
  t.equal(await violatedInvariant('named-volume: shrink; scale-up'), 'settings')
})

t.test("one host's fault excuses no outage on the others", async (t) => {
  // The bug: after the first retry of a request, no proxy finds a task for 4 s.
  const { pick } = Balancer.prototype
  let failedAtMs: number | undefined
  replace(t, Balancer.prototype, 'pick', function (this: Balancer, wanted, nowMs, tried) {
    if (tried?.size) failedAtMs ??= nowMs
    return failedAtMs !== undefined && nowMs < failedAtMs + 4_000 ? undefined : pick.call(this, wanted, nowMs, tried)
  })
  t.equal(await violatedInvariant('start-first: power-cut'), 'serving')
})

t.test('a problem list that omits errors, or never clears them, violates the alerting (candour) invariant', async (t) => {
  // Fix the error count from which alerts are raised: first none although the app fails, then all although it works.
  let errors = 0
  replace(t, UsageWatch.prototype, 'lastRequests', () => undefined)
  replace(t, UsageWatch.prototype, 'lately', () => ({ requests: 10, errors }))
  t.equal(await violatedInvariant('start-first: app-fails'), 'candour')
  errors = 10
  t.equal(await violatedInvariant('start-first: scale-up'), 'candour')
})
