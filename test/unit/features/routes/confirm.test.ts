/**
 * Tests the wait for every node's proxy to confirm that it serves a service's routes: `confirmRoutes` on the manager, and
 * `unconfirmedRoutes` in the client.
 */
import t from 'tap'
import { unconfirmedRoutes } from '../../../../lib/control/client/waiting/routes.js'
import { confirmRoutes } from '../../../../lib/features/routes/confirm.js'
import type { Service } from '../../../../lib/index.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { Node } from '../../../../lib/model/nodes/node.js'

const nodeOf = (name: string, state = 'ready') => ({ id: name, name, state, description: {} }) as Node

/**
 * Each node's proxy reports a problem until its time in `readyAtMs`. A node without a time never responds. The returned
 * `problems` is '' if all have confirmed.
 */
async function confirm(nodes: readonly Node[], readyAtMs: Record<string, number>) {
  const clock = new ManualClock()
  const beganMs = clock.now()
  const requests = new Set<string>()
  const call = async (node: Node) => {
    requests.add(node.id)
    const atMs = readyAtMs[node.id] ?? (await new Promise<never>(() => {}))
    return { node, ...(clock.now() - beganMs < atMs && { problem: 'port 80 is in use' }) }
  }
  const deps = {
    clock,
    catalogEntry: () => undefined,
    proxies: { call },
    node: (id: string) => nodes.find((each) => each.id === id),
  }
  let problems: string | undefined
  void confirmRoutes(deps, nodes, { services: ['s'], withinMs: 10_000 }).then((found) => (problems = found))
  for (await new Promise(setImmediate); problems === undefined; await new Promise(setImmediate)) clock.advance(25)
  return { problems, tookMs: clock.now() - beganMs, requests: [...requests] }
}

t.test('confirmed routes cost no wait, and nodes that are down or have never registered are not asked', async (t) => {
  const nodes = [nodeOf('a'), nodeOf('down', 'down'), { ...nodeOf('new', 'unknown'), description: undefined }]
  t.strictSame(await confirm(nodes, { a: 0 }), { problems: '', tookMs: 0, requests: ['a'] })
})

t.test('the wait ends soon after the last proxy confirms', async (t) => {
  const { problems, tookMs } = await confirm([nodeOf('a'), nodeOf('b')], { a: 0, b: 700 })
  t.strictSame([problems, tookMs >= 700 && tookMs <= 1_100], ['', true])
})

t.test('at the limit, each node without a confirmation is named with its reason', async (t) => {
  t.match(await confirm([nodeOf('a'), nodeOf('b'), nodeOf('c')], { a: 0, b: 60_000 }), {
    problems: 'node b: port 80 is in use; node c: it did not respond in time',
    tookMs: 10_000,
  })
})

t.test('a client asks only about routes, and turns an error into a warning', async (t) => {
  const web = { id: 'id', name: 'web', spec: { routes: [{ host: 'web.test' }] } } as unknown as Service
  const failing = (error: Error) => ({ call: () => Promise.reject(error) })
  const lost = failing(new Error('no leader'))
  t.equal(await unconfirmedRoutes(lost, [{ ...web, spec: {} } as Service], {}), undefined)
  t.match(await unconfirmedRoutes(lost, [web], {}), /routes of web, .*: no leader/)
})
