/**
 * With `--keep-tasks`, a node's proxy process and containers keep running when its peer stops. Tests that traffic continues on
 * two such hosts, and that containers on the same host connect directly, bypassing the proxy. Each host has a real Docker engine.
 * `upInLab` runs `skein up` on one, and `runIn` runs a script in a service's container.
 */
import '../../../support/short-watch.js'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { enterLab, eventually, type TestEngine } from '../../../support/engine.js'
import { cliOf, containersOf, runIn } from '../../../support/engine-cli.js'
import { install } from '../../../support/installation.js'
import { upInLab } from '../../../support/lab-peer.js'

const lab = await enterLab()
t.setTimeout(600_000)
const long = { timeout: 300_000 }
const [a, b] = await Promise.all([lab.startEngine(), lab.addMachine().startEngine()])
await Promise.all([a.importBusybox(), b.importBusybox()])
const software = `${lab.dir()}/skein`
const program = install(software)
let peerA = await upInLab(a, 'a', ['--keep-tasks'], program)
const upB = () => upInLab(b, 'b', ['--keep-tasks', '--join', peerA.invite?.worker ?? ''], program)
let peerB = await upB()
const [dirA, dirB] = [`${a.dir}/a`, `${b.dir}/b`]
const skein = cliOf(dirA)

const proxyPidsIn = (dir: string) => readdirSync(`${dir}/proxy`).map((name) => Number.parseInt(name, 10))
const rulesOf = ({ machine }: TestEngine) => text(machine.spawn('iptables-save', []).stdout as NodeJS.ReadableStream)
/** Whether host a has the iptables rule that sends connections for `db` straight to its container. */
const isDirect = async () => /SKEIN_TO-.* --dport 5432 /.test(await rulesOf(a))
const echo = (port: number, node: string, more: object = {}) => ({
  image: 'busybox',
  command: `nc -ll -p ${port} -e cat`,
  stop_signal: 'SIGKILL',
  deploy: { placement: { constraints: [`node.name == ${node}`] } },
  ...more,
})
const services = {
  db: echo(5432, 'a', { ports: ['5432:5432'] }),
  app: echo(80, 'a'),
  far: echo(81, 'b', { ports: ['81:81'] }),
}
writeFileSync(`${software}.json`, JSON.stringify({ services }))
t.match(await skein(`stack deploy -c ${software}.json s`), { code: 0 })

const broken: string[] = []

/** A connection that stays open. `request` resolves with the echo. */
async function open(host: string, port: number) {
  const socket = connect({ host, port }).on('error', (error) =>
    broken.push(`${host}:${port} after ${socket.bytesRead} bytes: ${error}`),
  )
  await once(socket, 'connect')
  const request = async () => {
    socket.write('x')
    return socket.destroyed ? 'closed' : String(await Promise.race([once(socket, 'data'), once(socket, 'end')]))
  }
  return { request, close: () => socket.end() }
}

/** Opens one connection after the other to both published ports of both hosts. Resolves with the failures. */
async function visit(until: AbortSignal): Promise<readonly string[]> {
  const failures: string[] = []
  for (; !until.aborted; await sleep(10))
    for (const { machine } of [a, b])
      for (const port of [5432, 81]) {
        const result = await open(machine.address, port)
          .then(({ request, close }) => request().finally(close))
          .catch(String)
        if (result !== 'x') failures.push(`${machine.address}:${port} ${result}`)
      }
  return failures
}

/** Echoes through service names: 1 within host a, 2 from a to b, and 3 from b to a. */
const byName = async () => [
  await runIn(a, 's_app', 'echo 1 | nc db 5432; echo 2 | nc far 81'),
  await runIn(b, 's_far', 'echo 3 | nc db 5432'),
]

t.test('a connection to the only task bypasses the proxy, with and without br_netfilter', long, async (t) => {
  await eventually('the rule is there', isDirect)
  const [proxy = 0] = proxyPidsIn(dirA)
  await runIn(a, 's_app', 'nslookup db | sed -n "s/^Address: //p" >/tmp/db')
  process.kill(proxy, 'SIGSTOP')
  for (const value of [0, 1]) {
    execFileSync('sysctl', ['-qe', `net.bridge.bridge-nf-call-iptables=${value}`])
    t.equal(await runIn(a, 's_app', 'echo x | timeout 5 nc $(cat /tmp/db) 5432'), 'x')
  }
  process.kill(proxy, 'SIGCONT')
})

t.test('restarts, crashes and an upgrade break no connection', long, async (t) => {
  const held = await Promise.all([open(a.machine.address, 81), open(b.machine.address, 5432), open(a.machine.address, 5432)])
  const over = new AbortController()
  const visits = visit(over.signal)
  const [first] = proxyPidsIn(dirA)
  t.equal(statSync(`${dirA}/proxy`).mode & 0o777, 0o700)

  await peerB.end('SIGTERM')
  await eventually('b is down', async () => / b .* down /.test((await skein('node ls')).text))
  t.same(await byName(), ['1\n2', '3'], 'while a worker is away')
  await peerA.end('SIGKILL')
  t.same(await byName(), ['1\n2', '3'], 'while all peers are away')
  peerA = await upInLab(a, 'a', ['--keep-tasks'], program)
  t.same(proxyPidsIn(dirA), [first], 'the same build keeps its proxy')

  await peerA.end('SIGTERM')
  /** A fresh installation counts as another build. */
  install(software)
  peerA = await upInLab(a, 'a', ['--keep-tasks'], program)
  t.equal(proxyPidsIn(dirA).length, 2, 'another build starts its own')
  t.same(await byName(), ['1\n2', '3'], "the new proxy uses the old one's tunnel to a node without a peer")
  peerB = await upB()
  t.same(await byName(), ['1\n2', '3'])
  t.ok(await isDirect())

  over.abort()
  t.same([await visits, broken], [[], []])
  t.same(await Promise.all(held.map(({ request }) => request())), ['x', 'x', 'x'])
  for (const { close } of held) close()
  await eventually('the old proxies have ended', () => proxyPidsIn(dirA).length + proxyPidsIn(dirB).length === 2)
  t.notSame(proxyPidsIn(dirA), [first])
})

t.test('a draining task waits for a direct connection, and new connections go through the proxy', long, async (t) => {
  t.match(await skein('service update s_db --drain-time 2m'), { code: 0 })
  const [db] = await containersOf(a, 's_db')
  await runIn(a, 's_app', 'echo "while [ ! -e /tmp/done ]; do echo x; sleep .1; done | nc db 5432 >/tmp/held" >/tmp/hold')
  const holding = runIn(a, 's_app', 'sh /tmp/hold')
  await eventually('the connection is open', async () => (await runIn(a, 's_app', 'head -1 /tmp/held')) === 'x')
  t.match(await skein('service scale s_db=0 --detach'), { code: 0 })
  await eventually('the rule is gone', async () => !(await isDirect()))
  const lines = async () => Number(await runIn(a, 's_app', 'wc -l </tmp/held'))
  const before = await lines()
  await eventually('the connection goes on', async () => (await lines()) > before + 15)
  t.same(await containersOf(a, 's_db'), [db])
  await runIn(a, 's_app', 'touch /tmp/done')
  await holding
  await t.resolves(eventually('the task stops', async () => (await containersOf(a, 's_db')).length === 0, 60_000))
})

t.test('after skein down, the cluster does not wait for the containers', long, async (t) => {
  t.match(await cliOf(dirB)('down'), { code: 0, text: /the peer has stopped; containers removed: 1; proxies stopped: 1/ })
  t.match((await skein('node ls --wide')).text, / b .* down .* stopped$/m)
  t.same([proxyPidsIn(dirB), await b.leftovers()], [[], []])
  peerB = await upB()
  await eventually('the task is back', async () => (await runIn(a, 's_app', 'echo 2 | nc far 81').catch(() => '')) === '2')
})

t.test('the proxy ends with the last container, or at skein down, and leaves nothing', long, async (t) => {
  const proxies = [...proxyPidsIn(dirA), ...proxyPidsIn(dirB)]
  await peerB.end('SIGKILL')
  for (const id of await containersOf(b, 's_far')) await b.docker.getContainer(id).kill()
  await eventually("b's proxy has ended", () => proxyPidsIn(dirB).length === 0)
  t.match(await skein('down'), { code: 0, text: /the peer has stopped; containers removed: 1; proxies stopped: 1/ })
  t.same([proxyPidsIn(dirA), await a.leftovers()], [[], []])
  for (const engine of [a, b]) t.notMatch(await rulesOf(engine), 'SKEIN')
  await t.resolves(eventually('the processes are gone', () => !proxies.some(isRunning)))
})

/** A process that nobody has reaped yet has no command line. */
function isRunning(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`).length > 0
  } catch {
    return false
  }
}
