/**
 * Tests the audit log on real peers. A client with a manager's join string is logged as `operator`, and one with a worker's as
 * `app`. `hunter2` marks values that must never be logged.
 */
import { join } from 'node:path'
import t from 'tap'
import { type AuditEntry, type Cluster, connect, restoreBackup, writeBackup } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

async function readAuditLog(cluster: Cluster): Promise<readonly AuditEntry[]> {
  const entries: AuditEntry[] = []
  for await (const entry of cluster.audit()) entries.push(entry)
  return entries
}

t.test('the audit log records changes, exec and denied calls made through a follower, and is included in a backup', async (t) => {
  const leader = await startPeer(t, { name: 'm1', dir: freshDir(t), listen: '127.0.0.1:0' })
  const follower = await startPeer(t, {
    name: 'm2',
    dir: freshDir(t),
    listen: '127.0.0.1:0',
    join: await leader.invite('manager'),
  })
  const through = async (url: string) => {
    const client = await connect(url.replace(/@.*/, `@${follower.address}`))
    t.teardown(() => client.stop())
    return client
  }
  await leader.namespaces.create({ name: 'shop' })
  const [operator, app] = [await through(await leader.invite('manager')), await through(await leader.invite('worker'))]
  const followed = operator.audit({ follow: true })[Symbol.asyncIterator]()
  const before = (await readAuditLog(operator)).length

  await operator.namespace('shop').secrets.create({ name: 'key', data: 'hunter2' })
  const { id } = await operator.services.create({ name: 'web', task: { command: ['sleep', '600'], env: { A: 'hunter2' } } })
  await eventually('web runs', async () => (await operator.services.get(id)).running === 1)
  await operator.tasks.exec('web', ['true', 'hunter2'])
  await app.kv.put('hunter2', 'x')
  await t.rejects(app.services.remove('web'), { code: 'ERR_SKEIN_FORBIDDEN' })
  await eventually('the refusal is recorded', async () => (await readAuditLog(operator)).at(-1)?.outcome === 'refused')
  await operator.services.remove(id)
  const texts = [
    'operator at 127.0.0.1: secrets.create key in shop',
    'operator at 127.0.0.1: services.create web',
    'operator at 127.0.0.1: tasks.exec web (program true)',
    'app at 127.0.0.1: services.remove: refused with ERR_SKEIN_FORBIDDEN',
    'operator at 127.0.0.1: services.remove web',
  ]
  const entries = await readAuditLog(operator)
  t.strictSame(
    entries.slice(before).map(({ text }) => text),
    texts,
  )
  t.notMatch(JSON.stringify(entries), 'hunter2')
  t.match(await readAuditLog(operator.namespace('shop')), {
    length: 2,
    0: { action: 'namespaces.create' },
    1: { from: '127.0.0.1', outcome: 'allowed', namespace: 'shop' },
  })
  await t.rejects(readAuditLog(app), { code: 'ERR_SKEIN_FORBIDDEN' })
  for (const { id } of entries) t.equal((await followed.next()).value.id, id)

  const [file, dir, passphrase] = [join(freshDir(t), 'backup'), join(freshDir(t), 'new'), 'a long passphrase']
  await writeBackup(file, leader.backup({ passphrase }))
  await restoreBackup(file, { dir, passphrase })
  const restored = await readAuditLog(await startPeer(t, { dir, listen: '127.0.0.1:0' }))
  t.strictSame(restored.slice(0, entries.length), entries)
  t.equal(restored.at(-1)?.text, 'm1: backup')
})
