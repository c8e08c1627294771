/** A volume goes to an S3 server and comes back: with skein, and with restic. */
import { execFile, execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { promisify } from 'node:util'
import type { Lab, TestEngine } from '../../test/support/engine.js'
import { labAddress } from '../../test/support/lab.js'
import { startRclone, withoutRclone } from '../../test/support/rclone.js'
import { passphrase, startUp } from '../../test/system/features/rebuild/support.js'
import { atMost, informationalRow, median, type Row, skipped, timesRival } from '../report.js'
import { type Cost, costOf, measureBackup, onDisk, residentMb, startManagers, wipe } from './off-site-lab.js'

type Trip = Awaited<ReturnType<typeof travel>>

/** The times are taken at `megabytes`, and the memory at five times that beside half of it. */
export async function offSiteRows(lab: Lab, megabytes: number, runs: number): Promise<readonly Row[]> {
  if (withoutRclone) return [skipped('off-site backups', '≤ 1.5× rival', withoutRclone)]
  return await onDisk(lab, async (engine) => {
    await engine.importBusybox()
    const trips: Trip[] = []
    for (let run = 0; run < runs; run++) trips.push(await travel(lab, engine, megabytes, true))
    const [small, large] = [await travel(lab, engine, megabytes / 2, false), await travel(lab, engine, megabytes * 5, false)]
    const middle = (pick: (trip: Trip) => number | undefined) => Number(median(trips.map((each) => pick(each) ?? 0)).toFixed(2))
    return [
      ...(['backup', 'restore'] as const).flatMap((way) => {
        const both = (unit: keyof Cost) =>
          [middle((each) => each[way][unit]), middle((each) => each.restic?.[way][unit])] as const
        const [from, to] = [small.addedMb[way], large.addedMb[way]]
        return [
          timesRival(`off-site: ${way} of ${megabytes} MB, s`, ...both('seconds'), 1.5, 'less'),
          informationalRow(`off-site: ${way}, processor seconds`, ...both('processorSeconds'), 'less'),
          atMost(
            `off-site: ${way}, added memory at ${megabytes * 5} MB (${to} MB) over that at ${megabytes / 2} MB (${from} MB)`,
            Number((to / from).toFixed(2)),
            1.2,
            '×',
          ),
        ]
      }),
      atMost(
        'off-site: elections',
        [...trips, small, large].reduce((sum, { elections }) => sum + elections, 0),
        0,
        '',
      ),
    ]
  })
}

/** Three managers are backed up while a task has the volume, and one is rebuilt. */
async function travel(lab: Lab, engine: TestEngine, megabytes: number, withRestic: boolean) {
  const ends: (() => unknown)[] = []
  const scope = { teardown: (end: () => unknown) => void ends.push(end) }
  const volume = `${engine.dir}/data/volumes/files/_data`
  try {
    const s3 = await startRclone(scope, labAddress)
    const url = `${s3.url}/skein`
    const env = { ...process.env, ...s3.env, SKEIN_PASSPHRASE: passphrase, RESTIC_PASSWORD: passphrase }
    const managers = await startManagers(scope, lab, engine)
    const { peers, cluster } = managers
    const mounts = [{ type: 'volume', source: 'files', target: '/data' } as const]
    const task = { image: 'busybox', command: ['sleep', '9999'], stopGraceMs: 0, mounts }
    await cluster.services.create({ name: 'files', task, update: { monitorMs: 0 } }, { wait: true })
    const sh = (script: string) => promisify(execFile)('sh', ['-ec', script], { env, cwd: volume })
    await sh(`for n in 1 2 3 4 5 6 7 8; do head -c ${megabytes * 125_000} /dev/urandom > $n; done; sync`)
    const digest = (await sh('cksum *')).stdout

    const repository = `restic -q --no-cache -r s3:${s3.s3.endpoint}/vault/restic`
    const measureRestic = async () => {
      const copy = lab.dir()
      await sh(`${repository} init`)
      const backup = await costOf(() => sh(`${repository} backup .`))
      const restore = await costOf(() => sh(`${repository} restore latest --target ${copy}; sync -f ${copy}`))
      rmSync(copy, { recursive: true })
      await sh('sync')
      return { backup, restore }
    }
    const restic = withRestic ? await measureRestic() : undefined

    const { cost: backup, addedMb: backupMb, elections, idleMb } = await measureBackup(managers, url, env)

    await Promise.all(peers.map((peer) => peer.end('SIGKILL')))
    await wipe(engine)
    execFileSync('sync')
    const up = startUp(scope, engine, 'new', `--restore ${url}`, s3.env)
    const restore = await costOf(() => up.prints(/restored all data from \S+/, 1_800_000))
    const restoreMb = residentMb(up.pid, 'VmHWM') - (idleMb[0] ?? 0)
    if ((await sh('cksum *')).stdout !== digest) throw new Error('the restored files differ')
    return { backup, restore, restic, elections, addedMb: { backup: Math.round(backupMb), restore: Math.round(restoreMb) } }
  } finally {
    for (const end of ends.reverse()) await end()
    await wipe(engine)
  }
}
