import { deathGraceMs } from '../../model/apps/lease.js'
import type { TcpTriage } from '../../overlay/swim/index.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'

/**
 * Tries a TCP connection (`triage`) to each other manager. True if at least half of all managers actively refuse it, so that the
 * rest cannot form a majority. Timeouts do not count. Lease holders use this to find out quickly that they are cut off: see
 * `deathGraceMs`.
 */
export async function isRefusedByManagers(
  self: string,
  managers: readonly ManagerAddress[],
  triage: TcpTriage,
): Promise<boolean> {
  const others = managers.filter(({ node }) => node !== self)
  const results = await Promise.all(others.map(({ address }) => triage(address, deathGraceMs / 4)))
  return results.filter((result) => result === 'refused').length >= managers.length / 2
}
