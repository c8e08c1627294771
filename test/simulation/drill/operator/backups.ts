/**
 * The backup step of the drill (the fault-injection test). It keeps the cluster's backup and the database's dump in the scripted
 * operator's memory, with the state that a restore must bring back. A failed attempt leaves the earlier backup in place. `desk`
 * is the host on which the operator runs commands.
 */
import { readFileSync } from 'node:fs'
import type { Output } from '../site/boot.js'
import { BrokenPromise } from '../transcript.js'
import type { Operator } from './operator.js'

export const backupFile = '/srv/shop.backup'
export const withPassphrase = { env: { SKEIN_PASSPHRASE: 'a bad year' } }

/**
 * Runs `skein backup`, with the images if the cluster builds them. Also saves what the operator expects after a restore: the
 * shop's configuration, the app's earlier versions, whether its last deploy was rolled back, and the images built so far.
 */
export async function saveCluster(operator: Operator): Promise<Output> {
  const { shop, earlierApps, desk } = operator
  const output = await operator.skein(['backup', backupFile, ...(operator.builds ? ['--images'] : [])], withPassphrase)
  if (output.code === 0)
    operator.backup = {
      bytes: readFileSync(desk.pathOf(backupFile)),
      shop,
      earlierApps: [...earlierApps],
      isRolledBack: operator.checker.journal.failedAtMs.has('deploy app'),
      built: [...operator.built],
    }
  return output
}

/**
 * Runs `pg_dump`, and saves it with the ids of the orders that were acknowledged before it began. The dump is ignored while the
 * database's data is lost (`isLost`) and awaits a restore. A truncated dump fails the drill.
 */
export async function saveDatabase(operator: Operator): Promise<Output> {
  const ledger = operator.checker.data.ledgers.order
  const [orders, wasLost] = [ledger.ids, ledger.isLost]
  const output = await operator.skein(['task', 'exec', 'shop_db', '--', 'pg_dump', '-U', 'shop', '--clean', '--if-exists'])
  if (output.code !== 0 || wasLost || ledger.isLost) return output
  if (!output.stdout.includes('dump complete')) throw new BrokenPromise('truth', 'the dump exited 0, but its end is missing')
  operator.dump = { sql: output.stdout, orders }
  return output
}
