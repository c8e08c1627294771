/**
 * Tests PostgreSQL failover in examples/patroni, on a routed (WireGuard) network across three managers. The primary's host loses
 * power, and later returns. Each host is a network namespace with a real Docker engine, and `host.run` runs a script in a
 * service's container there.
 */
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { eventually } from '../../../support/engine.js'
import { cliOf, containersOf } from '../../../support/engine-cli.js'
import { enterRoutedLab, type Host, startHost } from './hosts.js'
import { exampleDir, patroniImage } from './patroni-image.js'

const lab = await enterRoutedLab('patroni', 'etcd', 'etcdctl', 'pg_lsclusters')
t.setTimeout(1_200_000)
const first = await startHost('h1')
const hosts = [first, await startHost('h2', first.peer.invite?.manager), await startHost('h3', first.peer.invite?.manager)]
t.teardown(() => Promise.all(hosts.flatMap(({ peer, engine }) => [peer.end('SIGKILL'), engine.kill()])))
const { layer, changes } = await patroniImage(lab.dir())
for (const { engine } of hosts)
  await text(await engine.docker.importImage(Readable.from([layer]), { repo: 'patroni-example', changes: changes.join('\n') }))

const sql = (host: Host, query: string) =>
  host.run('pg_db', `psql -h /tmp -U postgres -P pager=off -Atc "${query}"`).catch(() => '')

/** Waits for the host whose PostgreSQL streams to this many replicas, at least one of them synchronously. */
async function primaryWith(replicas: number, among: readonly Host[]): Promise<Host> {
  const query = "select count(*), bool_or(sync_state = 'sync') from pg_stat_replication where state = 'streaming'"
  const find = async () => among[(await Promise.all(among.map((host) => sql(host, query)))).indexOf(`${replicas}|t`)]
  return await eventually(`a primary has ${replicas} replicas`, find, 300_000)
}

async function acknowledgedOn({ engine }: Host): Promise<readonly string[]> {
  const [id = ''] = await containersOf(engine, 'pg_writer')
  return String(await engine.docker.getContainer(id).logs({ stdout: true })).match(/(?<=acknowledged )[-\da-f]{36}/g) ?? []
}

async function cutPower({ engine, peer }: Host): Promise<void> {
  await peer.end('SIGKILL')
  for (const { Id } of await engine.docker.listContainers()) await engine.docker.getContainer(Id).kill()
  await engine.kill('SIGTERM')
}

t.test('the app writes again, no acknowledged row is lost, and the old primary rejoins', async (t) => {
  process.env.DB_PASSWORD = 'only for this test'
  const skein = cliOf(`${first.engine.dir}/h1`)
  const deployed = await skein(`stack deploy -c ${exampleDir}/compose.yaml --no-build --timeout 5m pg`)
  t.equal(deployed.code, 0, deployed.text)
  const primary = await primaryWith(2, hosts)
  t.match((await skein('task exec pg_db.1 -- patronictl -c /app/patroni.yml list')).text, /Leader/)
  const survivors = hosts.filter((host) => host !== primary)
  const written = async () => (await Promise.all(survivors.map(acknowledgedOn))).flat()
  await eventually('the app writes', async () => (await written()).length > 5)

  // Disconnect the network first, so that no connection is closed gracefully.
  primary.engine.machine.cutOff()
  const cutAtMs = performance.now()
  const onLostHost = await acknowledgedOn(primary)
  await cutPower(primary)
  // Each writer may still print a row that was acknowledged before the cut.
  const before = (await written()).length + survivors.length
  await eventually('the app writes again', async () => (await written()).length > before)
  t.comment(`writes resumed after ${Math.round((performance.now() - cutAtMs) / 1000)} s`)
  const acknowledged = [...onLostHost, ...(await written())]
  const stored = await sql(await primaryWith(1, survivors), 'select id from orders')
  t.same(
    acknowledged.filter((id) => !stored.includes(id)),
    [],
    `all ${acknowledged.length} acknowledged rows are there`,
  )

  primary.engine.machine.reconnect()
  await primary.engine.start()
  await primary.up()
  t.not((await primaryWith(2, hosts)).name, primary.name)
})
