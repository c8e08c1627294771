/**
 * Tests which RPC methods each role may call. An `operator` is a client with a manager's credentials, and an `app` is one with a
 * worker's. A `newcomer` has no certificate yet, a `returning` node has one from a retired root, and a `demoted` node still has a
 * manager's. `authorizeOutgoing` checks a call against the role of its receiver.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { installHandlers } from '../../../../lib/peer/rpc/peer-handlers.js'
import { authorize, authorizeNode, authorizeOutgoing, linkMethods } from '../../../../lib/protocol/contract/authorize.js'
import { methodNames } from '../../../../lib/protocol/contract/control.js'
import type { Identity, LinkRole } from '../../../../lib/protocol/security/index.js'

const names = [...linkMethods.keys()]
const roles: readonly LinkRole[] = ['manager', 'worker', 'operator', 'app', 'newcomer', 'returning', 'demoted']
const allowed = (role: LinkRole, method: string): boolean => typeof authorize(role, method) === 'string'

t.test('the permission table lists exactly the methods that peers handle', async (t) => {
  const handlers = new Map<string, never>()
  installHandlers(handlers as never, {} as never)
  t.strictSame([...handlers.keys()].sort(), names.toSorted())
  for (const method of methodNames) t.ok(linkMethods.get(`control.${method}`), method)
})

t.test('an unlisted method is denied to every role', async (t) => {
  for (const method of ['', 'control', 'control.', 'raft.vote', 'constructor', '__proto__', 'control.services.create.x'])
    for (const role of roles) t.match(authorize(role, method), { code: 'ERR_SKEIN_FORBIDDEN', detail: { role, verb: method } })
})

t.test('a worker may read, use the key-value store and act on its own node, but not administer the cluster', async (t) => {
  const may = [
    'control.status',
    'control.services.list',
    'control.logs',
    'control.watch',
    'control.kv.put',
    'session.open',
    'join.renew',
  ]
  for (const method of may) t.ok(allowed('worker', method), method)
  const mayNot = names.filter((method) =>
    /services\.(create|replace|scale|remove)|nodes\.(label|remove)|secrets|configs|invite|rotate|raft|agent/.test(method),
  )
  t.ok(mayNot.length >= 10)
  for (const method of mayNot) t.notOk(allowed('worker', method), method)
  t.match(authorize('worker', 'control.services.create'), { message: /manager’s/ }, 'the refusal names the remedy')
  const self: Identity = { node: 'node00000001', role: 'worker', cluster: 'c', key: 'k' }
  t.equal(authorizeNode(self, 'control.nodes.availability', 'node00000001'), undefined)
  t.match(authorizeNode(self, 'control.nodes.availability', 'node00000002'), {
    code: 'ERR_SKEIN_FORBIDDEN',
    message: /another node/,
  })
  t.equal(authorizeNode({ ...self, role: 'manager' }, 'control.nodes.availability', 'node00000002'), undefined)
})

t.test('an app has at most a worker’s rights, a newcomer may only join, and a returning node may only renew', async (t) => {
  for (const method of names) if (method.startsWith('control.') && allowed('app', method)) t.ok(allowed('worker', method), method)
  const rights = (role: LinkRole): string[] => names.filter((method) => allowed(role, method))
  t.strictSame(rights('newcomer').sort(), ['join.credential', 'join.join', 'join.managers', 'join.meet'])
  t.strictSame(rights('returning').sort(), ['join.managers', 'join.renew', 'join.trust'])
  t.strictSame(rights('demoted').sort(), ['join.managers', 'join.renew', 'join.trust'])
})

t.test('the refusal for a client with worker credentials explains how to reach a manager', async (t) => {
  const message =
    /^an app may not call control.nodes.role; a worker’s directory or join string .* --dir of a manager, or by --connect /
  t.match(authorize('app', 'control.nodes.role'), { message })
})

t.test('an operator may call operator methods but not peer methods', async (t) => {
  t.ok(allowed('operator', 'control.services.create'))
  for (const method of ['session.open', 'raft.snapshot', 'agent.logs', 'join.renew', 'join.join'])
    t.notOk(allowed('operator', method), method)
})

t.test('a non-manager is only sent calls that its own key would permit', async (t) => {
  const code = (role: LinkRole, method: string): string | undefined => authorizeOutgoing(role, method, 'operator')?.code
  for (const method of [...names, 'not.there']) t.equal(code('manager', method), undefined, method)
  const requested = names.filter((method) => code('worker', method) === undefined)
  const relayed = requested.filter((method) => method.startsWith('control.'))
  t.same(
    requested.filter((method) => !relayed.includes(method)),
    [
      'join.managers',
      'ingress.ticket',
      'bulk.read',
      'bulk.write',
      'agent.dial',
      'agent.engine',
      'agent.logs',
      'agent.proxy',
      'agent.report',
      'agent.shelf',
      'agent.task',
      'agent.usage',
    ],
  )
  for (const method of relayed) t.notOk(authorize('worker', method) instanceof SkeinError, method)
  t.equal(code('worker', 'control.secrets.create'), 'ERR_SKEIN_FORBIDDEN')
  for (const method of ['join.join', 'join.renew', 'join.trust', 'session.assignments', 'raft.snapshot'])
    t.equal(code('worker', method), 'ERR_SKEIN_NOT_LEADER', method)
  for (const role of ['returning', 'demoted'] as const) t.equal(code(role, 'control.status'), 'ERR_SKEIN_NOT_LEADER', role)
})

t.test('a caller that reaches a worker is redirected only if a manager would allow the call', async (t) => {
  const method = 'control.nodes.availability'
  t.match(authorizeOutgoing('worker', method, 'operator'), { code: 'ERR_SKEIN_NOT_LEADER', message: /ask by --dir of a manager/ })
  t.match(authorizeOutgoing('worker', method, 'app'), {
    code: 'ERR_SKEIN_FORBIDDEN',
    message: /^an app may not .* --dir of a manager/,
  })
  t.equal(authorizeOutgoing('worker', 'control.status', 'app'), undefined)
})
