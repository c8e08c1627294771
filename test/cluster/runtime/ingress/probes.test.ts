/**
 * Every way in which skein tests a task's port, against servers that crash on a socket error, as many small ones do. A probe must
 * end its connection without a reset. The task runs on a worker, so that probes pass through a proxy and a tunnel too.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { processDriver } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { freePort } from '../../../support/ports.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(240_000)

/** What a server does with a new `socket`. The second write comes when a reset would have arrived. */
const servers = {
  waits: `socket.resume()`,
  greets: `socket.write('a', () => setTimeout(() => socket.end('b').resume(), 100))`,
}
const managerHost = '127.0.27.1'
const manager = await startPeer(t, { listen: `${managerHost}:0` })
const worker = await startPeer(t, { listen: '127.0.27.2:0', join: await manager.invite('worker'), drivers: [processDriver()] })

for (const [name, serve] of Object.entries(servers))
  await t.test(`no probe resets the connection of a server that ${name}`, async (t) => {
    const [log, published] = [join(freshDir(t), 'log'), await freePort()]
    writeFileSync(log, '')
    const server = `const note = (line) => require('fs').appendFileSync(${JSON.stringify(log)}, line + '\\n')
      require('net').createServer({ pauseOnConnect: true }, (socket) => {
        note('opened')
        socket.on('error', ({ code }) => note(code)).on('close', () => note('closed'))
        ${serve}
      }).listen(process.env.PORT)`
    const lines = () => readFileSync(log, 'utf8').split('\n').slice(0, -1)
    const count = (line: string) => lines().filter((each) => each === line).length
    const check = async (probe: string) => {
      await eventually('the connections have ended', async () => count('opened') > 0 && count('closed') === count('opened'))
      t.strictSame(new Set(lines()), new Set(['opened', 'closed']), probe)
    }

    const once = { tcp: {}, intervalMs: 600_000 }
    const task = { command: [process.execPath, '-e', server], health: once, ready: once }
    const placement = { constraints: [`node.id == ${worker.id}`] }
    await manager.services.create({ name, task, placement, ports: [{ published }], update: { monitorMs: 100 } }, { wait: true })
    await check('the health check, the readiness check and the probe of a new version')

    const isReachable = async () => (await manager.why(`tcp://${managerHost}:${published}`)).broken === undefined
    await eventually('the port is reachable', isReachable)
    await check('why')
    await manager.services.remove(name)
  })
