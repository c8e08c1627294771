/**
 * Tests the checks that `skein server rm` makes before it changes anything. A removal must keep the quorum, and must not "strand"
 * a service, which means leaving it without a node that can run it. The peers run in virtual time.
 */
import t from 'tap'
import { checkRemoval } from '../../../lib/frontends/servers/remove-checks.js'
import type { Client } from '../../../lib/index.js'
import { freshServer } from '../../unit/frontends/servers/server-info.js'
import { eventually, startCluster } from '../support.js'

/** Checks the removal of the named nodes, and returns the blockers and notes, one on each line. */
async function checkResultOf(client: Client, names: readonly string[], { force = false } = {}): Promise<string> {
  const { items } = await client.nodes.list()
  const staying = items.filter(({ name }) => !names.includes(name))
  // The servers to remove, each described as reachable and known to the CLI's context.
  const leavers = items
    .filter((node) => !staying.includes(node))
    .map((node) => ({ target: node.name, node, info: freshServer(1), failure: undefined, isKnown: true }))
  const { blockers, notes } = await checkRemoval(client, {
    leavers,
    staying,
    cluster: 'c',
    volumes: [],
    copies: [],
    purge: false,
    force,
  })
  return [...blockers.map((each) => `refused: ${each}`), ...notes].join('\n')
}

const task = { driver: 'inline', command: ['web'] }

t.test('a removal strands no service without force', async (t) => {
  const { client } = await startCluster(t, { managers: 1, workers: 2 })
  await client.services.create({ name: 'agent', mode: 'global', task }, { wait: true })
  await client.nodes.label('w1', { tier: 'web' })
  await client.services.create({ name: 'web', task, placement: { constraints: ['node.labels.tier==web'] } }, { wait: true })
  t.match(await checkResultOf(client, ['w1']), /^refused: .*no other server can run a task of service web: .*tier.*--force.*$/)
  t.match(await checkResultOf(client, ['w1'], { force: true }), /^STRAND: .*service web.*$/)
  t.equal(await checkResultOf(client, ['m1']), '', 'a worker replaces the only manager, and a global service just shrinks')
  t.equal(await checkResultOf(client, ['m1', 'w1', 'w2']), '', 'all servers may go')
  await client.nodes.label('w2', { tier: 'web' })
  t.equal(await checkResultOf(client, ['w1']), '')
  t.match(await checkResultOf(client, ['w1', 'w2']), /^service web would move to a server that also leaves/)
  await client.nodes.pause('w2')
  t.match(await checkResultOf(client, ['w1', 'w2']), /^refused: .*service web/, 'the check after the pause')
  await client.services.create(
    { name: 'edge', mode: 'global', task, placement: { constraints: ['node.name==m1'] } },
    { wait: true },
  )
  t.match(await checkResultOf(client, ['m1']), /^refused: .*service edge/, 'the last task of a global service')
})

t.test('a removal keeps the quorum, even with force', async (t) => {
  const { client, managers } = await startCluster(t, { options: { managers: 'all' } })
  t.equal(await checkResultOf(client, ['m2', 'm3']), '')
  await managers[2]?.stop()
  await eventually('m3 is down', async () => (await client.nodes.get('m3')).state === 'down')
  t.match(await checkResultOf(client, ['m2'], { force: true }), /^refused: .*lose the quorum: only 1 of the 2 .*bring back m3/)
  t.equal(await checkResultOf(client, ['m3']), '')
  t.equal(await checkResultOf(client, ['m2', 'm3']), '')
})

t.test('a removal names the services without tasks that no other server can start', async (t) => {
  const { client } = await startCluster(t, { managers: 1, workers: 2 })
  const mode = { job: {}, schedule: { cron: '@yearly' } } as const
  await client.services.create({ name: 'report', mode, task, placement: { constraints: ['node.name==w1'] } })
  await client.services.create({ name: 'prune', mode, task, placement: { constraints: ['node.role==manager'] } })
  t.match(await checkResultOf(client, ['w1']), /^service report cannot start again: no remaining server meets node.name==w1.*$/)
  t.equal(await checkResultOf(client, ['w2']), '')
  t.equal(await checkResultOf(client, ['m1']), '', 'a worker becomes the manager')
})
