/** Tests that a condition which is undefined, as in `{ ifVersion: entry?.version }`, is refused. */
import t from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import type { Peer } from '../../../../lib/index.js'
import { startPeer } from '../../support.js'

const missing = undefined as never
const stack = { name: 'shop', text: 'services: { db: { command: sleep } }' }
const calls: Record<string, [(peer: Peer, condition: object) => Promise<unknown>, option: string, cure: RegExp]> = {
  'kv.put': [({ kv }, o) => kv.put('a', '', o), 'ifVersion', /\?\? 'absent'/],
  'kv.putJson': [({ kv }, o) => kv.putJson('a', 1, { ...o, ttlMs: 1_000 }), 'ifVersion', /\?\? 'absent'/],
  'kv.delete': [({ kv }, o) => kv.delete('a', o), 'ifVersion', /skip the delete/],
  'namespaces.update': [({ namespaces }, o) => namespaces.update('team', o), 'version', /version that you have read/],
  'stacks.deploy': [({ stacks }, o) => stacks.deploy(stack, o), 'ifVersion', /version of a plan/],
  'services.restart': [({ services }, o) => services.restart('shop_db', o), 'ifVersion', /version that you have read/],
  'stacks.rollback': [({ stacks }, o) => stacks.rollback('shop', { ...o, to: 1 }), 'ifVersion', /version of a plan/],
}

const peer = await startPeer(t, {})
await peer.namespaces.create({ name: 'team' })

for (const [name, [call, option, cure]] of Object.entries(calls))
  t.test(`${name} is refused`, async (t) => {
    await t.resolves(call(peer, {}), 'but not if the option is left out')
    await t.rejects(call(peer, { [option]: undefined }), { code: 'ERR_SKEIN_INVALID_OPTION', message: cure, detail: { option } })
  })

t.test('the other conditions are refused', async (t) => {
  const [checks, invalid] = [[{ key: 'a', version: missing }], { code: 'ERR_SKEIN_INVALID_OPTION' }]
  const queue = createQueue(peer, 'mail')
  await t.rejects(peer.kv.transaction(checks, [{ key: 'a', value: '' }]), invalid)
  await t.rejects(peer.kv.transaction([{ key: 'a', value: missing }], [{ key: 'a', value: '' }]), invalid)
  await t.rejects(queue.add(null, { checks }), invalid)
  await t.rejects(peer.services.replace('shop_db', (await peer.services.get('shop_db')).spec, missing), invalid)
  queue.work((job) => job.commit(checks, []))
  await t.rejects((await queue.add(null, { attemptsMax: 1 })).result(), /checks\.0/)
})
