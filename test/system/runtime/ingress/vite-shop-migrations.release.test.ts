/**
 * Tests deploys that run Knex migrations on PostgreSQL, under traffic: a migration fails, a second deploy overtakes a slow one,
 * and the leader is killed during one. The three managers are processes. `yard` provides both this build ('this') and the
 * previous release of skein. `buildShop` builds one version of the app, and returns its stack file.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { systemClock } from '../../../../lib/base/system.js'
import { connect } from '../../../../lib/index.js'
import { type Release, type ReleasePeer, ReleaseYard } from '../../../cluster/releases.js'
import { eventually } from '../../../support/cluster.js'
import { lacksRelease, lastRelease } from '../../../support/earlier-releases.js'
import { freePort } from '../../../support/ports.js'
import { get } from '../../../support/web.js'
import { buildShop, columnsOf, installShop, noPostgres } from './vite-shop.js'

const timeout = 900_000
t.setTimeout(timeout)

t.test(
  'no request fails, and no schema is left half changed',
  { skip: noPostgres || lacksRelease(lastRelease), timeout },
  async (t) => {
    const yard = new ReleaseYard(lastRelease)
    const peers: ReleasePeer[] = []
    t.teardown(async () => {
      await Promise.all(peers.map((peer) => peer.end('SIGTERM')))
      await yard.close()
    })
    const [databasePort, ports] = [await freePort(), { m1: await freePort(), m2: await freePort(), m3: await freePort() }]
    const start = (name: keyof typeof ports, ...flags: string[]) =>
      yard.start('this', name, '--http-port', String(ports[name]), ...flags)
    const leader = await start('m1', '--invite')
    peers.push(leader)
    const join = leader.ready.invite?.manager ?? ''
    for (const name of ['m2', 'm3'] as const) peers.push(await start(name, '--join', join))
    await eventually('three voters', async () => (await raftStatus()).voters === 3)
    async function raftStatus() {
      const reader = await connect(join)
      const { items } = await reader.nodes.list().finally(() => reader.stop())
      return {
        voters: items.filter(({ raft }) => raft === 'voter' || raft === 'leader').length,
        name: items.find(({ leader }) => leader)?.name,
      }
    }

    await installShop(yard.dir)
    // The database and the migration run on m2. Nothing runs on m1, the leader that will be killed.
    const nodes = { data: 'm2', avoided: 'm1' }
    // Migration N adds the column `begun_N`, runs `sql[N]`, and adds `added_N`, so a partial run would show in the schema.
    const build = (version: number, sql = {}) => buildShop(yard.dir, databasePort, { version, sql, nodes })
    const skein = async (release: Release, ...args: string[]) => {
      const child = spawn(process.execPath, [yard.cli(release), '--dir', yard.peerDir('m3'), ...args])
      t.teardown(() => child.kill('SIGKILL'))
      let output = ''
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
      return { code: (await once(child, 'close'))[0], output }
    }
    const deploy = (file: string, release: Release = 'this') => skein(release, 'stack', 'deploy', '-c', file, 'shop')
    const migrates = (version: number) =>
      eventually(`migration ${version} runs`, async () => {
        const { spec, running } = JSON.parse(
          (await skein('this', 'service', 'inspect', 'shop_migrate', '--format', 'json')).output,
        )
        return spec.task.env.VERSION === String(version) && running === 1
      })
    const expectSchema = async (version: number, what: string) => {
      const added = Array.from({ length: version }, (_, at) => [`begun_${at + 1}`, `added_${at + 1}`])
      t.strictSame(await columnsOf(databasePort), ['name', ...added.flat()], what)
    }
    const first = await deploy(await build(1))
    if (!t.match(first, { code: 0, output: /release 1 of shop succeeded/ })) return

    const [responses, left] = [[] as string[], new AbortController()]
    const visitors = [ports.m2, ports.m3].map(async (port) => {
      for (; !left.signal.aborted; await pause(systemClock, 50, left.signal))
        responses.push(await get('127.0.0.1', `http://localhost:${port}/api/items`).then(({ status }) => String(status), String))
    })
    t.teardown(() => left.abort())

    const broken = await build(2, { 2: 'select 1 / 0' })
    const [failed, failedEarlier] = [await deploy(broken), await deploy(broken, lastRelease)]
    t.match(failed, { code: 4, output: /division by zero/ }, 'a migration fails in its transaction')
    t.equal(failedEarlier.code, failed.code, `the same exit code with the client of ${lastRelease}`)
    await expectSchema(1, 'the transaction was rolled back')

    const [long, next] = [await build(2, { 2: 'select pg_sleep(90)' }), await build(3)]
    const overtaken = deploy(long)
    await migrates(2)
    t.match(await deploy(next), { code: 0, output: /waits for its previous run/ }, 'a second push waits for a long migration')
    t.match(await overtaken, { output: /overtaken/ })
    await expectSchema(3, 'both migrations have finished')

    const orphaned = deploy(await build(4, { 4: 'select pg_sleep(15)' }), lastRelease)
    await migrates(4)
    t.equal((await raftStatus()).name, 'm1')
    await leader.end('SIGKILL')
    t.match(await orphaned, { code: 0 }, 'the next leader completes the release')
    await expectSchema(4, 'the migration ran once')

    left.abort()
    await Promise.all(visitors)
    t.strictSame(new Set(responses), new Set(['200']), `${responses.length} requests`)
  },
)
