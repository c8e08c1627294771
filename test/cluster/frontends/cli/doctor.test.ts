/**
 * Tests `skein doctor`, which checks whether it is safe to stop a node. Each finding is `fine`, `watch` (a warning) or `stop`
 * (unsafe, exit code 1). `next` is the node to be stopped, and a "dial" is a test connection from one node to another.
 *
 * `run` executes the CLI in this process against the fake cluster in `deps.state`, and returns the exit code.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import type { DoctorContext } from '../../../../lib/features/problems/doctor/findings.js'
import { findSafety } from '../../../../lib/features/problems/doctor/safety.js'
import { hostThresholds } from '../../../../lib/model/nodes/host-measures.js'
import type { Check, Finding } from '../../../../lib/protocol/contract/insight/doctor.js'
import type { Node, NodeLoad } from '../../../../lib/protocol/contract/nodes.js'
import { certificateLifetimes } from '../../../../lib/protocol/security/authority.js'
import { renewalWindow } from '../../../../lib/protocol/security/renewal.js'
import { epochMs, fakeNode, fakeService, fakeState, fakeTask } from '../../../support/cli/fake-cluster.js'
import { type FakeDeps, fakeDeps, run } from '../../../support/cli/fake-deps.js'

const dayMs = 86_400_000
const mebibyte = 1024 ** 2
const release = { version: '0.11.0', level: 11 }

function healthyLoad(more: Partial<NodeLoad> = {}): NodeLoad {
  const machine = { cpu: 0.1, memoryFreeBytes: 1e9, lagMs: 1, diskFreeBytes: 50 * 1024 * mebibyte }
  return { ...machine, datagrams: true, certificateEnds: new Date(epochMs + 60 * dayMs), clockAheadMs: 20, ...more }
}

function nodeOf(name: string, more: Partial<Node> = {}): Node {
  const node = fakeNode(name, { load: healthyLoad({ ...(name.startsWith('m') && { syncMs: 3 }) }) })
  const { description = node.description, ...rest } = more
  return { ...node, description: description && { ...description, software: more.description?.software ?? release }, ...rest }
}

const [m1, m2, m3] = [nodeOf('m1', { leader: true, raft: 'leader' }), nodeOf('m2'), nodeOf('m3')]
const w1 = nodeOf('w1', { role: 'worker', raft: undefined })
const lastRelease = { ...fakeNode('old').description, software: { version: '0.10.0', level: 10 } } as Node['description']
const minimalLoad: NodeLoad = { cpu: 0.1, memoryFreeBytes: 1e9, lagMs: 1 }

/**
 * What doctor knows of a cluster in which `reachable` of its `voters` (voting managers) respond. Without `next`, it asks whether
 * any one manager may stop. With `isHealthCheck`, it judges the cluster without stopping any. `isStale` means that there is no
 * leader.
 */
function contextWith(nodes: readonly Node[], more: Partial<DoctorContext> = {}, reachable = 3, voters = 3): DoctorContext {
  const state = fakeState()
  const quorum = { voters, reachable, mayLose: 0 }
  const { authority } = state
  return {
    status: { ...state.status, level: 11, quorum },
    nodes,
    isStale: false,
    authority,
    dials: dialsAmong(nodes),
    next: undefined,
    nowMs: epochMs,
    ...more,
  }
}

/** A report in which every node can connect to every other, except for the pairs that `closed` lists as "FROM TO". */
function dialsAmong(nodes: readonly Node[], ...closed: readonly string[]) {
  const dials = nodes.flatMap((from) =>
    nodes.map(({ id, name, address }) => ({
      from: from.id,
      to: id,
      address,
      ...(closed.includes(`${from.name} ${name}`) && { fault: 'no answer' }),
    })),
  )
  return { dials, untried: [], answering: nodes.filter(({ raft, state }) => raft && state === 'ready').map(({ id }) => id) }
}

const all = [m1, m2, m3, w1]
const withLoad = (node: Node, load: Partial<NodeLoad>): Node => ({ ...node, load: healthyLoad(load) })
const down = { state: 'down', load: undefined } as const

t.test('findings are classified as fine, watch or stop', async (t) => {
  type Row = readonly [what: string, context: DoctorContext, check: Check, state: Finding['state'], message: RegExp]
  const rows: readonly Row[] = [
    ['three managers', contextWith(all), 'quorum', 'fine', /^3 of 3 managers respond, and 2 are needed$/],
    ['health check of a single manager', contextWith([m1], { isHealthCheck: true }, 1, 1), 'quorum', 'fine', /^1 of 1/],
    [
      'health check with two of three managers',
      contextWith([m1, m2, { ...m3, ...down }], { isHealthCheck: true }, 2),
      'quorum',
      'fine',
      /^2 of 3/,
    ],
    ['health check with one of three managers', contextWith(all, { isHealthCheck: true }, 1), 'quorum', 'stop', /^1 of 3/],
    ['one manager is down', contextWith([m1, m2, { ...m3, ...down }], {}, 2), 'quorum', 'stop', /^2 of 3 .* bring back m3$/],
    [
      'stopping the manager that is down',
      contextWith([m1, m2, { ...m3, ...down }], { next: m3.id }, 2),
      'quorum',
      'fine',
      /2 of 3/,
    ],
    ['another one is to stop', contextWith([m1, m2, { ...m3, ...down }], { next: m2.id }, 2), 'quorum', 'stop', /bring back m3/],
    ['a worker is to stop', contextWith([m1, w1], { next: w1.id }, 1, 1), 'quorum', 'fine', /1 of 1/],
    ['the only manager is to stop', contextWith([m1, w1], {}, 1, 1), 'quorum', 'stop', /promote nodes until three managers vote/],
    ['a standby can take the only vote', contextWith([m1, { ...m2, raft: 'learner' }], {}, 1, 1), 'quorum', 'fine', /1 of 1/],
    [
      'one manager cannot vote yet',
      contextWith([m1, m2, { ...m3, raft: 'learner' }], {}, 2, 2),
      'quorum',
      'stop',
      /wait until m3 may vote/,
    ],
    [
      'a learner is away',
      contextWith([m1, m2, { ...m3, ...down, raft: 'learner' }], {}, 2, 2),
      'quorum',
      'stop',
      /bring back m3/,
    ],
    ['no quorum', contextWith(all, { isStale: true, next: w1.id }, 1), 'quorum', 'stop', /1 of 3/],
    ['all are ready', contextWith(all), 'nodes', 'fine', /^4 of 4 are ready$/],
    ['a worker is down', contextWith([m1, m2, m3, { ...w1, ...down }]), 'nodes', 'watch', /w1 is down: start/],
    [
      'a new node has not reported yet',
      contextWith([m1, m2, m3, { ...w1, load: undefined }]),
      'nodes',
      'watch',
      /w1 is yet to report: try again/,
    ],
    ['one release', contextWith(all), 'releases', 'fine', /^all run 0.11.0, level 11$/],
    [
      'two releases',
      contextWith([m3, { ...m2, description: lastRelease }, m1]),
      'releases',
      'watch',
      /^0.10.0 on m2, 0.11.0 on m1, m3: upgrade the older ones too/,
    ],
    [
      'the level is held',
      contextWith([{ ...m1, labels: { 'skein.hold-level': '10' } }], { status: { ...fakeState().status, level: 10 } }),
      'releases',
      'watch',
      /level 10 is held: skein level release/,
    ],
    ['certificates are young', contextWith(all), 'certificates', 'fine', /^the first expires in 60 days$/],
    [
      'one is not renewed',
      contextWith([withLoad(m1, { certificateEnds: new Date(epochMs + 1.5 * dayMs) }), m2]),
      'certificates',
      'watch',
      /m1 has one for 36 h: see why/,
    ],
    [
      'a certificate expires in six hours',
      contextWith([withLoad(m1, { certificateEnds: new Date(epochMs + dayMs / 4) }), m2]),
      'certificates',
      'stop',
      /m1 has one for 6 h/,
    ],
    ['one ended', contextWith([withLoad(m1, { certificateEnds: new Date(0) })]), 'certificates', 'stop', /m1 has one that ended/],
    [
      'the root is being replaced',
      contextWith(all, { authority: { roots: [], waitingFor: [w1.id] } }),
      'certificates',
      'watch',
      /w1 must renew for a new root: wait/,
    ],
    ['clocks agree', contextWith(all), 'clocks', 'fine', /^within 20 ms of the leader's$/],
    [
      'one is behind',
      contextWith([m1, withLoad(m2, { clockAheadMs: -15_000 })]),
      'clocks',
      'watch',
      /m2 is 15 s behind: have it set/,
    ],
    ['one is hours ahead', contextWith([m1, withLoad(m2, { clockAheadMs: 3 * 3_600_000 })]), 'clocks', 'stop', /m2 is 3 h ahead/],
    [
      'one is not known yet',
      contextWith([m1, { ...m2, load: { ...minimalLoad, certificateEnds: new Date(epochMs + 60 * dayMs) } }]),
      'clocks',
      'watch',
      /not compared yet with m2: try again/,
    ],
    ['the log is fast', contextWith(all), 'log', 'fine', /within 3 ms$/],
    ['a slow disk', contextWith([m1, withLoad(m2, { syncMs: 100 })]), 'log', 'watch', /m2 takes 100 ms to write and sync/],
    ['too slow to elect', contextWith([m1, withLoad(m2, { syncMs: 1_500 })]), 'log', 'stop', /m2 takes 2 s/],
    ['datagrams pass', contextWith(all), 'datagrams', 'fine', /^they pass$/],
    [
      'they are blocked',
      contextWith([m1, withLoad(w1, { datagrams: false })]),
      'datagrams',
      'watch',
      /blocked at w1: open UDP port 7946/,
    ],
    ['no node reports on UDP', contextWith([{ ...m1, load: minimalLoad }]), 'datagrams', 'watch', /not known of any node/],
    ['room on all disks', contextWith(all), 'disks', 'fine', /^at least 50 GiB free$/],
    [
      'little room',
      contextWith([m1, withLoad(m2, { diskFreeBytes: 1_000 * mebibyte })]),
      'disks',
      'watch',
      /m2 has 1000 MiB free: free disk space/,
    ],
    ['no room', contextWith([m1, withLoad(m2, { diskFreeBytes: 90 * mebibyte })]), 'disks', 'stop', /m2 has 90 MiB free/],
    [
      "no room for Docker's data, which the peer does not need to start again",
      contextWith([m1, withLoad(m2, { engineDiskFreeBytes: 90 * mebibyte })]),
      'disks',
      'watch',
      /m2 has 90 MiB free for Docker's data/,
    ],
    ['no room at a worker', contextWith([m1, withLoad(w1, { diskFreeBytes: 0 })]), 'disks', 'watch', /w1 has 0 B free/],
    [
      'the same, and it is to stop',
      contextWith([m1, withLoad(w1, { diskFreeBytes: 0 })], { next: w1.id }),
      'disks',
      'stop',
      /w1/,
    ],
    ['no node reports its disk', contextWith([{ ...m1, load: minimalLoad }]), 'disks', 'watch', /not known of any node/],
  ]
  for (const [what, context, check, state, message] of rows) {
    const found = findSafety(context).find((finding) => finding.check === check) as Finding
    t.equal(found.state, state, `${what}: ${found.text}`)
    t.match([found.text, found.remedy].filter(Boolean).join(': '), message, what)
  }
})

t.test('the thresholds match what the cluster tolerates', async (t) => {
  const leastLeftMs = Math.min(certificateLifetimes.nodeMs, certificateLifetimes.ephemeralMs) * (1 - renewalWindow.to)
  t.ok(hostThresholds.certificateLeftMs.watch < leastLeftMs, 'a certificate that is renewed in time is no alarm')
  t.equal(hostThresholds.clockMs.stop, certificateLifetimes.backdateMs)
})

t.test('many nodes with the same trouble are counted, the worst is named first', async (t) => {
  const many = Array.from({ length: 8 }, (_, at) => withLoad(nodeOf(`m${at}`), { diskFreeBytes: (9 - at) * mebibyte }))
  const found = findSafety(contextWith(many)).find(({ check }) => check === 'disks')
  t.match(found?.text, /^m7 has 2 MiB free, .* and 3 more$/)
})

function depsOf(nodes: readonly Node[], reachable = 3): FakeDeps {
  const deps = fakeDeps()
  deps.state.nodes = [...nodes]
  deps.state.status = contextWith(nodes, {}, reachable).status
  deps.state.dials = dialsAmong(nodes)
  return deps
}

t.test('doctor prints a line for each check, and exits 0 when a manager may stop', async (t) => {
  const deps = depsOf([m1, m2, m3, withLoad(w1, { datagrams: false })])
  t.equal(await run(deps, 'doctor'), 0, deps.err())
  t.equal(
    deps.out(),
    `✔ quorum        3 of 3 managers respond, and 2 are needed
✔ nodes         4 of 4 are ready
✔ addresses     the managers and the other nodes can reach each other
✔ releases      all run 0.11.0, level 11
✔ certificates  the first expires in 60 days
✔ clocks        within 20 ms of the leader's
✔ log           written and synced within 3 ms
○ datagrams     blocked at w1: open UDP port 7946 there
✔ disks         at least 50 GiB free
`,
  )
})

t.test('doctor names the services that lack tasks, with the reason, and still lets a manager stop', async (t) => {
  const deps = depsOf([m1, m2, m3])
  deps.state.services = [
    fakeService('app', { desired: 2, running: 1 }),
    fakeService('db', { running: 0 }),
    fakeService('web', { running: 0, why: 'waits for app' }),
    fakeService('well'),
    fakeService('nightly', { running: 0, job: { state: 'scheduled', completed: 0 } }),
  ]
  deps.state.tasks = [fakeTask('app', 1), fakeTask('app', 2, { away: true }), fakeTask('db', 1, { observed: 'preparing' })]
  deps.state.why = { text: 'db.1 waits for its data', history: [] }
  t.equal(await run(deps, 'doctor'), 0, deps.err())
  t.same(deps.out().match(/^. services.*/gm), [
    '○ services      db runs 0 of 1: db.1 waits for its data',
    '○ services      web runs 0 of 1: waits for app',
    '○ services      app runs 1 of 2: app.2 is on m1, which is down',
  ])
  deps.state.why = { text: 'db.1 waits 5 s', history: [fakeTask('db', 1, { observed: 'failed', why: 'exited with code 1' })] }
  await run(deps, 'doctor')
  t.match(deps.out(), 'db.1 waits 5 s; the last attempt: exited with code 1 (skein task logs id-db.1.1)')
})

t.test('doctor exits 1 when no manager may stop, and 0 for the one that is already down', async (t) => {
  const nodes = [m1, m2, { ...m3, ...down }]
  const deps = depsOf(nodes, 2)
  t.equal(await run(deps, 'doctor --format json'), 1)
  const response = JSON.parse(deps.out()) as { safe: boolean; findings: Finding[] }
  t.equal(response.safe, false)
  t.match(response.findings[0], { check: 'quorum', state: 'stop', remedy: 'bring back m3' })
  t.equal(await run(depsOf(nodes, 2), 'doctor m3'), 0)
  t.equal(await run(depsOf(nodes, 2), 'doctor m2 -q'), 1)
  t.equal(await run(depsOf(nodes, 2), 'doctor nobody'), 1)
})

t.test('doctor considers which nodes can connect to each other, and reports what it has not checked as unknown', async (t) => {
  const managersCutOff = dialsAmong(all, 'm2 m3', 'm3 m2')
  const onlyReachesM1 = dialsAmong(all, 'w1 m2', 'w1 m3')
  // Stands in place of the report when no test connections could be made. `isLasting` means that a retry would not help.
  const forbidden = { why: 'forbidden', remedy: 'connect as the admin', isLasting: true }
  const withUnreportedWorker = [m1, m2, m3, { ...w1, load: undefined }]
  const behindNat = [m1, m2, m3, withLoad(w1, { datagrams: false })]
  const rows: readonly (readonly [Partial<DoctorContext>, Check, string, RegExp])[] = [
    [{ dials: managersCutOff }, 'quorum', 'stop', /m2 and m3 cannot dial each other: on m2, m3, set --listen/],
    [{ dials: managersCutOff, next: m1.id }, 'quorum', 'stop', /m2 and m3/],
    [{ dials: managersCutOff, next: m2.id }, 'quorum', 'fine', /3 of 3/],
    [{ dials: managersCutOff, next: w1.id }, 'quorum', 'fine', /3 of 3/],
    [{ dials: dialsAmong(all, 'm1 m3', 'm2 m3') }, 'quorum', 'fine', /3 of 3/],
    [{ dials: { ...managersCutOff, dials: [] } }, 'quorum', 'stop unknown', /not checked .*: try again/],
    [{ dials: forbidden }, 'quorum', 'watch unknown', /not checked/],
    [{ dials: { ...forbidden, isLasting: false } }, 'quorum', 'stop unknown', /not checked/],
    [{ dials: onlyReachesM1, next: m1.id }, 'addresses', 'stop', /^w1 cannot connect to any manager except m1/],
    [{ dials: onlyReachesM1, next: m2.id }, 'addresses', 'watch', /^m2 cannot be reached at \S+ \(by w1\)/],
    [{ dials: { ...dialsAmong(all), untried: [w1.id] } }, 'addresses', 'watch unknown', /w1/],
    [{ dials: dialsAmong(all, 'm1 w1'), nodes: behindNat }, 'datagrams', 'watch', /TCP is closed too/],
    [
      { dials: dialsAmong(all, 'm1 w1'), nodes: [m1, withLoad(m2, { datagrams: false }), ...behindNat.slice(2)] },
      'datagrams',
      'watch',
      /open UDP port 7946 on m2; TCP is closed too on w1/,
    ],
    [
      { dials: dialsAmong(all, 'w1 m1', 'w1 m2', 'w1 m3') },
      'addresses',
      'stop',
      /^w1 cannot open a new connection to any manager.*MTU(?!.*except)/s,
    ],
    [{ nodes: withUnreportedWorker }, 'disks', 'watch unknown', /not known of w1/],
    [{ nodes: withUnreportedWorker }, 'log', 'fine', /3 ms/],
    [{ isStale: true }, 'nodes', 'watch unknown', /without a leader/],
  ]
  for (const [more, check, state, message] of rows) {
    const found = findSafety(contextWith(all, more)).find((finding) => finding.check === check) as Finding
    t.equal(`${found.state}${found.unknown ? ' unknown' : ''}`, state, found.text)
    t.match(`${found.text}: ${found.remedy}`, message)
  }
})

t.test('a health check does not pass without the problem list', async (t) => {
  const deps = depsOf(all)
  t.equal(await run(deps, 'doctor --health'), 0, deps.err())
  deps.state.failures.set('problems', new SkeinError('ERR_SKEIN_STOPPED', 'the manager has stopped', { what: 'peer' }))
  t.not(await run(deps, 'doctor --health'), 0)
  t.match(deps.err(), 'the manager has stopped')
})

t.test('doctor blames the load of a lagging node, not its disk or firewall, and keeps its exit code', async (t) => {
  const examine = async (syncMs: number, third = m3) => {
    const nodes = [m1, withLoad(m2, { sustainedLagMs: 200, cpu: 1, syncMs, datagrams: false }), third]
    const deps = depsOf(nodes)
    deps.state.dials = dialsAmong(nodes, 'm1 m2')
    return { code: await run(deps, 'doctor'), out: deps.out() }
  }
  const busy = await examine(400)
  t.match(busy, { code: 0, out: /○ load +the event loop of m2 lags by 200 ms \(host CPU 100 %\): find what uses the CPU/ })
  t.notMatch(busy.out, /faster disk|open .*port|closed/)
  t.equal((await examine(600)).code, 1, 'a log that is too slow for elections still blocks the stop')
  t.match((await examine(400, withLoad(m3, { syncMs: 200 }))).out, 'for m3, give it a faster disk')
})

t.test('during an election, doctor does not ask to bring back managers that answer', async (t) => {
  t.match(findSafety(contextWith(all, { isStale: true }))[0], {
    state: 'stop',
    text: /^3 of 3/,
    remedy: /^no leader is elected yet/,
  })
})

t.test('doctor and service ps repeat what the problem list says about a service', async (t) => {
  const deps = depsOf([m1, m2, m3])
  const web = fakeService('web')
  const [title, why] = ['web runs 1 of 1 task, 1 not healthy', 'fails its health check: 500']
  deps.state.services = [web, fakeService('init', { running: 0, completed: 1 })]
  deps.state.tasks = [fakeTask('web', 1, { why, reason: { code: 'health-check-failing', detail: '500' } })]
  deps.state.problems = [
    {
      id: 'tasks/web',
      kind: 'tasks',
      severity: 'warning',
      service: web.id,
      title,
      detail: why,
      remedy: 'fix it',
      since: new Date(0),
    },
  ]
  t.equal(await run(deps, 'doctor'), 0)
  t.same(deps.out().match(/^. services.*/gm), [`○ services      ${title} (${why}): fix it`])
  t.equal(await run(deps, 'service ps web'), 0)
  t.match(deps.err(), `○ ${title}: ${why}`)
  t.match(deps.out(), /○ running .* fails its health check/)
})
