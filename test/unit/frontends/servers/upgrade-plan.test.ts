/**
 * Tests the decisions of `skein server upgrade`, which restarts one server at a time: in which order, what blocks the restart of
 * the `next` node, and what to wait for afterwards. A "finding" is the result of a `skein doctor` check (`watch` warns, `stop` is
 * unsafe), and a "dial" is a test connection between two nodes.
 */
import t from 'tap'
import { memberBlockers } from '../../../../lib/frontends/servers/upgrade-members.js'
import {
  degradedServices,
  holderOf,
  ownHold,
  restartBlockers,
  restartedTasks,
  type UpgradeCheckInput,
  upgradeRank,
} from '../../../../lib/frontends/servers/upgrade-plan.js'
import { findLevel, holdLabel, ownSoftware } from '../../../../lib/model/level.js'
import type { Finding } from '../../../../lib/protocol/contract/insight/doctor.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { Task } from '../../../../lib/protocol/contract/tasks.js'

const node = (name: string, raft?: 'leader' | 'voter') =>
  ({ id: name, name, role: raft === undefined ? 'worker' : 'manager', raft, state: 'ready' }) as const
const [a, b, c, w] = [node('a', 'leader'), node('b', 'voter'), node('c', 'voter'), node('w')]
const dial = (from: string, to: string, fault?: string) => ({ from, to, address: '', ...(fault && { fault }) })
/** `unknown` means that the check could not be made. */
const finding = (check: Finding['check'], state: Finding['state'], unknown = false) => ({
  check,
  state,
  unknown,
  text: 't',
  remedy: 'r',
})
const quorum = (voters: number, reachable: number) => ({ quorum: { voters, reachable, mayLose: 0 }, stale: false })
/** An older manager cannot make these two checks, so the dials replace them. */
const olderManagerFindings = [finding('quorum', 'watch', true), finding('addresses', 'watch', true)]

t.test('a restart is blocked if a check that it depends on fails or is unknown', async (t) => {
  const usual = { next: a, nodes: [a, b, c, w], status: quorum(3, 3), findings: [], dials: [dial('b', 'c')] }
  const uncompared: Finding = { ...finding('clocks', 'watch', true), reasons: [{ code: 'clocks-uncompared', nodes: ['w'] }] }
  const alone = { nodes: [a], status: quorum(1, 1), findings: [finding('quorum', 'stop')] }
  // Columns: a name, how the input differs from `usual`, and the expected blockers (/^$/ for none).
  // While one of three managers restarts, the other two must reach each other, and each worker must reach one of them. With fewer
  // than three managers, a pause in writes is accepted if all are reachable. A slow Raft log matters only if the restart can
  // cause an election among several voters.
  const cases: readonly (readonly [string, Partial<UpgradeCheckInput>, RegExp])[] = [
    ['all is fine', {}, /^$/],
    ['a warning', { findings: [finding('releases', 'watch')] }, /^$/],
    ['a check reports an unsafe state', { findings: [finding('disks', 'stop')] }, /^disks/],
    ['an unknown clock', { findings: [finding('clocks', 'watch', true)] }, /^clocks/],
    ['containers cannot be probed', { findings: [finding('firewall', 'watch', true), finding('names', 'watch', true)] }, /^$/],
    ['backups cannot be checked', { findings: [finding('backups', 'watch', true), finding('copies', 'watch', true)] }, /^$/],
    ["another worker's clock is unknown", { findings: [uncompared] }, /^$/],
    ['its own clock is unknown', { next: w, findings: [uncompared] }, /^clocks/],
    ['a slow log before an election', { findings: [finding('log', 'stop')] }, /^log/],
    ['a slow log, and a worker restarts', { next: w, findings: [finding('log', 'stop')] }, /^$/],
    ['a slow log on the only manager', { ...alone, findings: [finding('log', 'stop')] }, /^$/],
    ['an older manager, and a dial', { findings: olderManagerFindings }, /^$/],
    ['an older manager, and no dial', { findings: olderManagerFindings, dials: [] }, /between b and c/],
    ['both dials fail', { findings: olderManagerFindings, dials: [dial('b', 'c', 'x'), dial('c', 'b', 'x')] }, /between b and c/],
    ['one end lags', { dials: [], nodes: [a, b, { ...c, load: { sustainedLagMs: 400 } }] }, /CPU load on c and check again$/],
    ['a third node lags', { dials: [], nodes: [{ ...a, load: { sustainedLagMs: 400 } }, b, c] }, /open the peers' port/],
    ['one direction is enough', { dials: [dial('b', 'c', 'x'), dial('c', 'b')] }, /^$/],
    [
      'a worker can reach only the manager that is to restart',
      { dials: [dial('b', 'c'), dial('w', 'b', 'x'), dial('w', 'c', 'x')] },
      /w can reach no manager but a/,
    ],
    ['another manager is down', { nodes: [a, b, { ...c, state: 'down' }] }, /too few/],
    ['a worker needs no dials', { next: w, dials: [] }, /^$/],
    ['the only manager', alone, /^$/],
    ['one of two managers is away', { ...alone, status: quorum(2, 1) }, /^quorum/],
    ['with three managers, losing the quorum is not accepted', { findings: alone.findings }, /^quorum/],
  ]
  for (const [name, info, expected] of cases) t.match(restartBlockers({ ...usual, ...info }).join(), expected, name)
})

t.test('a server whose upgrade has begun comes first, and the leader last', async (t) => {
  // The second argument says whether the server's upgrade has begun. Lower ranks go first.
  const ranks = [
    upgradeRank(a, true),
    upgradeRank({ ...w, state: 'down' }, false),
    upgradeRank(b, false),
    upgradeRank(w, false),
    upgradeRank(a, false),
  ]
  t.same(ranks, [0, 1, 2, 3, 4])
})

// The feature level is the set of features that all managers support. Holding it at 5 lets servers return to the old version. An
// upgrade writes the label as `5.0`, and a user as `5`.
t.test('the hold label of an upgrade keeps the feature level from rising, and differs from one that a user sets', async (t) => {
  const labels = { [holdLabel]: ownHold(5) }
  t.match(findLevel({ level: 5 }, [{ ...a, labels, description: { software: ownSoftware } as never }]), { type: 'stay' })
  t.same(
    [labels, { [holdLabel]: '5' }, {}].map((labels) => holderOf({ labels })),
    ['upgrade', 'user', undefined],
  )
})

t.test('the plan names each task that restarts with its peer', async (t) => {
  const task = (name: string, more: object) =>
    ({ name, service: name, node: 'a', desired: 'running', observed: 'running', ...more }) as Task
  const tasks = [
    task('web', { image: 'i' }),
    task('db', { image: 'i' }),
    task('cron', { namespace: 'shop' }),
    task('far', { node: 'b' }),
    task('done', { observed: 'complete' }),
  ]
  const services = [{ id: 'db', spec: { task: { selfFenceAfterMs: 1 } } }] as Service[]
  // Processes, and self-fencing tasks (which stop when their node loses contact), always restart with the peer. Other containers
  // survive if its systemd unit has --keep-tasks, which is the second argument below.
  const always = ['RESTART the task db: it fences itself', 'RESTART the task shop/cron: it is a process']
  t.same(restartedTasks('a', true, tasks, services), always)
  t.same(restartedTasks('a', false, tasks, services), ['RESTART the task web: the unit lacks --keep-tasks', ...always])
})

t.test('after a restart, the upgrade waits only for as many tasks as were serving before', async (t) => {
  const web = (desired: number, running: number, more = {}) => [{ id: 'w', name: 'web', desired, running, ...more }] as Service[]
  t.same(degradedServices(web(3, 3), web(3, 2)), ['web has 2 of 3 tasks'])
  t.same(degradedServices(web(3, 3), web(3, 3, { ready: 2 })), ['web has 2 of 3 tasks'])
  for (const [before, now] of [
    [web(3, 2), web(3, 2)],
    [web(3, 3), web(1, 1)],
    [[], web(1, 0)],
    [web(1, 1, { job: {} }), web(1, 0)],
  ] as const)
    t.same(degradedServices(before, now), [])
})

t.test('a restart that stops a member waits until the other members work', async (t) => {
  const spec = { name: 'db', mode: { replicas: 3 }, task: { image: 'etcd', networks: ['net'] } }
  const task = (slot: number, more = {}) => ({
    ...{ service: 'db', slot, node: `n${slot}`, image: 'etcd', desired: 'running', observed: 'running', why: '' },
    ...{ updatedAt: new Date(0), ...more },
  })
  const blockers = (node: string, third: object, { keepsTasks = false, more = {} } = {}) => {
    const [services, networks] = [
      [{ id: 'db', name: 'db', desired: 3, spec: { ...spec, ...more } }],
      [{ name: 'net', routed: true }],
    ]
    return memberBlockers(node, keepsTasks, {
      services,
      networks,
      tasks: [task(1), task(2), task(3, third)],
      nowMs: 60_000,
    } as never)
  }
  t.strictSame(blockers('n1', {}), [])
  for (const third of [{ observed: 'starting' }, { away: true }, { updatedAt: new Date(59_000) }])
    t.match(blockers('n1', third), [/a member of db does not work; .*x-skein-min-running/])
  t.strictSame(blockers('n3', { observed: 'starting' }), [], 'the member that is down may restart')
  t.strictSame(blockers('n1', { away: true }, { keepsTasks: true }), [], 'containers stay')
  t.strictSame(blockers('n1', { away: true }, { more: { availability: { minRunning: 0 } } }), [])
})
