/**
 * Tests that a volume restore survives the crash of a node. Afterwards, PostgreSQL must have exactly the snapshot's rows, or
 * exactly its previous rows. There are three real peers: `source` stores the snapshot, `target` runs the database, and `leader`
 * is the only manager.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { type Cluster, connect, type VolumeTransfer } from '../../../../../lib/index.js'
import { postgresVersion } from '../../../../simulation/drill/images/postgres.js'
import { enterLab, eventually, type Lab } from '../../../../support/engine.js'
import { upInLab } from '../../../../support/lab-peer.js'
import { Database, databaseSpec } from './database.js'

/**
 * The stages of a restore in order, each written as its phase and its leg (step). `fetch` brings the snapshot to the target,
 * `save` takes an undo snapshot, `write` overwrites the volume, and `revert` writes the undo snapshot back. The test reaches
 * `syncing revert` by cancelling during `syncing write`.
 */
export const moments = [
  'preparing fetch',
  'copying fetch',
  'copying save',
  'stopping save',
  'syncing save',
  'syncing write',
  'syncing revert',
  'starting',
] as const
type Moment = (typeof moments)[number]
type Victim = 'source' | 'target' | 'leader'
type Site = Awaited<ReturnType<typeof startSite>>

const copiedRows = 5_000

export async function testKillsDuringRestore(cases: readonly (readonly [Victim, Moment])[]): Promise<void> {
  const lab = await enterLab()
  if (postgresVersion() === undefined) return void t.pass('restores of PostgreSQL', { skip: 'not installed: postgresql' })
  const site = await startSite(lab)
  const { cluster, database } = site
  await cluster.services.create(databaseSpec, { wait: true })
  await database.query(
    `create table orders (id int primary key, body text); insert into orders select n, md5(n::text) from generate_series(1, ${copiedRows}) n`,
  )
  // The marker is a file that a restore writes before all others. It reads `copy` in the snapshot and `old!` in the live volume,
  // so it shows when overwriting has begun.
  database.marker = 'copy'
  await cluster.volumes.copy('rows', { to: 'source', wait: true })
  for (const [victim, moment] of cases)
    t.test(`the ${victim} is killed in "${moment}"`, (t) => killDuringRestore(t, site, victim, moment))
}

async function killDuringRestore(t: Test, site: Site, victim: Victim, moment: Moment): Promise<void> {
  const {
    database,
    cluster: { volumes },
  } = site
  database.marker = 'old!'
  const endWrites = await database.write()
  const begun = await volumes.restore('rows', { force: true })
  const seen = await advanceTo(site, begun, moment)
  await site.kill(victim)
  t.comment(`last seen before the kill: ${momentOf(seen)}`)
  // Once the snapshot has been fetched, the restore can finish without the source.
  const staysAway = victim === 'source' && seen.leg !== 'fetch'
  if (!staysAway) await site.start(victim)
  const { phase, undo } = await endOf(site.cluster, begun)
  if (staysAway) await site.start(victim)
  const acknowledged = await endWrites()
  t.equal(phase, seen.leg === 'revert' || seen.phase === 'cancelled' ? 'cancelled' : 'done')
  if (phase === 'done') {
    t.equal(await database.rows(), copiedRows, "the database has the copy's rows")
    // Undo the restore, so that both outcomes end with the previous rows.
    const undone = await endOf(site.cluster, await volumes.restore('rows', { copy: undo?.id ?? 'none', force: true }))
    t.same([undone.phase, undone.reason], ['done', ''], 'the restore is undone')
  }
  const rows = await database.rows()
  // One insert may have been committed without being acknowledged.
  t.ok(rows === acknowledged || rows === acknowledged + 1, `${rows} old rows are back, and ${acknowledged} were acknowledged`)
  for (const { id, kind } of (await volumes.copies()).items) if (kind === 'undo') await volumes.discard(id)
  await eventually('the target has no other volume', async () => (await site.target.docker.listVolumes()).Volumes.length === 1)
}

/**
 * Polls until the restore reaches `moment`, and returns its last state. On a busy machine a short moment may pass unseen. The
 * kill then comes in the next moment, for which the same must hold.
 */
async function advanceTo({ cluster, database }: Site, begun: VolumeTransfer, moment: Moment): Promise<VolumeTransfer> {
  let now = begun
  const isBefore = (goal: Moment): boolean => moments.slice(0, moments.indexOf(goal)).includes(momentOf(now) as Moment)
  const waitWhile = async (holds: () => boolean): Promise<void> => {
    while (holds()) now = (await sleep(now.phase === 'syncing' ? 25 : 100).then(() => find(cluster, begun))) ?? now
  }
  await waitWhile(() => isBefore(moment === 'syncing revert' ? 'syncing write' : moment))
  await waitWhile(() => now.leg === 'write' && database.marker !== 'copy')
  if (moment !== 'syncing revert') return now
  // This call may fail: the kill interrupts it, and it is refused once the volume has switched to the restored data.
  cluster.volumes.cancel('rows').catch(() => undefined)
  await waitWhile(() => now.leg === 'write' || (now.leg === 'revert' && database.marker === 'copy'))
  return now
}

function momentOf({ phase, leg }: VolumeTransfer): string {
  return leg === undefined ? phase : `${phase} ${leg}`
}

/** Returns the transfer's current state, or undefined while the leader is down. */
async function find({ volumes }: Cluster, { id }: VolumeTransfer): Promise<VolumeTransfer | undefined> {
  return (await volumes.transfers().catch(() => undefined))?.items.find((each) => each.id === id)
}

function endOf(cluster: Cluster, begun: VolumeTransfer): Promise<VolumeTransfer> {
  return eventually('the restore ends', async () => {
    const now = await find(cluster, begun)
    return ['done', 'failed', 'cancelled'].includes(now?.phase ?? '') && now
  })
}

async function startSite(lab: Lab) {
  const [source, target] = await Promise.all([lab.addMachine().startEngine(), lab.addMachine().startEngine()])
  const dir = lab.dir()
  const hosts = { source, target, leader: { machine: lab.here, dir, socket: `${dir}/no-engine` } }
  const database = new Database(target)
  await database.importImage(lab.dir())
  const leader = await upInLab(hosts.leader, 'leader')
  const join = ['--join', leader.invite?.worker ?? '']
  const peers = { leader, source: await upInLab(source, 'source', join), target: await upInLab(target, 'target', join) }
  const cluster = await connect(leader.invite?.manager ?? '')
  t.teardown(async () => {
    await cluster[Symbol.asyncDispose]()
    await Promise.all(Object.values(peers).map((peer) => peer.end('SIGKILL')))
  })
  return {
    cluster,
    database,
    target,
    /** Kills the peer, and its containers as a power cut would. */
    async kill(victim: Victim): Promise<void> {
      await peers[victim].end('SIGKILL')
      if (victim === 'leader') return
      const { docker } = hosts[victim]
      await Promise.allSettled((await docker.listContainers()).map(({ Id }) => docker.getContainer(Id).kill()))
    },
    async start(victim: Victim): Promise<void> {
      peers[victim] = await upInLab(hosts[victim], victim)
      await eventually('all nodes are ready', async () =>
        (await cluster.nodes.list().catch(() => undefined))?.items.every(({ state }) => state === 'ready'),
      )
    },
  }
}
