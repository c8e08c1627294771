/**
 * Tests that attaching to a job or copying files fails with a clear error when it involves a peer of release 0.7.0, which
 * supports neither. `ReleaseYard` runs peers of that release, or of this build (`this`).
 */
import t from 'tap'
import { type Cluster, connect } from '../../../../lib/index.js'
import { lacksRelease } from '../../../support/earlier-releases.js'
import { ReleaseYard } from '../../releases.js'

t.setTimeout(600_000)
const testOptions = { skip: lacksRelease('0.7.0'), timeout: 240_000 }
const placement = { constraints: ['node.name==old'] }
const attached = async ({ jobs }: Cluster) =>
  await (await jobs.run({ task: { command: ['cat'] }, placement }, { onOutput() {} })).wait()
const sleeper = { name: 'web', task: { command: ['sleep', '1000'] }, placement, update: { monitorMs: 0 } }

t.test('the errors name the old worker that must be upgraded', testOptions, async (t) => {
  const yard = new ReleaseYard('0.7.0')
  t.teardown(() => yard.close())
  const { manager = '', worker = '' } = (await yard.start('this', 'new', '--invite', '--no-docker')).ready.invite ?? {}
  await yard.start('0.7.0', 'old', '--join', worker, '--no-docker')
  await using client = await connect(manager)
  await client.services.create(sleeper, { wait: true })
  await t.rejects(attached(client), { message: /needs release 0\.8\.0.*upgrade old/, detail: { reason: 'upgrade-required' } })
  await t.rejects(client.tasks.statPath('web', '/'), { message: /node old cannot copy/, detail: { reason: 'upgrade-required' } })
  t.equal((await client.services.list()).items.length, 1, 'the job is removed')
  t.equal(await client.tasks.exec('web', ['true']), 0)
})

t.test('an old manager rejects both calls, naming what it does not support', testOptions, async (t) => {
  const yard = new ReleaseYard('0.7.0')
  t.teardown(() => yard.close())
  await using client = await connect((await yard.start('0.7.0', 'old', '--invite', '--no-docker')).ready.invite?.manager ?? '')
  await client.services.create(sleeper, { wait: true })
  await t.rejects(attached(client), /task\.attach/)
  await t.rejects(client.tasks.statPath('web', '/'), /tasks.statPath needs feature level 8/)
})
