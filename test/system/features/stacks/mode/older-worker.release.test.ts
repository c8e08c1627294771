/**
 * Tests that an update cannot start a database without its data on a worker of an earlier release, which does not ask the leader
 * about an image without a VOLUME. It uses real Docker engines in a sandbox (the lab). The images are variants of busybox.
 */
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { connect } from '../../../../../lib/index.js'
import { lacksRelease, releaseArchive, unpack } from '../../../../support/earlier-releases.js'
import { enterLab } from '../../../../support/engine.js'
import { publish, runIn } from '../../../../support/engine-cli.js'
import { upInLab } from '../../../../support/lab-peer.js'

const lab = await enterLab()
const timeout = 600_000
t.setTimeout(2 * timeout)
const [laptop, registry] = [await lab.startEngine(), await lab.startRegistry()]
const imageOf = (tag: string): string => `${registry.address}/postgres:${tag}`
for (const [tag, changes] of Object.entries({ first: ['VOLUME /pg'], patched: ['VOLUME /pg', 'ENV PATCH=1'], bare: [] })) {
  await laptop.importBusybox(imageOf(tag), { changes })
  await publish(laptop, imageOf(tag))
}

for (const release of ['0.7.0', '0.8.0'] as const)
  t.test(
    `a worker of ${release} gets no image that may drop its database`,
    { timeout, skip: lacksRelease(release) },
    async (t) => {
      const dir = lab.dir()
      unpack(releaseArchive(release), dir)
      symlinkSync(fileURLToPath(new URL('../../../../../../node_modules', import.meta.url)), join(dir, 'node_modules'))
      const [first, second] = [await lab.addMachine().startEngine(), await lab.addMachine().startEngine()]
      const manager = await upInLab(first, 'm')
      t.teardown(() => manager.end('SIGKILL'))
      const worker = await upInLab(second, 'old', ['--join', manager.invite?.worker ?? ''], join(dir, 'dist/npm/cli.js'))
      const client = await connect(manager.invite?.manager ?? '')
      t.teardown(() => Promise.all([client.stop(), worker.end('SIGKILL')]))
      const deploy = (tag: string, more = {}) => {
        const task = { image: imageOf(tag), command: ['sleep', '9999'], stopGraceMs: 0 }
        const placement = { constraints: ['node.name == old'] }
        return client.services.ensure({ name: 'db', task, placement, update: { monitorMs: 100 }, ...more }, { wait: true })
      }
      await deploy('first')
      await runIn(second, 'db', 'touch /pg/PG_VERSION')

      const refusal = { code: 'ERR_SKEIN_PRECONDITION', message: new RegExp(`old runs skein ${release}.*upgrade old, or pull`) }
      for (const tag of ['bare', 'patched']) await t.rejects(deploy(tag), refusal, tag)
      await t.resolves(deploy('first', { labels: { edited: 'yes' } }), 'other changes pass')
      for (const tag of ['bare', 'patched']) await second.docker.pull(imageOf(tag)).then(text)
      await t.rejects(deploy('bare'), { message: /the new image has no VOLUME \/pg/ })
      await deploy('patched')
      t.match(await runIn(second, 'db', 'ls /pg'), /PG_VERSION/)
      await t.resolves(deploy('bare', { backupModes: [{ target: '/pg', mode: 'skip' }] }), 'the data may be given up')
    },
  )
