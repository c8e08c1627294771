/** Tests apps on several hosts that set few options: where they listen, whom they dial, how they call services and how they grow. */
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { cliFile } from '../../../support/lab-peer.js'
import { eventually, type Host, needsHosts, openHosts, type Program } from './hosts.js'

t.setTimeout(needsHosts.timeout)
const listen = '0.0.0.0:7470'

/** Starts a peer, which prints its address and then runs `code`. */
function app(host: Host, options: object, code = ''): Program {
  const program = `import { createPeer } from 'skein'
    const peer = await createPeer(${JSON.stringify(options)})
    process.once('SIGTERM', () => peer.stop())
    console.log('at', peer.address)
    ${code}`
  return host.node(['--input-type=module', '-e', program])
}

const addressOf = (program: Program) => program.prints(/(?<=^at )\S+/m)
const invite = (role: string) => `console.log('${role}', await peer.invite('${role}'));`
const invitationOf = (program: Program, role: string) => program.prints(new RegExp(`(?<=^${role} )skein:\\S+`, 'm'))
const threeHosts = async (t: Parameters<typeof openHosts>[0]) => (await openHosts(t, 3)) as [Host, Host, Host]

t.test(
  'a first peer listens on loopback, and its invitation fails elsewhere with a word about listen',
  { ...needsHosts },
  async (t) => {
    const [a, b] = (await openHosts(t, 2)) as [Host, Host]
    const first = app(a, {}, invite('manager'))
    t.match(await addressOf(first), /^127\.0\.0\.1:/)
    const second = app(b, { join: await invitationOf(first, 'manager') })
    t.match(await second.prints(/not admitted yet.*/), /set listen there/)
  },
)

t.test(
  'idle workers call a service by name through the proxies, and nobody dials their loopback',
  { ...needsHosts },
  async (t) => {
    const [a, b, c] = await threeHosts(t)
    // On every other host, an unrelated program has the port that the worker on `b` advertises.
    const bystander = `net.createServer(() => console.log('dialled')).listen(7600, '127.0.0.1')
    dgram.createSocket('udp4', () => console.log('dialled')).bind(7600, '127.0.0.1', () => console.log('open'))`
    const bystanders = [a, c].map((host) => host.node(['-e', bystander]))
    for (const each of bystanders) await each.prints(/open/)
    // Only its own node's proxy can reach this server, so no call can cross the network in the clear.
    const command = [process.execPath, '-e', `http.createServer((_, r) => r.end('hello')).listen(process.env.PORT, '127.0.0.1')`]
    const calls = `for (const url of ['http://on-a', 'http://on-a:3000', 'http://on-b']) {
      const call = () => fetch(url, { dispatcher: peer.endpoints.dispatcher() }).then((response) => response.text())
      while (!peer.endpoints.pick(new URL(url).hostname)) await new Promise((resolve) => setTimeout(resolve, 100))
      while (await call().then((text) => console.log(url, text), () => true)) await new Promise((resolve) => setTimeout(resolve, 100))
    }`
    const manager = app(a, { name: 'a', listen }, invite('manager') + invite('worker') + calls)
    const join = await invitationOf(manager, 'worker')
    const workers = [app(b, { name: 'b', join, listen: '127.0.0.1:7600' }), app(c, { name: 'c', join, listen }, calls)]
    const byDefault = app(c, { name: 'd', join }, calls)
    t.match(await addressOf(byDefault), /^127\.0\.0\.1:/, 'a worker opens no port to the network')
    await Promise.all(workers.map(addressOf))
    await using client = await connect(await invitationOf(manager, 'manager'))
    for (const node of ['a', 'b']) {
      const task = { command, env: { PORT: '3000' } }
      await client.services.create({ name: `on-${node}`, task, placement: { constraints: [`node.name == ${node}`] } })
    }
    for (const caller of [manager, workers[1] as Program]) await caller.prints(/on-a hello\n.*on-a:3000 hello\n.*on-b hello/s)
    await byDefault.prints(/on-a hello\n.*on-a:3000 hello/s)
    for (const each of bystanders) t.equal(each.output, 'open\n')
    for (const node of ['a', 'b']) await client.services.remove(`on-${node}`, { wait: true })
  },
)

t.test('an app grows from one instance to three, and keeps its data', { ...needsHosts }, async (t) => {
  const [a, b, c] = await threeHosts(t)
  const dir = '.skein'
  const alone = app(a, { dir }, `await peer.kv.put('key', 'kept'); console.log('written')`)
  await alone.prints(/written/)
  await alone.end('SIGTERM')
  const token = await a.node([cliFile, 'token', 'new']).prints(/SKN-\S+/)
  const refused = app(a, { dir, listen, expect: 3, join: `skein://${token}@${a.ip}:7470` })
  t.match(await refused.prints(/SkeinError: .*/), /To keep its data.*skein invite manager --dir/)

  const first = app(a, { dir, listen })
  await addressOf(first)
  const join = await a.node([cliFile, 'invite', 'manager', '--dir', dir]).prints(/skein:\/\/\S+/)
  const others = [b, c].map((host) => app(host, { dir, join, expect: 3 }))
  const addresses = await Promise.all(others.map(addressOf))
  t.match(addresses, [`${b.ip}:`, `${c.ip}:`], 'without listen, each takes the address that routes to the first')

  await using client = await connect(`${join},${addresses.join()}`)
  await eventually('three vote', async () => (await client.clusterStatus()).quorum.voters === 3)
  await first.end('SIGKILL')
  await eventually('the others take writes', () => client.kv.put('other', ''))
  t.equal(await client.kv.getText('key'), 'kept')
  const again = app(a, { dir, listen, join, expect: 3 })
  t.equal(await addressOf(again), `${a.ip}:7470`, 'the first instance restarts with the same options as the others')
})
