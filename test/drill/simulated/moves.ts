/** Moves and restores the shop's data. */
import type { VolumeTransfer } from '../../../lib/protocol/contract/data/transfers.js'
import { hostAfter } from '../steps.js'
import { judgeCommand } from './judge-truth.js'
import type { Operator } from './operator.js'

const names = { db: 'shop_db-data', cache: '/srv/shop/data' }

export async function moveData(operator: Operator, role: 'db' | 'cache'): Promise<void> {
  const { world, weather, terminal } = operator
  const to = hostAfter(world.judge.data.homeOf(role)?.host)
  const isDone = await judgeCommand(world, weather, () => terminal.run(`volume move ${names[role]} --to ${to}`), [])
  if (isDone && weather === 'calm' && world.judge.data.homeOf(role)?.host !== to)
    world.judge.breaks('truth', `the move succeeded, but ${role} has not started on ${to}`)
  operator.followUp = () => tidyUp(operator)
}

/** A destroyed disk may hold the copy or the database, so only the copy is taken in such a step. */
export async function restoreCopy(operator: Operator): Promise<void> {
  const { world, weather, terminal } = operator
  operator.followUp = () => tidyUp(operator)
  const home = world.judge.data.homeOf('db')?.host
  if (!(await judgeCommand(world, weather, () => terminal.run(`volume copy ${names.db}`), [])) || operator.losesDisk) return
  const restore = () => terminal.run(`volume restore ${names.db} --force --to ${home}`)
  await operator.until(async () => ((await judgeCommand(world, weather, restore, [])) ? undefined : 'no copy is restored'))
}

/** Waits for the transfers, and deletes the spare copies. */
async function tidyUp(operator: Operator): Promise<void> {
  const { world, terminal } = operator
  const isOpen = ({ phase }: VolumeTransfer): boolean => !['done', 'failed', 'cancelled'].includes(phase)
  await operator.until(async () => {
    const open = (await terminal.cluster.volumes.transfers()).items.find(isOpen)
    if (open !== undefined) return `a ${open.kind} is ${open.phase}: ${open.reason}`
    for (const { id } of (await terminal.cluster.volumes.copies()).items) await terminal.run(`volume discard ${id}`)
    const kept = world.hosts.flatMap(({ name, engine }) => [...engine.data.keys()].map((source) => `${source} on ${name}`))
    return kept.length > Object.keys(names).length ? `the hosts have ${kept.join(', ')}` : undefined
  })
}
