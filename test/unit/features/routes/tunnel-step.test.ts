/**
 * Tests the step of `skein why URL` that checks the tunnels from a node's proxy to tasks on other nodes. The proxy is on `a`, the
 * tasks are on `b` and `c`, and every tunnel times out. An overloaded node can cause that as well as a firewall can. Each row has
 * the node whose event loop lags ('' for none), and the expected advice.
 */
import t from 'tap'
import { type TunnelDeps, tunnelSteps } from '../../../../lib/features/routes/tunnel-step.js'
import { ownSoftware } from '../../../../lib/model/level.js'
import type { Node } from '../../../../lib/model/nodes/node.js'
import type { TaskPort } from '../../../../lib/model/traffic/port.js'

const node = (id: string) => ({ id, name: id, address: `${id}:7470`, description: { software: ownSoftware } }) as Node

t.test('a failed tunnel blames the port only if neither end lags', async (t) => {
  const tasks = ['b', 'c'].map((id) => ({ task: id, node: node(id) }))
  for (const [lagging, text] of [
    ['', /timeout; open port 7470 for TCP and UDP on b, c,/],
    ['a', /CPU load on a and check again$/],
    ['b', /CPU load on b and check again; open port 7470 for TCP and UDP on c,/],
  ] as const) {
    const deps: TunnelDeps = {
      proxies: { call: async (from) => ({ node: from, problem: 'timeout' }) },
      isUndiallable: () => false,
      load: (id) => ({ sustainedLagMs: id === lagging ? 400 : 0 }),
    }
    t.match(await tunnelSteps(deps, [node('a')], tasks, {} as TaskPort), [{ state: 'broken', text }])
  }
})
