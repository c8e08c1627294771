/** Moves and restores the shop's data while customers order. */
import type { Output } from '../site/boot.js'
import { hostNames } from '../steps.js'
import type { Operator } from './operator.js'

const database = 'shop_db-data'

export async function moveData(operator: Operator, service: 'db' | 'cache'): Promise<Output> {
  const { judge } = operator
  const errand = service === 'db' ? 'order' : 'cart'
  const { homes, targets } = judge.data
  const to = hostNames[(hostNames.indexOf(homes[errand] ?? 'h1') + 1) % hostNames.length] ?? 'h1'
  const { items = [] } = (await operator.read<{ items: { name: string; services: string[] }[] }>('volume', 'ls')) ?? {}
  const { name = database } = items.find(({ services }) => services.includes(`shop_${service}`)) ?? {}
  // A directory that an earlier move has left on the target is in the way.
  const copies = await operator.read<{ items: { id: string; kind: string }[] }>('volume', 'copies')
  for (const { id, kind } of copies?.items ?? []) if (kind === 'replaced') await operator.skein(['volume', 'discard', id])
  targets[errand] = to
  const repaired = judge.disturb(service === 'db' ? 'database' : 'cache')
  const output = await operator.skein(['volume', 'move', name, '--to', to])
  repaired()
  if (output.code === 0)
    await operator.waitUntil(`${service} runs on ${to}`, () => (homes[errand] === to ? undefined : 'it does not'))
  return output
}

export async function restoreCopy(operator: Operator): Promise<Output> {
  const { judge } = operator
  const ledger = judge.data.ledgers.order
  const orders = ledger.ids
  // The pause is too short to fail a request.
  const copied = await operator.skein(['volume', 'copy', database, '--quiet'])
  if (copied.code !== 0) return copied
  ledger.isLost = true
  const repaired = judge.disturb('database')
  const output = await operator.insist(['volume', 'restore', database, '--force'])
  repaired()
  ledger.recover(orders)
  await operator.insist(['volume', 'discard', copied.stdout.trim()])
  return output
}
