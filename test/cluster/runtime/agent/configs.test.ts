/**
 * Tests configs, the stored files that tasks receive as in Docker Swarm: their size limit, permissions, delivery, cleanup and
 * persistence across a restart.
 */
import { createHash, randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { connect, inlineDriver } from '../../../../lib/index.js'
import { payloadBytesMax } from '../../../../lib/model/data/payload.js'
import type { InlineContext } from '../../../../lib/runtime/drivers/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

t.test(
  'a config is readable by operators, exists as a file while its task runs, and survives a manager restart',
  { timeout: 180_000 },
  async (t) => {
    const dir = freshDir(t)
    const manager = await startPeer(t, { name: 'm1', dir, availability: 'drain' })
    const worker = await startPeer(t, { name: 'w1', dir: freshDir(t), join: await manager.invite('worker') })
    const large = randomBytes(payloadBytesMax.config)
    const spec = { name: 'app.conf', data: 'listen 80;', labels: { of: 'web' } }
    const made = await manager.configs.create(spec, { requestId: 'once' })
    t.match(made, { name: 'app.conf', labels: { of: 'web' }, sizeBytes: 10 })
    t.same(await manager.configs.create(spec, { requestId: 'once' }), made)
    await manager.configs.create({ name: 'large', data: large })
    await t.rejects(manager.configs.create({ name: 'larger', data: Buffer.concat([large, Buffer.of(1)]) }), {
      code: 'ERR_SKEIN_TOO_LARGE',
      detail: { what: 'config', size: payloadBytesMax.config + 1, limit: payloadBytesMax.config },
    })
    await t.rejects(manager.configs.create({ ...spec, data: 'listen 81;' }), { code: 'ERR_SKEIN_ALREADY_EXISTS' })
    t.same((await manager.configs.list({ labels: { of: 'web' } })).items, [made], 'a list shows no data')

    const command = ['sh', '-c', 'echo "$SKEIN_CONFIGS"; exec sleep 1000']
    const specWith = (configs: readonly (string | { config: string; target: string })[]) => ({
      name: 'web',
      task: { command, configs },
    })
    await t.rejects(manager.services.create(specWith(['large', 'typo'])), { code: 'ERR_SKEIN_NOT_FOUND', message: /config typo/ })
    await manager.services.create(specWith([{ config: 'app.conf', target: '/etc/app/app.conf' }, 'large']))
    const path = await eventually('the task logs its config directory', async () => {
      for await (const { text } of manager.services.logs('web')) if (text.startsWith('/')) return text
      return undefined
    })
    t.equal(readFileSync(join(path, 'etc/app/app.conf'), 'utf8'), 'listen 80;')
    t.ok(readFileSync(join(path, 'large')).equals(large))

    await t.rejects(manager.configs.remove('large'), { code: 'ERR_SKEIN_PRECONDITION', message: /large is used by web/ })
    const requests: readonly (() => Promise<unknown>)[] = [
      () => worker.configs.create({ name: 'mine', data: 'x' }),
      () => worker.configs.get('app.conf'),
      () => worker.configs.list(),
      () => worker.configs.update('app.conf', { labels: {} }),
      () => worker.configs.remove('app.conf'),
    ]
    for (const request of requests) await t.rejects(request(), { code: 'ERR_SKEIN_FORBIDDEN' })
    await manager.services.remove('web')
    await eventually('the task is gone', async () => (await manager.tasks.list()).items.length === 0)
    t.notOk(existsSync(path), 'the config files are removed with the task')
    await manager.configs.remove('large')
    t.match(await manager.configs.update('app.conf', { labels: { of: null, tier: 'front' } }), { labels: { tier: 'front' } })

    await manager.stop()
    const again = await startPeer(t, { dir })
    await using operator = await connect(await again.invite('manager'))
    const found = await operator.configs.get(made.id)
    t.equal(Buffer.from(found.data).toString(), 'listen 80;')
    t.same(found.labels, { tier: 'front' })
    t.match((await operator.configs.list()).items, [{ name: 'app.conf' }])
    await t.rejects(operator.configs.get('large'), { code: 'ERR_SKEIN_NOT_FOUND' })
  },
)

t.test(
  'a leader keeps its own tasks’ configs intact, and survives the removal of a service whose logs are followed',
  { timeout: 180_000 },
  async (t) => {
    const seen: string[] = []
    const functions = {
      async serve({ signal, configs, log }: InlineContext) {
        seen.push(...[...configs.values()].map((data) => createHash('sha256').update(data).digest('hex')))
        log('here')
        await new Promise((resolve) => signal.addEventListener('abort', resolve))
      },
    }
    const peer = await startPeer(t, { drivers: [inlineDriver({ functions })] })
    const contents = { small: randomBytes(100), large: randomBytes(100_000) }
    for (const [name, data] of Object.entries(contents)) await peer.configs.create({ name, data })
    const hashes = Object.values(contents).map((data) => createHash('sha256').update(data).digest('hex'))
    for (const name of ['first', 'second']) {
      const task = { driver: 'inline', command: ['serve'], configs: Object.keys(contents), stopGraceMs: 100 }
      await peer.services.create({ name, task })
      const lines = peer.services.logs(name, { follow: true })[Symbol.asyncIterator]()
      t.match(await lines.next(), { value: { text: 'here' } })
      await peer.services.remove(name)
      await eventually('its tasks are gone', async () => (await peer.tasks.list()).items.length === 0)
      await lines.return?.()
    }
    t.same(seen, [...hashes, ...hashes])
    for (const [name, data] of Object.entries(contents)) t.ok(Buffer.from((await peer.configs.get(name)).data).equals(data), name)
  },
)
