/** Tests the helper that reserves free ports for tests. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { promisify } from 'node:util'
import t from 'tap'
import { freePort, freePorts } from '../../support/ports.js'

t.test('a port on which a program listens is passed over', async (t) => {
  const taken = (await freePort()) + 1
  const server = createServer().listen(taken, '0.0.0.0')
  t.teardown(() => server.close())
  await once(server, 'listening').catch(() => undefined) // another program's port serves as well
  t.ok((await freePort()) > taken)
})

t.test('another process gets none of the ports that this one holds but does not use', async (t) => {
  const own = await freePorts(30)
  const script = `import(process.argv[1]).then(async ({ freePorts }) => console.log(JSON.stringify(await freePorts(30))))`
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', script, import.meta.resolve('../../support/ports.js')])
  t.equal(new Set([...own, ...JSON.parse(stdout)]).size, 60)
})
