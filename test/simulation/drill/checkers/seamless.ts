/**
 * Checks, for the drill (the fault-injection test), that restarting skein's processes with `--keep-tasks` is seamless: no
 * container is replaced, and the database loses no connection. `work` performs the restarts. A violation throws `BrokenPromise`,
 * which names the guarantee. The drill's clients check the requests.
 */
import type { Host } from '../site/host.js'
import { BrokenPromise } from '../transcript.js'
import { exec, nameOf, runningOn } from './containers.js'
import type { Journal } from './journal.js'

/** PostgreSQL counts the sessions that the client did not close cleanly. */
const lostSessions = 'select sum(sessions_abandoned + sessions_fatal) from pg_stat_database'

export async function checkSeamless(hosts: readonly Host[], journal: Journal, work: () => Promise<void>): Promise<void> {
  const startMs = journal.nowMs
  const before = await inspect(hosts)
  await work()
  const after = await inspect(hosts)
  if (after.db !== before.db) throw new BrokenPromise('service', `${before.db} was not kept`)
  const replaced = before.running.filter(({ id }) => !after.running.some((each) => each.id === id))
  // The drill tolerates replaced containers on a host whose skein process it has crashed. A replaced app abandons its database
  // sessions, so those are not compared either.
  if (replaced.length > 0 && replaced.every(({ host }) => journal.excuse('replaced task', { hosts: [host.name], startMs })))
    return
  if (after.containers !== before.containers)
    throw new BrokenPromise('service', `${before.containers} had to be kept, but ${after.containers} run`)
  if (after.lost !== before.lost) throw new BrokenPromise('service', `the database lost ${after.lost - before.lost} connections`)
}

async function inspect(hosts: readonly Host[]) {
  // `report` is a scheduled job, whose containers come and go.
  const running = (await runningOn(hosts)).filter(({ service }) => service !== 'report')
  const db = running.find(({ service }) => service === 'db')
  const lost = Number(db && (await exec(db, 'psql', '-U', 'shop', '-Atc', lostSessions)))
  if (db === undefined || Number.isNaN(lost)) throw new BrokenPromise('service', 'the database does not answer')
  return { running, db: nameOf(db), containers: running.map(nameOf).sort().join(', '), lost }
}
