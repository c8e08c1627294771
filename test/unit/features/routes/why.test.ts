/**
 * Tests steps of diagnosing why a URL does not work: whether its host name resolves to the nodes, whether the caller can
 * connect to those addresses, and whether the tasks listen.
 */
import t from 'tap'
import { evaluateName, isAt } from '../../../../lib/features/routes/name-step.js'
import { type WalkDeps, walkUrl } from '../../../../lib/features/routes/walk-url.js'
import { type ConnectAttempt, withConnection } from '../../../../lib/features/routes/why.js'
import type { PathStep } from '../../../../lib/protocol/contract/routes.js'
import { RolloutSimulation } from '../../control/orchestrator/rollout/simulation.js'

/**
 * Returns the name of the broken step, or else the state of the step `listening node`, which includes the connection test.
 * @param outcomes One for each address. `silent` is a timeout, `untried` means no route or no time left, and `own` is the
 * caller's own address, which tests no firewall.
 * @param name The state of the DNS step. `warning` stands for a name that resolves to no node.
 * @param reason That of the last step. A service that is `asleep` (scaled to zero) is not tried, because that would wake it.
 */
async function resultOf(
  outcomes: readonly ConnectAttempt['outcome'][],
  name: PathStep['state'] = 'ok',
  reason?: PathStep['reason'],
) {
  const steps: PathStep[] = [
    { step: 'name', state: name, text: '' },
    { step: 'listening node', state: 'ok', text: '' },
    { step: 'route', state: 'ok', text: '', reason: { code: 'published-port', port: 80, service: 'web' } },
    { step: 'healthy task', state: 'ok', text: '', ...(reason && { reason }) },
  ]
  const attempt = async (address: string) => ({ address, outcome: address }) as ConnectAttempt
  const response = await withConnection({ url: '', steps }, outcomes, 80, attempt)
  return response.broken?.step ?? (response.steps[1]?.unknown ? 'unknown' : response.steps[1]?.state)
}

t.test("the caller's connection is good, bad or unknown", async (t) => {
  t.equal(await resultOf(['open']), 'ok')
  t.equal(await resultOf(['silent']), 'listening node')
  t.equal(await resultOf(['refused', 'untried']), 'listening node')
  t.equal(await resultOf(['open', 'silent']), 'warning')
  t.equal(await resultOf(['open', 'untried']), 'unknown')
  t.equal(await resultOf(['own']), 'unknown')
  t.equal(await resultOf(['silent'], 'warning'), 'unknown', 'a router may forward only from outside')
  t.equal(await resultOf(['open'], 'ok', { code: 'asleep', service: 'web', canWake: true }), 'unknown')
})

t.test('every address of a name must lead to a node, perhaps through NAT', async (t) => {
  // `address` is what the node advertises, and `addresses` are those on which its proxy listens.
  const h1 = { node: { name: 'h1', address: '203.0.113.1:7470' }, addresses: ['127.0.0.1', '10.0.0.1'] }
  t.ok(isAt(h1, '203.0.113.1'))
  t.notOk(isAt({ ...h1, addresses: ['127.0.0.1'] }, '203.0.113.1'), 'a port on loopback')
  t.equal(evaluateName('a.test', ['203.0.113.1', '10.0.0.1'], [h1]).state, 'ok')
  t.equal(evaluateName('localhost', ['::1', '127.0.0.1'], [h1]).state, 'ok')
  t.match(evaluateName('a.test', ['203.0.113.9'], []), { state: 'warning', text: /NAT/ })
  const addresses = ['203.0.113.1', '2001:db8::1']
  const stale = evaluateName('a.test', addresses, [h1])
  t.match(stale, { state: 'warning', text: /no node listens at 2001:db8::1;.*Let's Encrypt/ })
  const steps: PathStep[] = [stale, { step: 'listening node', state: 'ok', text: '' }]
  const { broken } = await withConnection({ url: '', steps }, addresses, 80, async (address) => ({ address, outcome: 'silent' }))
  t.equal(broken?.step, 'listening node', 'a closed port is still reported after a DNS warning')
})

t.test('tasks beyond the limit on probes do not count as listening, so no tunnel is blamed', async (t) => {
  const deps = {
    view: new RolloutSimulation({ replicas: 40 }).tables,
    visibility: { namespace: 'default' },
    proxies: { call: async (node: unknown) => ({ node, problem: 'nobody listens' }) },
    isUndiallable: () => false,
    load: () => undefined,
    errorsOf: () => undefined,
  } as unknown as WalkDeps
  const steps = await walkUrl(deps, { scheme: 'http', host: 'web', port: 80, path: '/' }, [])
  t.match(steps.at(-1), { step: 'port', state: 'broken' })
})
