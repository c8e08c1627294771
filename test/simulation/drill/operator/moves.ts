/**
 * Steps of the drill (the chaos test of examples/shop) that move, snapshot and restore volumes under load. `order` is the
 * database's data and `cart` is the cache's. A ledger lists the acknowledged writes, which must survive.
 */
import { hostAfter } from '../steps.js'
import { saveCluster, withPassphrase } from './backups.js'
import type { Operator } from './operator.js'
import { shopDir } from './shop.js'

const database = 'shop_db-data'
/** A directory of the host on which the command is typed. */
const offSite = 'file:///srv'

/**
 * Work to run once the cluster has recovered. It must wait, because a command that a fault interrupts leaves its transfer
 * running.
 */
type AfterRecovery = () => Promise<void>

/**
 * Moves the service's data to the next host. `owners` is where the checker last saw each kind of data in use, and `targets`
 * allows it to appear on the new host.
 */
export async function moveData(
  operator: Operator,
  service: 'db' | 'cache',
  { losesDisk }: { readonly losesDisk: boolean },
): Promise<AfterRecovery> {
  const { checker } = operator
  const dataKind = service === 'db' ? 'order' : 'cart'
  const { owners, targets } = checker.data
  const to = hostAfter(owners[dataKind])
  targets[dataKind] = to
  checker.journal.recordHost(service, to)
  // Tells the checker to tolerate an outage of the service until `repaired` is called.
  const repaired = checker.journal.disturb(service)
  const output = await operator.skein(['volume', 'move', service === 'db' ? database : `${shopDir}/data`, '--to', to])
  if (output.code === 0) {
    repaired()
    // The receiver may be destroyed before the checker has seen the task there. The data then starts on another host.
    if (!losesDisk)
      await operator.waitUntil(`${service} runs on ${to}`, () => (owners[dataKind] === to ? undefined : 'it does not'))
  }
  const followUp = async (): Promise<void> => {
    await tidyUp(operator)
    repaired()
    await operator.waitUntil('the shop answers', () => checker.findUnserved())
    delete targets[dataKind]
    // An earlier backup names the data's old node.
    await saveCluster(operator)
  }
  return followUp
}

/**
 * Takes a snapshot or an off-site backup of the database, and restores it. The restore is skipped if the step destroys a disk,
 * which may hold the snapshot or the database.
 */
export async function restoreCopy(
  operator: Operator,
  { losesDisk }: { readonly losesDisk: boolean },
  way: 'copy' | 'off-site',
): Promise<AfterRecovery> {
  const { checker } = operator
  const ledger = checker.data.ledgers.order
  const [orders, owner = ''] = [ledger.ids, checker.data.owners.order]
  const followUp = (): Promise<void> => tidyUp(operator)
  // The database is paused too briefly for a request to fail.
  const saveArgs = way === 'copy' ? ['volume', 'snapshot', 'create', database] : ['backup', '--to', offSite]
  const copied = await operator.skein(saveArgs, withPassphrase)
  if (copied.code !== 0 || losesDisk) return followUp
  // The restore discards later orders. Expect none while it runs, and afterwards those acknowledged before the snapshot.
  ledger.isLost = true
  const from = way === 'copy' ? [] : ['--from', offSite]
  const repaired = checker.journal.disturb('db')
  await operator.insist(['volume', 'restore', database, ...from, '--force', '--to', owner], withPassphrase)
  repaired()
  ledger.recover(orders)
  return followUp
}

/**
 * Waits for all transfers to finish, and discards the snapshots and the data that moves left behind. An old directory would block
 * a move back to its host.
 */
function tidyUp(operator: Operator): Promise<void> {
  type Listed = { items: { id: string; kind: string; phase?: string; reason?: string }[] }
  return operator.waitUntil('no transfer and no spare copy is left', async () => {
    const transfers = await operator.read<Listed>('volume', 'transfers')
    const open = transfers?.items.find(({ phase = '' }) => !['done', 'failed', 'cancelled'].includes(phase))
    if (open !== undefined) return `a ${open.kind} is ${open.phase}: ${open.reason}`
    const copies = transfers && (await operator.read<Listed>('volume', 'snapshot', 'ls'))
    for (const { id } of copies?.items ?? []) await operator.skein(['volume', 'snapshot', 'rm', id])
    return copies?.items.length === 0 ? undefined : 'a copy is listed'
  })
}
