/** `createPeer` imports the peer before it reads most options. What the app does in the meantime must not change them. */
import { readdirSync } from 'node:fs'
import t from 'tap'
import { silentLogger as logger } from '../../../lib/base/logger.js'
import { createPeer } from '../../../lib/index.js'
import { processDriver } from '../../../lib/runtime/drivers/index.js'
import { freshDir } from '../../support/cluster.js'

t.test('a relative dir is resolved against the working directory at the time of the call', async (t) => {
  const [before, atCall, later] = [process.cwd(), freshDir(t), freshDir(t)]
  t.teardown(() => process.chdir(before))
  for (const thread of [false, true]) {
    process.chdir(atCall)
    const starting = createPeer({ dir: `thread-${thread}`, thread, logger })
    process.chdir(later)
    await (await starting).stop()
  }
  t.strictSame(readdirSync(atCall).toSorted(), ['thread-false', 'thread-true'])
  t.strictSame(readdirSync(later), [])
})

t.test('drivers and machines that the app adds after the call have no effect', async (t) => {
  const drivers = [processDriver()]
  const machines = {}
  const starting = createPeer({ drivers, machines, logger })
  drivers.push(processDriver())
  Object.assign(machines, { late: 'invalid' })
  await t.resolves(starting.then((peer) => peer.stop()))
})
