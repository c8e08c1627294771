/** PostgreSQL under pgbench's writes goes to an S3 server: by the manual's recipe, and by pg_basebackup through gzip. */
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { importImage, postgresImage, recipeOf, shellIn, withoutPostgres } from '../../test/support/databases.js'
import { eventually, type Lab, type TestEngine } from '../../test/support/engine.js'
import { labAddress } from '../../test/support/lab.js'
import { cliFile } from '../../test/support/lab-peer.js'
import { rcloneProgram, startRclone, withoutRclone } from '../../test/support/rclone.js'
import { passphrase } from '../../test/system/features/rebuild/support.js'
import { atMost, informationalRow, median, type Row, skipped, timesRival } from '../report.js'
import { costOf, measureBackup, onDisk, startManagers, wipe } from './off-site-lab.js'

const run = promisify(execFile)
const megabytesPerScale = 15.7
const transactionsPerSecond = 100

/** The memory is compared with that at a tenth of the data. */
export async function databaseRows(lab: Lab, megabytes: number, runs: number): Promise<readonly Row[]> {
  const blocker = withoutRclone || withoutPostgres
  if (blocker) return [skipped('database backups', '≤ 2× rival', blocker)]
  return await onDisk(lab, async (engine) => {
    await importImage([engine], 'postgres:17', postgresImage())
    const [small, large] = [await measure(lab, engine, megabytes / 10, 1), await measure(lab, engine, megabytes, runs)]
    type Metric = keyof (typeof large)[number]
    const middle = (metric: Metric): number => Number(median(large.map((each) => each[metric])).toFixed(2))
    const sum = (metric: Metric): number => [...small, ...large].reduce((total, each) => total + each[metric], 0)
    // Later backups reuse the memory that the peers have taken for the first.
    const [from = 0, to = 0] = [small, large].map(([first]) => Math.round(first?.addedMb ?? 0))
    return [
      atMost('database: pauses', sum('pauses'), 0, ''),
      atMost(`database: failed transactions, of ${sum('transactions')}`, sum('failures'), 0, ''),
      atMost('database: elections', sum('elections'), 0, ''),
      atMost(
        'database: scratch space outside the volume',
        Math.ceil(Math.max(...large.map((each) => each.scratchMb))),
        256,
        'MB',
      ),
      informationalRow('database: growth of the volume with its WAL, MB', middle('grownMb'), null, 'less'),
      timesRival(`database: stored MB for ${megabytes} MB`, middle('storedMb'), middle('rivalMb'), 1.2, 'less'),
      timesRival(`database: backup of ${megabytes} MB, s`, middle('seconds'), middle('rivalSeconds'), 2, 'less'),
      atMost(
        `database: added memory at ${megabytes} MB (${to} MB) over that at ${megabytes / 10} MB (${from} MB)`,
        Number((to / from).toFixed(2)),
        1.2,
        '×',
      ),
    ]
  })
}

async function measure(lab: Lab, engine: TestEngine, megabytes: number, runs: number) {
  const ends: (() => unknown)[] = []
  const scope = { teardown: (end: () => unknown) => void ends.push(end) }
  try {
    const s3 = await startRclone(scope, labAddress)
    const env = {
      ...process.env,
      ...s3.env,
      SKEIN_PASSPHRASE: passphrase,
      DB_PASSWORD: 'secret',
      DOCKER_HOST: `unix://${engine.socket}`,
    }
    const managers = await startManagers(scope, lab, engine)
    const file = `${lab.dir()}/compose.yaml`
    writeFileSync(file, recipeOf('PostgreSQL'))
    await run(process.execPath, [cliFile, 'stack', 'deploy', '--dir', managers.dir, '-c', file, 'db'], { env })
    const inside = (lines: string) => shellIn(managers.cluster, 'db_postgres', `export PGUSER=postgres; ${lines}`)
    await eventually('PostgreSQL responds', () => inside('pg_isready -h 127.0.0.1').catch(() => undefined))
    await inside(`pgbench -iq -I dtGvp -s ${Math.ceil(megabytes / megabytesPerScale)}; psql -c checkpoint`)
    const container = (await engine.docker.listContainers()).find(({ Names }) => Names.join().includes('db_postgres'))?.Id
    const volume = `${engine.dir}/data/volumes/db_postgres`
    const remote = `--config /dev/null --s3-provider Other --s3-env-auth --s3-endpoint ${s3.s3.endpoint}`
    const trips = []
    for (let at = 0; at < runs; at++) {
      await inside('rm -f /tmp/stop')
      const load = inside(
        `until [ -e /tmp/stop ]; do pgbench -n -c 2 -R ${transactionsPerSecond} -T 5 || echo 'failed transactions: 1'; done`,
      )
      load.catch(() => undefined) // it is awaited below
      const pipe = `docker exec ${container} pg_basebackup -U postgres -D - -Ft -X fetch -c fast`
      const rival = await costOf(() =>
        run('bash', ['-o', 'pipefail', '-c', `${pipe} | gzip -1 | ${rcloneProgram} rcat ${remote} :s3:vault/rival-${at}`], {
          env,
        }),
      )
      const [since, volumeMb] = [Date.now() / 1000, await usedMb(volume)]
      const outsideMb = () => usedMb('/run/lab', `--exclude=${volume}`)
      const samples = [await outsideMb()]
      const backup = measureBackup(managers, `${s3.url}/skein-${at}`, env)
      while (!(await Promise.race([backup, sleep(1_000)]))) samples.push(await outsideMb())
      const { cost, addedMb, elections } = await backup
      const events = await text(await engine.docker.getEvents({ since, until: Date.now() / 1000, filters: { event: ['pause'] } }))
      await inside('touch /tmp/stop')
      const report = await load
      const total = (pattern: RegExp): number => [...report.matchAll(pattern)].reduce((sum, [, count]) => sum + Number(count), 0)
      trips.push({
        seconds: cost.seconds,
        rivalSeconds: rival.seconds,
        storedMb: await usedMb(`${s3.dir}/skein-${at}`),
        rivalMb: await usedMb(`${s3.dir}/rival-${at}`),
        scratchMb: Math.max(...samples) - (samples[0] ?? 0),
        grownMb: (await usedMb(volume)) - volumeMb,
        pauses: events.split('\n').filter(Boolean).length,
        transactions: total(/actually processed: (\d+)/g),
        failures: total(/failed transactions: (\d+)/g),
        addedMb,
        elections,
      })
    }
    return trips
  } finally {
    for (const end of ends.reverse()) await end()
    await wipe(engine)
  }
}

/** du fails if a file vanishes meanwhile, but still prints its total. */
async function usedMb(path: string, ...flags: string[]): Promise<number> {
  const { stdout } = await run('du', ['-sxB1', ...flags, path]).catch((error: { stdout: string }) => error)
  return Number.parseInt(stdout, 10) / 1e6
}
