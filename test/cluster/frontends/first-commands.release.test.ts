/** Tests what a new user is told after the usual first mistakes with real processes and ports. */
import '../../support/short-watch.js'
import t from 'tap'
import { systemClock } from '../../../lib/base/system.js'
import { connect, createPeer, processDriver } from '../../../lib/index.js'
import { fakeDeps, run } from '../../support/cli/fake-deps.js'
import { eventually } from '../../support/cluster.js'
import { freePort } from '../../support/ports.js'

const peer = await createPeer({ drivers: [processDriver()] })
t.teardown(() => peer.stop())
const env = { SKEIN_CONNECT: await peer.invite('manager') }
t.jobs = 4

async function skein(line: string, ...args: readonly string[]): Promise<string> {
  const deps = fakeDeps({ env, clock: systemClock, connect })
  await run(deps, line, ...args)
  return deps.err() + deps.out()
}

const server = (port: string) => [
  process.execPath,
  '-e',
  `require("http").createServer((_, out) => out.end("hi")).listen(${port})`,
]

t.test('a process that does not listen on its target port gets a warning, whose command makes it reachable', async (t) => {
  const port = await freePort()
  const text = await skein(`service create --name lone -p ${port} --`, ...server('process.env.PORT'))
  const [, cure = ''] = /nothing accepts connections .*`skein (service update [^`]+)`/.exec(text) ?? []
  t.match(text, /unless it is still starting.*127\.0\.0\.1/, 'a slow server, or one on ::1, is not sent the wrong way')
  t.notMatch(await skein(cure), 'nothing accepts', text)
  t.equal(await (await fetch(`http://127.0.0.1:${port}`)).text(), 'hi')
})

t.test('a call warns of that too, but not if the process listens there', async (t) => {
  for (const listens of [true, false]) {
    const [target, published, warnings] = [await freePort(), await freePort(), [] as string[]]
    const spec = {
      name: `fixed-${listens}`,
      ports: [`${published}:${target}`],
      task: { command: server(`${listens ? target : 0}`) },
    }
    await peer.services.create(spec, { wait: true, onWarning: (text) => warnings.push(text) })
    t.match(warnings, listens ? { length: 0 } : { length: 1, 0: `published=${published}` })
  }
})

t.test('the test of a port does not reset the connection of a server that speaks first', async (t) => {
  const port = await freePort()
  // Like many first servers, it crashes on a socket error. It reads late, so that a reset would have arrived.
  const greet = `(socket) => socket.on('close', () => console.log('closed')).write('a', () => setTimeout(() => socket.end('b').resume(), 200))`
  const program = `require('net').createServer({ pauseOnConnect: true }, ${greet}).listen(${port})`
  await skein(
    `service create --name greeter --restart-condition none -p ${await freePort()}:${port} --`,
    process.execPath,
    '-e',
    program,
  )
  await eventually('the connection has ended', async () => /closed|Error/.test(await skein('service logs greeter')))
  t.notMatch(await skein('service logs greeter'), 'Error')
})

t.test('a failed process names its working directory, and how to set it if the spec has none', async (t) => {
  const crash = [process.execPath, '-e', 'process.exit(3)']
  const inPeer = `exited with code 3 (working directory ${process.cwd()}`
  const text = await skein('service create --name crash --restart-condition none --', ...crash)
  t.match(text, `${inPeer}, which is the peer's; set another with -w`)
  t.match(await skein('task why crash.1'), inPeer)
  const early = await skein('service create --restart-condition none --name early --health-cmd false --', ...crash)
  t.match(early, `before it was healthy (working directory ${process.cwd()}`)
  const [whileWaiting] = (await skein('--timeout 4s service create --name loop --restart-delay 1h --', ...crash)).split('✖')
  t.match(whileWaiting, inPeer, 'before the wait is over')
  t.match(await skein('task why loop.1'), inPeer, 'among the earlier attempts')
  await eventually('the event names it', async () => (await skein('events')).includes(inPeer))
  t.has((await peer.tasks.list({ service: 'crash' })).items, [{ why: 'exited with code 3', reason: { code: 'exited' } }])
  t.match(await skein('service create -w / --mode replicated-job --restart-condition none --', ...crash), '(working directory /)')
})
