/**
 * A clock that is days ahead makes nodes renew their certificates with dates in the future. Tests that the cluster recovers
 * without an operator once the clocks are corrected. `Calendar` gives each node a wall clock with its own skew, and `pass(ms)`
 * advances virtual time.
 */
import t from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { areReady, leaderOf, TestNode } from '../../cluster/test-nodes.js'
import { Calendar, dayMs } from '../calendar.js'
import { eventually, freshDir, pass } from '../support.js'

/** A node notices within a minute that its certificate is due for renewal. */
const checkIntervalMs = 65_000

for (const managerCount of [1, 3])
  for (const wrong of ['the leader', 'all'])
    for (const correction of ['while they run', 'by a reboot'])
      t.test(`${managerCount} managers, ${wrong} 30 days ahead, corrected ${correction}`, async (t) => {
        const calendar = new Calendar()
        const names = ['m1', 'm2', 'm3'].slice(0, managerCount).concat('w1')
        const skews = new Map(names.map((name) => [name, { ms: 0 }]))
        const options = { logger: silentLogger }
        const nodes = names.map(
          (name) => new TestNode(name, freshDir(t), { network: calendar.network(skews.get(name)), options }),
        )
        const over = new AbortController()
        t.teardown(() => over.abort())
        t.teardown(() => Promise.all(nodes.map((node) => node.stop())))
        const [first, ...others] = nodes as [TestNode, ...TestNode[]]
        await first.start()
        for (const node of others) await node.start({ join: await first.peer.invite(node.name === 'w1' ? 'worker' : 'manager') })
        await eventually('all vote', async () => first.peer.status().quorum.voters === managerCount)
        const leader = await leaderOf({ managers: nodes.slice(0, managerCount) })

        for (const [name, skew] of skews) if (wrong === 'all' || name === leader.name) skew.ms = 30 * dayMs
        await pass(2 * checkIntervalMs)
        if (correction === 'by a reboot') await Promise.all(nodes.map((node) => node.stop()))
        for (const skew of skews.values()) skew.ms = 0
        const { signal } = over
        if (correction === 'by a reboot') for (const node of nodes) node.start({ signal }).catch(() => {})
        await pass(2 * checkIntervalMs)

        t.ok(await areReady(first.peer, nodes.length))
        const { items } = await first.peer.nodes.list()
        const daysLeft = items.map(({ load }) => Math.round((Number(load?.certificateEnds) - calendar.nowMs) / dayMs))
        // Certificates last 90 days, so each must have been issued at the corrected date.
        t.ok(
          daysLeft.every((days) => days === 90),
          `certificates end in ${daysLeft} days`,
        )
      })
