/**
 * Tests the limits of each exception of the drill (the fault-injection test). An exception is a rule that tolerates an anomaly,
 * such as a failed request, during a disturbance, such as a power cut. The number in each case is the second at which the anomaly
 * occurs, and `door` is the host that the client connects to.
 *
 * Most limits count from the disturbance's start (100) or repair (120): 10 s to detect a failure, 15 s to restart a process, and
 * 45 s for a host to recover. So 165 is the last second tolerated after a host's repair. `isYearOver` means that the run has
 * ended.
 */
import t from 'tap'
import type { Anomalies, Disturbance } from './checkers/anomalies.js'
import { Journal } from './checkers/journal.js'
import { exceptions } from './exceptions.js'
import type { Fault, HostName } from './steps.js'

/** A disturbance from second 100 to second 120, unless `more` overrides that. */
function during(kind: Disturbance['kind'], host?: HostName, more: Partial<Disturbance> = {}): Disturbance {
  return { kind, host, startMs: 100_000, repairedMs: 120_000, ...more }
}

const lost = (host: HostName, fault: Fault['kind'] = 'power-cut') => [during('host', host, { fault })]

/** The name of the exception that covers an anomaly. */
type Case = (disturbances: readonly Disturbance[], action?: 'deploy') => string | undefined

/** The database is on h1, the cache on h2, and the app on both. The app's deploy and the database's move failed at second 100. */
function anomalyAt<Type extends keyof Anomalies>(type: Type, second: number, anomaly: Anomalies[Type]): Case {
  return (disturbances, action) => {
    const journal = new Journal(() => second * 1_000)
    for (const role of ['db', 'app']) journal.recordHost(role, 'h1')
    for (const role of ['cache', 'app']) journal.recordHost(role, 'h2')
    for (const list of [journal.disturbances, journal.history]) list.push(...disturbances)
    journal.failedAtMs.set('deploy app', 100_000).set('move db', 100_000)
    journal.action = action
    journal.busyAtMs = 100_000
    return journal.excuse(type, anomaly)?.name
  }
}

/** A failed request that needs this service, from a client whose requests have been failing since second 101. */
const outage = (role: string, second: number, more: Partial<Anomalies['outage']> = {}) =>
  anomalyAt('outage', second, { needs: [role], startMs: second * 1_000, gapStartMs: 101_000, ...more })
/** A `skein` command that began at this second, and failed with this code. */
const command = (commandLine: string, code: string, second = 110, more: Partial<Anomalies['command']> = {}) =>
  anomalyAt('command', second, { command: commandLine, code, startMs: second * 1_000, ...more })
const blank = { kind: 'host', severity: 'warning', affects: [], isUnknown: false, isYearOver: false, text: '' }
/** An alert that skein lists although the shop is healthy. */
const alert = (id: string, second: number, more: Partial<Anomalies['alert']> = {}) =>
  anomalyAt('alert', second, { ...blank, id, ...more })
/** Something is wrong on this host that was still right at this second. */
const damage = (
  type: 'wrong containers' | 'replaced task' | 'closed socket' | 'lost data' | 'lost log',
  host: HostName,
  second = 90,
) => anomalyAt(type, second, { hosts: [host], startMs: second * 1_000 })
/** A long outage for which skein lists no cause. */
const unexplained = (second: number, isStarting = false) => anomalyAt('unexplained outage', second, { isStarting, door: 'h1' })
/** Runs a case with these disturbances instead of those of its row. */
const under =
  (disturbances: readonly Disturbance[], each: Case): Case =>
  () =>
    each(disturbances)
const deploying =
  (each: Case): Case =>
  (disturbances) =>
    each(disturbances, 'deploy')
const rebalance = (second: number) => command('service rebalance', 'PRECONDITION/not-applicable', second)
/** What the client has already lost to a failover. The limits are 9 requests and 15 s. */
const spent = (requests: number, ms: number) => ({ spent: { requests, ms } })
const [job, moveFailed] = [{ kind: 'job', role: 'report' }, 'PRECONDITION/transfer-failed']

/** Columns: the exception's name, the disturbances, the cases that it must cover, and similar cases that no exception may cover. */
const table: readonly [name: RegExp, disturbances: readonly Disturbance[], inside: readonly Case[], outside: readonly Case[]][] =
  [
    [
      /own host/,
      lost('h3'),
      [outage('app', 165, { door: 'h3' })],
      [outage('app', 166, { door: 'h3' }), outage('app', 110, { door: 'h2' })],
    ],
    [/own host/, [during('peer', 'h3')], [outage('app', 116, { door: 'h3' })], [outage('app', 117, { door: 'h3' })]],
    [
      /host with the data/,
      lost('h1'),
      [outage('db', 165)],
      [outage('db', 166), outage('cache', 110), under([during('crash', 'h1')], outage('db', 110))],
    ],
    [
      /host with the data/,
      [during('drain', 'h1')],
      [outage('db', 135)],
      [outage('db', 136), outage('app', 110, { door: 'h1', ...spent(0, 0) })],
    ],
    [
      /updated, moved/,
      [during('db')],
      [outage('db', 116)],
      [outage('db', 117), outage('cache', 110), under([during('registry')], outage('db', 110))],
    ],
    [
      /from its backup/,
      [during('cluster')],
      [outage('app', 165), unexplained(120), damage('lost log', 'h1'), anomalyAt('lost job', 200, { startMs: 120_000 })],
      [outage('app', 166), unexplained(121), damage('lost data', 'h1'), anomalyAt('lost job', 200, { startMs: 121_000 })],
    ],
    [
      /several replicas/,
      [during('host', 'h1', { soleHostOf: ['app', 'app'] })],
      [outage('app', 145)],
      [outage('app', 146), outage('web', 110)],
    ],
    [
      /stop-first/,
      lost('h1'),
      [deploying(outage('app', 145))],
      [
        deploying(outage('app', 146)),
        deploying(outage('app', 120, { gapStartMs: 111_000 })),
        deploying(outage('web', 110)),
        outage('app', 110),
      ],
    ],
    [
      /only replica/,
      [during('host', 'h1', { soleHostOf: ['app'] })],
      [outage('app', 145)],
      [outage('app', 146), outage('web', 110)],
    ],
    [
      /two of the three/,
      [...lost('h1'), during('host', 'h3', { repairedMs: 300_000 })],
      [outage('app', 165), command('node rm', 'NO_QUORUM', 135)],
      [
        outage('app', 166),
        outage('cache', 110),
        command('node rm', 'NO_QUORUM', 136),
        command('node rm', 'BUSY'),
        under([...lost('h1'), ...lost('h1')], command('node rm', 'NO_QUORUM')),
      ],
    ],
    [
      /had just failed/,
      lost('h1'),
      [outage('app', 145, spent(8, 14_999))],
      [
        outage('app', 146, spent(0, 0)),
        outage('app', 110, spent(9, 0)),
        outage('app', 110, spent(0, 15_000)),
        outage('cache', 110, spent(0, 0)),
      ],
    ],
    [
      /registry is away/,
      [during('registry')],
      [command('stack deploy', 'PRECONDITION/image-unavailable', 120), command('stack deploy', 'ROLLED_BACK/pre-deploy-image')],
      [
        command('stack deploy', 'PRECONDITION/image-unavailable', 121),
        command('stack deploy', 'ROLLED_BACK'),
        command('stack deploy', 'ROLLED_BACK/pre-deploy'),
      ],
    ],
    [
      /removed already/,
      [...lost('h1', 'reinstall'), ...lost('h1', 'fill-disk')],
      [command('node rm', 'NOT_FOUND', 120)],
      [command('node rm', 'NOT_FOUND', 121), under(lost('h1', 'reinstall'), command('node rm', 'NOT_FOUND'))],
    ],
    [
      /removed node/,
      [during('removal', 'h1')],
      [unexplained(135)],
      [unexplained(136), under([during('removal', 'h2')], unexplained(110))],
    ],
    [/is starting/, [], [unexplained(110, true)], [unexplained(110)]],
    [
      /cannot work/,
      lost('h1'),
      [command('stack deploy', 'ROLLED_BACK', 110, { precondition: 'bad version' })],
      [command('stack deploy', 'ROLLED_BACK'), command('stack deploy', 'UPDATE_PAUSED', 110, { precondition: 'bad version' })],
    ],
    [
      /no version/,
      [],
      [command('service rollback', 'PRECONDITION/no-rollback', 110, { precondition: 'no earlier version' })],
      [
        command('service rollback', 'PRECONDITION/no-rollback'),
        command('service rollback', 'PRECONDITION/in-progress', 110, { precondition: 'no earlier version' }),
      ],
    ],
    [
      /loses its database/,
      lost('h1'),
      [command('stack deploy', 'ROLLED_BACK/pre-deploy', 165), command('job run', 'TASKS_EXHAUSTED')],
      [
        command('stack deploy', 'ROLLED_BACK/pre-deploy', 166),
        command('stack deploy', 'TASKS_EXHAUSTED'),
        under(lost('h2'), command('job run', 'TASKS_EXHAUSTED')),
      ],
    ],
    [
      /transfer loses/,
      lost('h1'),
      [command('volume move', moveFailed, 165, { store: 'db' })],
      [
        command('volume move', moveFailed, 166, { store: 'db' }),
        command('volume move', moveFailed, 110, { store: 'cache' }),
        command('volume move', 'PRECONDITION/in-use', 110, { store: 'db' }),
      ],
    ],
    [
      /bind cannot reach/,
      lost('h1'),
      [command('volume bind', 'PRECONDITION/engine-failed', 165, { store: 'db' })],
      [
        command('volume bind', 'PRECONDITION/engine-failed', 166, { store: 'db' }),
        command('volume bind', 'PRECONDITION/engine-failed', 110, { store: 'cache' }),
        command('volume bind', 'PRECONDITION/data-unavailable', 110, { store: 'db' }),
      ],
    ],
    [
      /backup loses/,
      lost('h1'),
      [command('backup', 'LINK_LOST', 110)],
      [command('backup', 'LINK_LOST', 111), command('stack deploy', 'LINK_LOST')],
    ],
    [/rebalance is refused/, lost('h1'), [rebalance(165)], [rebalance(166), under(lost('h3'), rebalance(110))]],
    [
      /not yet known/,
      lost('h1', 'reinstall'),
      [command('node rm', 'PRECONDITION/node-active', 145)],
      [command('node rm', 'PRECONDITION/node-active', 146)],
    ],
    [
      /changes its containers/,
      lost('h1'),
      [damage('wrong containers', 'h1', 165)],
      [damage('wrong containers', 'h1', 166), damage('wrong containers', 'h2')],
    ],
    [
      /crashed peer/,
      [during('crash', 'h1')],
      [damage('replaced task', 'h1')],
      [damage('replaced task', 'h2'), damage('replaced task', 'h1', 121)],
    ],
    [
      /WebSocket/,
      lost('h1'),
      [damage('closed socket', 'h1', 165)],
      [damage('closed socket', 'h1', 166), damage('closed socket', 'h2')],
    ],
    [
      /destroyed disk/,
      lost('h1', 'reinstall'),
      [damage('lost data', 'h1'), damage('lost log', 'h1')],
      [damage('lost data', 'h2'), damage('lost log', 'h1', 121)],
    ],
    [/full disk/, lost('h1', 'fill-disk'), [damage('lost log', 'h1')], [damage('lost log', 'h2'), damage('lost data', 'h1')]],
    [
      /rollback is listed/,
      [],
      [alert('rollout/x', 9_000, { role: 'app' })],
      [alert('rollout/x', 110, { role: 'web' }), alert('crashes/x', 110, { role: 'app' })],
    ],
    [
      /transfer is listed/,
      [],
      [alert('volume/x/move', 700, { role: 'db' })],
      [
        alert('volume/x/move', 701, { role: 'db' }),
        alert('volume/x/move', 110, { role: 'cache' }),
        alert('volume/x/copy', 110, { role: 'db' }),
      ],
    ],
    [
      /scheduled job/,
      lost('h1'),
      [alert('job/x', 225, job)],
      [alert('job/x', 226, job), alert('job/x', 130, { ...job, isYearOver: true })],
    ],
    [
      /errors and crashes/,
      lost('h1'),
      [alert('route/x', 180, { role: 'web' }), alert('tasks/x', 180, { role: 'db', isUnknown: true })],
      [
        alert('route/x', 181, { role: 'web' }),
        alert('tasks/x', 130, { role: 'db' }),
        alert('route/x', 130, { role: 'web', isYearOver: true }),
      ],
    ],
    [/mixed releases/, [during('upgrade')], [alert('releases', 120)], [alert('releases', 121)]],
    [
      /elections/,
      [...lost('h1'), ...lost('h2'), ...lost('h3')],
      [alert('elections', 3_720)],
      [alert('elections', 3_721), under(lost('h1'), alert('elections', 130))],
    ],
    [/overload/, [], [alert('lag/x', 160), alert('host/x/log', 160)], [alert('lag/x', 161), alert('host/x/disks', 110)]],
  ]

for (const [name, disturbances, inside, outside] of table)
  t.test(`the exception ${name} covers its scope, and nothing just outside it`, async (t) => {
    for (const [at, each] of inside.entries()) t.match(each(disturbances) ?? '', name, `inside, case ${at}`)
    for (const [at, each] of outside.entries()) t.equal(each(disturbances), undefined, `outside, case ${at}`)
  })

t.test('every exception has a row in the table', async (t) => {
  for (const each of exceptions)
    t.ok(
      table.some(([name]) => name.test(each.name)),
      each.name,
    )
})
