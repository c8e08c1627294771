/**
 * Steps of the simulated drill (a seeded chaos test) that move, snapshot and restore the shop's volumes. `operator.disturbing`
 * allows an outage of a service during a command, and `operator.followUp` runs after the step's faults are repaired.
 */
import type { VolumeTransfer } from '../../../../lib/protocol/contract/data/transfers.js'
import { hostAfter } from '../steps.js'
import type { Operator } from './operator.js'

const names = { db: 'shop_db-data', cache: '/srv/shop/data' }

/** A move that fails is repeated after the step's faults. It must succeed then, which clears its alert. */
export async function moveData(operator: Operator, role: 'db' | 'cache'): Promise<void> {
  const { terminal, sim } = operator
  const { data, journal } = sim.checker
  const [to, startMs] = [hostAfter(data.ownerOf(role)?.host), sim.time.nowMs]
  journal.recordHost(role, to)
  const { isDone } = await operator.disturbing([role], () => terminal.run(`volume move ${names[role]} --to ${to}`))
  // Fail the run if a successful move has not started the service on the target, unless a fault of that host explains it.
  if (isDone && data.ownerOf(role)?.host !== to && !journal.excuse('wrong containers', { hosts: [to], startMs }))
    sim.checker.breaks('truth', `the move succeeded, but ${role} has not started on ${to}`)
  operator.followUp = async () => {
    await tidyUp(operator)
    if (isDone) return
    await moveData(operator, role)
    await tidyUp(operator)
  }
}

/**
 * Takes a snapshot of the database, and restores it. The restore is skipped if the step destroys a disk, which may hold the
 * snapshot or the database.
 */
export async function restoreCopy(operator: Operator): Promise<void> {
  const { sim, terminal } = operator
  const owner = sim.checker.data.ownerOf('db')?.host
  const copy = () => terminal.run(`volume snapshot create ${names.db}`)
  const { isDone } = await copy()
  operator.followUp = async () => {
    if (!isDone) await copy()
    await tidyUp(operator)
  }
  if (!isDone || operator.losesDisk) return
  await operator.disturbing(['db'], () => operator.insist(() => terminal.run(`volume restore ${names.db} --force --to ${owner}`)))
}

/** Waits for all transfers to finish, and discards the snapshots and the data that moves left behind. */
async function tidyUp(operator: Operator): Promise<void> {
  const { sim, terminal } = operator
  const isOpen = ({ phase }: VolumeTransfer): boolean => !['done', 'failed', 'cancelled'].includes(phase)
  await operator.until(async () => {
    const open = (await terminal.cluster.volumes.transfers()).items.find(isOpen)
    if (open !== undefined) return `a ${open.kind} is ${open.phase}: ${open.reason}`
    for (const { id } of (await terminal.cluster.volumes.copies()).items) await terminal.run(`volume snapshot rm ${id}`)
    const retained = sim.hosts.flatMap(({ name, engine }) => [...engine.data.keys()].map((source) => `${source} on ${name}`))
    return retained.length > Object.keys(names).length ? `the hosts have ${retained.join(', ')}` : undefined
  })
}
