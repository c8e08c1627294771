/**
 * Runs the operator's changes (deploy, scale, drain and so on) in the simulated drill, a seeded chaos test of examples/shop. Each
 * checks the "truth" guarantee: a command that succeeds has done its work. `checker.breaks` fails the run.
 *
 * `operator.files` is the last good configuration, and `operator.wanted` is what should run, or undefined after a failed command.
 * `operator.disturbing` makes the checkers tolerate the outage that a command causes. A version's suffix, such as `-good` or
 * `-crashing`, decides how its containers behave.
 */

import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { Change } from '../steps.js'
import { autoscale } from './autoscale.js'
import { checkCommand } from './check-truth.js'
import { relabelWithDocker } from './docker.js'
import { isRunning } from './engine.js'
import { backupKey } from './founding.js'
import { moveData, restoreCopy } from './moves.js'
import type { Operator } from './operator.js'
import { type Server, tagOf } from './programs.js'
import { rebalance } from './rebalance.js'
import { type Files, otherName, stackOf, type Wanted } from './shop.js'
import { hostTenant } from './tenant.js'

export async function change(operator: Operator, action: Change): Promise<void> {
  const { files, sim } = operator
  const serial = sim.serial()
  const edited = (role: Server, edit: Partial<Wanted>): Files => ({ ...files, [role]: { ...files[role], ...edit } })
  switch (action.kind) {
    case 'deploy':
      return await operator.deploy(edited('app', { version: `v${serial}-${action.version}` }))
    case 'change-secret':
      return await operator.deploy(edited('app', { secret: `key${serial}` }))
    case 'change-label':
      return await operator.deploy(edited('app', { label: `note${serial}` }))
    case 'docker-update':
      return await updateWithDocker(operator, `note${serial}`)
    case 'update-db':
      return await operator.disturbing(['db'], () => operator.deploy(edited('db', { version: `v${serial}` })))
    case 'rename': {
      const { service, version } = action
      return await operator.deploy(edited(service, { name: otherName(files[service].name), version: `v${serial}-${version}` }))
    }
    case 'pause':
      return await pauseRollout(operator, edited('app', { version: `v${serial}-good` }), action.seconds)
    case 'scale':
      return await scale(operator, action.replicas)
    case 'autoscale':
      return await autoscale(operator)
    case 'rebalance':
      return await rebalance(operator, action.host, (replicas) => scale(operator, replicas))
    case 'rollback':
      return await rollBack(operator)
    // The simulated engines have no files, so only the two deploys and the rollback are run.
    case 'change-files':
    case 'stack-rollback':
      return await rollBackStack(operator, edited('app', { label: `note${serial}` }), serial)
    case 'drain':
      return await operator.disturbing(['drain', operator.hostOf(action.host).name], () => drain(operator, action))
    case 'move':
      return await moveData(operator, action.service)
    // A volume snapshot stands in for the off-site backup, which this simulation does not take.
    case 'restore-off-site':
    case 'restore-copy':
      return await restoreCopy(operator)
    case 'run-job':
      return await runJob(operator)
    // The simulated engines have no WireGuard, so a tenant's stack stands in for the routed service.
    case 'routed':
    case 'tenant':
      return await hostTenant(operator, `team${serial}`)
    case 'backup':
      return await backUp(operator)
  }
}

/**
 * Runs a CLI command, and resolves with whether it succeeded. If so, the engines must have healthy containers for all of
 * `wanted`.
 */
function command({ sim, terminal }: Operator, line: string, ...wanted: readonly Wanted[]): Promise<boolean> {
  return checkCommand(sim, () => terminal.run(line), wanted)
}

function wantedBy({ name, spec, desired }: Service): Wanted {
  return { name: name.replace('shop_', ''), version: tagOf(spec.task.image), replicas: desired }
}

async function pauseRollout(operator: Operator, files: Files, seconds: number): Promise<void> {
  const { sim, terminal } = operator
  const name = `shop_${files.app.name}`
  operator.files = files
  operator.wanted = undefined
  if (!(await checkCommand(sim, () => terminal.deploy(stackOf(files), { detach: true }), []))) return
  await operator.sleep(sim.time.between(0, 6_000))
  const { isDone: isPaused } = await terminal.run(`rollout pause ${name}`)
  await operator.sleep(seconds * 1_000)
  const service = await terminal.cluster.services.get(name).catch(() => undefined)
  if (isPaused && service?.rollout?.rollback !== undefined) {
    // The version had already failed, as the pause command reported. Resuming now continues the rollback.
    await command(operator, `rollout resume ${name}`, wantedBy(service))
    return
  }
  if (!(await command(operator, isPaused ? `rollout resume ${name}` : `rollout status --wait ${name}`, files.app))) return
  operator.wanted = files
}

async function scale(operator: Operator, replicas: number): Promise<void> {
  const { wanted = operator.files, files } = operator
  const app = { ...wanted.app, replicas }
  operator.files = { ...files, app: { ...files.app, replicas } }
  operator.wanted = (await command(operator, `service scale shop_${app.name}=${replicas}`, app)) ? { ...wanted, app } : undefined
}

async function updateWithDocker(operator: Operator, label: string): Promise<void> {
  const { sim, wanted = operator.files, files } = operator
  const app = { ...wanted.app, label }
  operator.files = { ...files, app: { ...files.app, label } }
  const isDone = await checkCommand(sim, () => relabelWithDocker(operator, `shop_${app.name}`, label), [app])
  operator.wanted = isDone ? { ...wanted, app } : undefined
}

/** Rolls the app back, reads from skein which version it chose, and checks that the engines run that version. */
async function rollBack(operator: Operator): Promise<void> {
  const { sim, terminal, wanted = operator.files } = operator
  const { name } = wanted.app
  const requests: Wanted[] = []
  const run = async () => {
    // The second argument allows the command to fail because there is nothing to roll back to.
    const outcome = await terminal.run(
      `service rollback shop_${name}`,
      operator.hasEarlierVersion ? undefined : 'no earlier version',
    )
    operator.hasEarlierVersion = false
    const service = outcome.isDone ? await terminal.cluster.services.get(`shop_${name}`).catch(() => undefined) : undefined
    if (service !== undefined) requests.push(wantedBy(service))
    return outcome
  }
  await checkCommand(sim, run, requests)
  operator.wanted = requests[0] && { ...wanted, app: requests[0] }
}

/** Manual changes are not in the stack's history, so `earlier` is deployed first, as the release to roll back to. */
async function rollBackStack(operator: Operator, earlier: Files, serial: number): Promise<void> {
  for (const files of [earlier, { ...earlier, app: { ...earlier.app, version: `v${serial}-good`, secret: `key${serial}` } }]) {
    await operator.deploy(files)
    if (operator.wanted === undefined) return
  }
  operator.files = earlier
  operator.wanted = (await command(operator, 'stack rollback shop', ...Object.values(earlier))) ? earlier : undefined
}

async function drain(operator: Operator, { host: target, seconds }: Extract<Change, { kind: 'drain' }>): Promise<void> {
  const { sim, terminal } = operator
  const host = operator.hostOf(target)
  const [{ length }, startMs] = [sim.story, sim.time.nowMs]
  // The host may have data. The exceptions tolerate its outage only because the operator asks for it.
  const isDone = await command(operator, `node drain ${host.name} --force`)
  // `story` is the event log, which includes the command's output.
  const hasWarned = sim.story
    .slice(length)
    .some((line) => new RegExp(`not waiting for \\S+: its node ${host.name} is down$`).test(line))
  const hasContainersLeft = isDone && [...host.engine.containers].some(isRunning)
  // A container may remain only if the command warned that the node is down, and a fault of that host explains it.
  if (hasContainersLeft && !(hasWarned && sim.checker.journal.excuse('wrong containers', { hosts: [host.name], startMs })))
    sim.checker.breaks('truth', `${host.name} was drained, but a container still runs there`)
  await operator.sleep(seconds * 1_000)
  await operator.insist(() => terminal.run(`node activate ${host.name}`))
}

async function runJob(operator: Operator): Promise<void> {
  const { checker } = operator.sim
  const { length } = checker.completed
  if ((await command(operator, 'job run shop_report')) && !checker.completed.slice(length).some(({ role }) => role === 'report'))
    checker.breaks('truth', 'the run was reported successful, but no container did the work')
}

export async function backUp(operator: Operator): Promise<void> {
  const { terminal, files, wanted } = operator
  const pieces: Uint8Array[] = []
  await terminal.call('backup', async () => {
    for await (const piece of terminal.caller.stream('backup', backupKey, undefined)) pieces.push(piece)
    operator.backup = { bytes: Buffer.concat(pieces), files, wanted }
  })
}
