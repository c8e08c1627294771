/**
 * A step of the simulated drill (a seeded chaos test): scales the app up while only one host accepts tasks, rebalances it, and
 * checks that the hosts' container counts differ by at most one.
 */
import { crowdedReplicas, hostNames, type Target } from '../steps.js'
import { isRunning } from './engine.js'
import type { Operator } from './operator.js'

/** @param scale Scales the app and waits. */
export async function rebalance(operator: Operator, target: Target, scale: (replicas: number) => Promise<void>): Promise<void> {
  const { sim, terminal, files } = operator
  const [service, { replicas }] = [`shop_${files.app.name}`, files.app]
  const others = hostNames.filter((name) => name !== operator.hostOf(target).name)
  for (const name of others) await terminal.run(`node pause ${name}`)
  await terminal.run(`service scale ${service}=${crowdedReplicas} --detach`)
  await operator.sleep(500)
  for (const name of others) await operator.insist(() => terminal.run(`node activate ${name}`))
  await scale(crowdedReplicas)
  const startMs = sim.time.nowMs
  const { isDone } = await terminal.run(`service rebalance ${service}`)
  const counts = hostNames.map(
    (name) => [...sim.host(name).engine.containers].filter((each) => isRunning(each) && each.program.role === 'app').length,
  )
  const hosts = hostNames.filter((_, at) => (counts[at] ?? 0) < Math.max(...counts) - 1)
  // Fail the run if hosts are left with too few containers, unless a fault of one of them explains it.
  if (isDone && hosts.length > 0 && !sim.checker.journal.excuse('wrong containers', { hosts, startMs }))
    sim.checker.breaks('truth', `the rebalance exited 0, but the hosts run ${counts.join(', ')} replicas`)
  // Return to the earlier count. After a failed command `wanted` is undefined, and the operator deploys `files` again after the
  // step.
  if (operator.wanted !== undefined) await scale(replicas)
  else operator.files = files
}
