/** One host with a database and a client on one network. Prints the transactions per second of each run, as JSON. */
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { createPeer, dockerDriver } from '../../lib/index.js'
import { baseFiles, librariesOf, setpriv } from '../../test/simulation/drill/images/base.js'
import { copies, packLayer } from '../../test/simulation/drill/images/layer.js'
import { postgres, postgresVersion } from '../../test/simulation/drill/images/postgres.js'
import { enterLab, eventually } from '../../test/support/engine.js'
import { runIn } from '../../test/support/engine-cli.js'
import { converged } from './cluster.js'

const lab = await enterLab({ isMeasuring: true })
const engine = await lab.startEngine()
const { programs, files, settings } = postgres()
const client = `/usr/lib/postgresql/${postgresVersion()}/bin/pgbench`
const libraries = await librariesOf([setpriv, client, ...programs])
const layer = await packLayer({ ...(await baseFiles()), ...files, ...copies([client, ...libraries]) }, lab.dir())
await text(await engine.docker.importImage(Readable.from([layer]), { repo: 'postgres' }))

const peer = await createPeer({ dir: lab.dir(), drivers: [dockerDriver({ socket: engine.socket })] })
const ofImage = Object.fromEntries((settings.Env ?? []).map((each) => each.split('=')))
const env = { ...ofImage, POSTGRES_PASSWORD: 'bench', PGPASSWORD: 'bench', PGUSER: 'postgres' }
await peer.networks.create({ name: 'back' })
for (const [name, command] of Object.entries({ db: ['docker-entrypoint.sh', 'postgres'], client: ['sleep', '3600'] })) {
  await peer.services.create({ name, task: { image: 'postgres', command, env, networks: ['back'], stopGraceMs: 0 } })
  await converged(peer, name)
}
await eventually('the tables are filled', async () => /^done in/m.test(await runIn(engine, 'client', 'pgbench -h db -i -s 5')))
const address = await runIn(engine, 'db', 'hostname -i')

/** Queries that only read make the network the largest part of a transaction. */
async function measure(host: string, seconds: number): Promise<number> {
  const output = await runIn(engine, 'client', `pgbench -h ${host} -S -c 8 -j 2 -T ${seconds}`)
  const [, rate] = /tps = ([\d.]+)/.exec(output) ?? []
  if (rate === undefined) throw new Error(output)
  return Number(rate)
}

await measure(address, 1) // fills the cache
const [byName, byAddress]: [number[], number[]] = [[], []]
for (let run = 0; run < Number(process.argv[2]); run++) {
  byName.push(await measure('db', 4))
  byAddress.push(await measure(address, 4))
}
await peer.stop({ timeoutMs: 0 })
process.stdout.write(JSON.stringify({ byName, byAddress }), () => process.exit())
