/** Tests when the loss of a volume stops the finished work that a restore has skipped, and the services that depend on it. */
import t from 'tap'
import { BenchCluster } from '../../control/orchestrator/bench-cluster.js'

const using = (source: string) => ({ image: 'app', mounts: [{ type: 'volume', source, target: '/data' }] }) as const

/** The job `seed` has filled the database, and its own volume `uploads`, which `web` serves. */
function restored() {
  const cluster = new BenchCluster()
  const node = cluster.node('h1', { drivers: ['docker'] })
  const db = cluster.service('db', { task: using('rows') })
  const seed = cluster.service('seed', { task: using('uploads'), mode: { job: { completions: 1 } }, dependsOn: ['db'] })
  const web = cluster.service('web', { task: using('uploads') })
  const { tables } = cluster
  tables.write({ kind: 'cluster', key: '', record: { ...tables.cluster!, restoredFrom: ['cluster00001'] } })
  tables.write({ kind: 'service', key: seed, record: { ...tables.service(seed)!, restoredVersion: 1 } })
  for (const name of ['rows', 'uploads']) cluster.apply({ op: 'volume.bind', name, node, hasData: true })
  cluster.plan()
  return {
    start: (name: 'db' | 'web') => cluster.obey(({ service }) => service === { db, web }[name]),
    stopsSeedByLosing(name: string): boolean {
      cluster.apply({ op: 'volume.bind', name, node, hasData: true, awaits: 'creation' })
      return tables.service(seed)?.stopped !== undefined
    },
  }
}

t.test('a volume that comes back empty stops the work', async (t) => {
  t.ok(restored().stopsSeedByLosing('rows'))
})

t.test("a running database does not vouch for the job's own volume", async (t) => {
  const { start, stopsSeedByLosing } = restored()
  t.ok(start('db'))
  t.ok(stopsSeedByLosing('uploads'))
})

t.test('a loss after all volumes were in use stops nothing', async (t) => {
  const { start, stopsSeedByLosing } = restored()
  t.ok(start('db') && start('web'))
  t.notOk(stopsSeedByLosing('rows'))
})
