import { deathGraceMs } from '../../model/apps/lease.js'
import type { TcpTriage } from '../../overlay/swim/index.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'

/** True if the managers that refuse this node's connections leave no majority. See `deathGraceMs`. */
export async function isRefusedByManagers(
  self: string,
  managers: readonly ManagerAddress[],
  triage: TcpTriage,
): Promise<boolean> {
  const others = managers.filter(({ node }) => node !== self)
  const results = await Promise.all(others.map(({ address }) => triage(address, deathGraceMs / 4)))
  return results.filter((result) => result === 'refused').length >= managers.length / 2
}
