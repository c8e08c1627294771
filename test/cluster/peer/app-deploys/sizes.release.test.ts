/** Takes real app processes through `liveThrough`, with kept disks, empty disks and none. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { makeFoundingToken } from '../../../../lib/index.js'
import { freshDir } from '../../../support/cluster.js'
import { freePorts } from '../../../support/ports.js'
import { liveThrough, type Platform, steadyEnv } from './app-life.js'
import { Journal } from './journal.js'
import { type Instance, spawnInstance } from './processes.js'

const timeout = 900_000
t.setTimeout(3 * timeout)

/**
 * With kept disks, an instance is stopped before its successor starts in its place, as in a StatefulSet. Otherwise the successor
 * starts first, and a broken version starts all its instances at once.
 */
async function processes(t: Test, disks: 'kept' | 'empty' | 'no', dir: string, journal: Journal): Promise<Platform> {
  /** The addresses that no instance has, least recently used first. */
  const free = (await freePorts(10)).map((port) => `127.0.0.1:${port}`)
  const shared = { ...steadyEnv, SKEIN_TOKEN: makeFoundingToken(), SKEIN_PEERS: free.join(), JOURNAL: journal.file }
  const newPlace = () => ({
    LISTEN: free.shift() as string,
    SKEIN_DIR: disks === 'no' ? undefined : mkdtempSync(join(dir, 'disk-')),
  })
  type Place = ReturnType<typeof newPlace>
  /** Oldest first. */
  const running: { place: Place; instance: Instance }[] = []
  const logs: (() => string)[] = []

  const spawn = (place: Place, env = {}): Instance => {
    const instance = spawnInstance(t, { ...shared, ...place, ...env })
    const title = `== ${new Date().toISOString()} ${place.LISTEN} ${JSON.stringify(env)}`
    logs.push(() => `${title}\n${instance.log()}`)
    return instance
  }
  const start = async (place = newPlace()): Promise<void> => void running.push({ place, instance: await spawn(place).ready() })
  const stopOldest = async (): Promise<Place> => {
    const { place, instance } = running.shift() as (typeof running)[0]
    await instance.stop()
    return place
  }
  const release = (place: Place): void => void free.push(place.LISTEN)
  const crash = async (place: Place, crashAfterMs: number): Promise<Place> => {
    await (await spawn(place, { CRASH_AFTER_MS: String(crashAfterMs) }).ready()).exited
    return place
  }

  return {
    async scale(instances) {
      const more = instances - running.length
      await Promise.all(Array.from({ length: Math.abs(more) }, () => (more > 0 ? start() : stopOldest().then(release))))
    },
    async deploy() {
      for (const _ of [...running])
        if (disks === 'kept') await start(await stopOldest())
        else await start().then(stopOldest).then(release)
    },
    async deployBroken(crashAfterMs) {
      if (disks === 'kept' && running.length > 1) await start(await crash(await stopOldest(), crashAfterMs))
      else await Promise.all(running.map(() => crash(newPlace(), crashAfterMs).then(release)))
    },
    joinString: async () => `skein://${shared.SKEIN_TOKEN}@${shared.SKEIN_PEERS}`,
    diagnostics: async () =>
      logs
        .slice(-12)
        .map((log) => log())
        .join('\n'),
  }
}

for (const disks of ['kept', 'empty', 'no'] as const)
  t.test(`an app with ${disks} disks keeps working through scaling, deploys and broken versions`, { timeout }, async (t) => {
    const dir = freshDir(t)
    const journal = new Journal(dir)
    await liveThrough(t, await processes(t, disks, dir, journal), journal)
  })
