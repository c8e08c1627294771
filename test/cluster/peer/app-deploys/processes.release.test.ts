/**
 * Redeploys an app that embeds a manager, replacing its three processes with new ones on empty disks: one by one (`rolling`) or
 * all at once (`surge`). The old ones run long jobs, and are killed 10 s after SIGTERM. `thread: true` runs skein in a worker
 * thread.
 *
 * Each process logs its writes, jobs and locks to a shared `Journal`. `untilActive` waits until every process has done all three.
 * `check` asserts that every acknowledged key exists, that every job finishes, and that the lock never had two holders.
 */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { makeFoundingToken } from '../../../../lib/index.js'
import { freshDir } from '../../../support/cluster.js'
import { freePorts } from '../../../support/ports.js'
import { deploys, Journal } from './journal.js'
import { spawnInstance } from './processes.js'

const timeout = (deploys + 1) * 120_000
t.setTimeout(4 * timeout)

for (const pattern of ['rolling', 'surge'])
  for (const thread of [false, true])
    t.test(`${deploys} ${pattern} deploys lose nothing, with thread: ${thread}`, { timeout }, async (t) => {
      const dir = freshDir(t)
      const journal = new Journal(dir)
      const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`)
      const env = {
        SKEIN_TOKEN: makeFoundingToken(),
        SKEIN_PEERS: addresses.join(),
        JOURNAL: journal.file,
        THREAD: String(thread),
      }
      let started = 0
      const start = () =>
        spawnInstance(t, { ...env, LISTEN: addresses[started++ % 6], SKEIN_DIR: mkdtempSync(join(dir, 'disk-')) }).ready()

      let running = await Promise.all(Array.from({ length: 3 }, start))
      await journal.untilActive(started)
      for (let deploy = 0; deploy < deploys; deploy++) {
        const old = running
        const stops: Promise<void>[] = []
        running = pattern === 'surge' ? await Promise.all(old.map(start)) : []
        // Like Kubernetes, a rolling deploy does not wait for an old instance to exit.
        for (const instance of old) {
          if (pattern === 'rolling') running.push(await start())
          stops.push(instance.stop())
        }
        await Promise.all(stops)
        await journal.untilActive(started)
      }
      await journal.check(t, `skein://${env.SKEIN_TOKEN}@${env.SKEIN_PEERS}`)
    })
