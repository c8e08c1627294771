/**
 * Tests that the npm archive can build and run containers when it is installed in an empty project, without any optional peer
 * dependency. It uses a real Docker engine in a sandbox (the lab).
 */
import { execFile } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { enterLab } from '../../support/engine.js'
import { publish } from '../../support/engine-cli.js'
import { installPacked } from '../../support/installation.js'

const lab = await enterLab()
t.setTimeout(300_000)

const app = `
import { createPeer, dockerDriver } from 'skein'

const [socket, base, context] = process.argv.slice(2)
const peer = await createPeer({ drivers: [dockerDriver({ socket })] })
const dockerfileInline = 'FROM ' + base + '\\nRUN echo built > /note'
const { image } = await peer.images.build({ context, image: 'app', network: 'host', dockerfileInline })
for (const [name, from] of [['pulled', base + '-other'], ['built', image]]) {
  const task = { image: from, command: ['sh', '-c', 'echo ' + name + ' runs; exec sleep 600'], stopGraceMs: 0 }
  await peer.services.create({ name, task, update: { monitorMs: 100 } }, { wait: true, deadlineMs: 120_000 })
  for await (const { text } of peer.services.logs(name, { follow: true })) {
    console.log(text)
    break
  }
}
const onOutput = (_stream, data) => process.stdout.write(data)
console.log(await peer.tasks.exec('built.1', ['cat', '/note'], { onOutput }))
await peer.stop()
`

t.test('a project that has only skein pulls, builds, runs, reads logs and runs commands', async (t) => {
  const [engine, registry] = await Promise.all([lab.sharedEngine(), lab.startRegistry()])
  const base = `${registry.address}/base:1`
  for (const name of [base, `${base}-other`]) {
    await engine.importBusybox(name)
    await publish(engine, name)
  }
  const project = lab.dir()
  installPacked(project)
  t.notOk(existsSync(join(project, 'node_modules', 'dockerode')))
  writeFileSync(join(project, 'app.mjs'), app)
  const { stdout } = await promisify(execFile)(process.execPath, ['app.mjs', engine.socket, base, lab.dir()], { cwd: project })
  t.equal(stdout, 'pulled runs\nbuilt runs\nbuilt\n0\n')
})
