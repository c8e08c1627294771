/**
 * Tests `ApiGate`, which authorises and validates every control API call and then routes it. A call's origin is the peer's own
 * process, a network link, or another manager that forwarded it. The principal is the caller's identity.
 */
import t from 'tap'
import { CallAdmission } from '../../../../../lib/control/manager/api/admission.js'
import type { ControlServer } from '../../../../../lib/control/manager/api/control-server.js'
import { ApiGate, type CallOrigin } from '../../../../../lib/control/manager/api/gate.js'
import { readParameters } from '../../../../../lib/peer/rpc/read-parameters.js'
import type { CallHead } from '../../../../../lib/protocol/contract/call.js'
import {
  type AnyMethod,
  type ControlCaller,
  isStream,
  methodNames,
  traitsOf,
} from '../../../../../lib/protocol/contract/control.js'
import {
  callEnvelope,
  callEnvelopeSchema,
  principalOf,
  streamEnvelope,
  streamEnvelopeSchema,
} from '../../../../../lib/protocol/contract/envelope.js'
import { accessPresets, type Principal, type RoleScopes } from '../../../../../lib/protocol/contract/principal.js'

const head = { requestId: 'r', deadlineMs: 1_000 }
const origins: readonly CallOrigin[] = ['process', 'link', 'forwarded']
const roles = ['manager', 'operator', 'worker', 'app', 'newcomer', 'returning', 'demoted'] as const

interface Arrival {
  readonly at: string
  readonly params: unknown
  readonly principal: Principal | undefined
}

/**
 * A gate whose fake destinations return their own name, and the parameters and principal that they received. `own` takes the
 * calls of this process, `server` is a manager's control server, `leader` executes a call without forwarding it, and `relay`
 * passes a call from a worker to a manager.
 */
function gateOf(role: 'manager' | 'worker' = 'manager'): ApiGate {
  const call =
    (at: string) =>
    async (_: string, params: unknown, { principal }: CallHead) => ({ at, params, principal })
  const stream = (at: string) =>
    async function* (_: string, params: unknown, _signal: unknown, { principal }: CallHead) {
      yield { at, params, principal }
    }
  const caller = (at: string) => ({ call: call(at), stream: stream(at) }) as unknown as ControlCaller
  const server = {
    call: call('server'),
    streamWhileLed: stream('server'),
    carryOut: call('leader'),
    audit: { failed: async () => undefined },
    carryOutStream: stream('leader'),
  }
  return new ApiGate({
    server: () => (role === 'manager' ? (server as unknown as ControlServer) : undefined),
    relay: caller('relay'),
    own: caller('own'),
    admission: new CallAdmission({ now: () => 0 }),
  })
}

async function sendThrough(
  gate: ApiGate,
  origin: CallOrigin,
  method: AnyMethod,
  params: unknown,
  principal: Principal,
): Promise<Arrival> {
  if (!isStream(method)) return (await gate.call(origin, method, params, { ...head, principal })) as unknown as Arrival
  return (await gate.stream(origin, method, params, undefined, { principal }).next()).value
}

t.test('from every origin, every method and stream refuses the roles that it does not name, and bad parameters', async (t) => {
  const wrong: string[] = []
  for (const method of methodNames)
    for (const origin of origins)
      for (const role of roles) {
        // The roles that the method's declaration allows. They get as far as the validation, which rejects these parameters.
        const scopes: RoleScopes = accessPresets[traitsOf(method).access]
        const code = await sendThrough(gateOf(), origin, method, { no: 'sense' }, { role, node: 'n1' }).catch(
          (error) => error.code,
        )
        if (code !== (scopes[role] ? 'ERR_SKEIN_INVALID_OPTION' : 'ERR_SKEIN_FORBIDDEN'))
          wrong.push(`${method} ${origin} ${role}`)
      }
  t.same(wrong, [])
})

t.test('calls and streams are routed by their origin, and keep their principal', async (t) => {
  const principal: Principal = { role: 'app', name: 'app at 127.0.0.1' }
  // The expected destination for each of `origins`, in order.
  const routes = { manager: ['own', 'server', 'leader'], worker: ['own', 'relay', 'relay'] }
  for (const role of ['manager', 'worker'] as const)
    for (const method of ['nodes.list', 'watch'] as const)
      t.same(
        await Promise.all(origins.map((origin) => sendThrough(gateOf(role), origin, method, {}, principal))),
        routes[role].map((at) => ({ at, params: {}, principal })),
      )
})

t.test('a worker acts on its own node only, even in its own process', async (t) => {
  const worker = gateOf('worker').callerAs(() => ({ role: 'worker', node: 'w1' }))
  await t.resolveMatch(worker.call('nodes.leave', { ref: 'w1' }, head), { principal: { role: 'worker', node: 'w1' } })
  // `by` names the node as which a call asks to act.
  for (const its of [head, { ...head, by: 'w2' }])
    await t.rejects(worker.call('nodes.leave', { ref: 'w2' }, its), { code: 'ERR_SKEIN_FORBIDDEN', message: /another node/ })
})

t.test('a manager’s process is an operator, unless it asks to act as its node', async (t) => {
  const manager = gateOf().callerAs(() => ({ role: 'manager', node: 'm1' }))
  const principalFor = async (its: CallHead) =>
    ((await manager.call('nodes.leave', { ref: 'w2' }, its)) as unknown as Arrival).principal
  t.same(await principalFor(head), { role: 'manager', node: undefined, name: 'm1' })
  t.same(await principalFor({ ...head, by: 'm1' }), { role: 'manager', node: 'm1', name: 'm1' })
})

t.test('restrictedTo is set from a restricted caller’s role, and a value that is already set is kept', async (t) => {
  // The gate adds `restrictedTo` so that a handler can limit what a non-operator may do. A worker that relays a client's call has
  // already set it to the client's role (`claimed`).
  const restriction = async (role: Principal['role'], claimed?: string) => {
    const params = { after: 0, sinceMs: 0, ...(claimed && { restrictedTo: claimed }) }
    return ((await sendThrough(gateOf(), 'link', 'events.list', params, { role })).params as { restrictedTo?: string })
      .restrictedTo
  }
  t.same(
    [
      await restriction('operator'),
      await restriction('app'),
      await restriction('worker', 'app'),
      await restriction('manager', 'app'),
    ],
    [undefined, 'app', 'app', 'app'],
  )
})

t.test('only a manager may forward a call on behalf of another principal', async (t) => {
  const principal: Principal = { role: 'operator', node: 'w9', name: 'operator at 10.0.0.9', from: '10.0.0.9' }
  const envelopes = [
    readParameters(callEnvelopeSchema, callEnvelope({}, { ...head, principal }, 'forwarded')),
    readParameters(streamEnvelopeSchema, streamEnvelope({}, { principal }, 'forwarded')),
  ]
  for (const claimed of envelopes) {
    t.same(principalOf({ role: 'manager', node: 'm2' }, '10.0.0.2:1', claimed), principal)
    t.same(principalOf({ role: 'worker', node: 'w1' }, '10.0.0.3:1', claimed), {
      role: 'worker',
      node: 'w1',
      name: 'w1',
      from: '10.0.0.3',
    })
    t.same(principalOf({ role: 'app', node: '' }, '10.0.0.4:1', claimed), {
      role: 'app',
      name: 'app at 10.0.0.4',
      from: '10.0.0.4',
    })
  }
})
