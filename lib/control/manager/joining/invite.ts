/**
 * Builds the join string, `skein://TOKEN@host:port`, with which a new node joins. The token holds the role's secret, and the
 * digest of the root CA by which the node verifies the cluster. The inviting manager's own address comes first.
 */

import { SkeinError } from '../../../base/errors.js'
import { isLoopbackAddress } from '../../../base/host-port.js'
import type { NodeRole } from '../../../model/nodes/node.js'
import type { ManagerAddress } from '../../../protocol/contract/peers/session.js'
import { digestOf, formatJoinString, issuingRoot, tokenSecret } from '../../../protocol/security/index.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { ManagerOptions } from '../options.js'

export function joinStringFor(
  role: NodeRole,
  { cluster }: StoreView,
  managers: readonly ManagerAddress[],
  self: Pick<ManagerOptions, 'node' | 'dataKey'>,
): string {
  if (cluster === undefined)
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'the cluster is still bootstrapping; try again', {
      what: 'founding',
      reason: 'starting',
    })
  return formatJoinString({
    token: {
      role,
      root: digestOf(issuingRoot(cluster.access).certificate),
      secret: tokenSecret(cluster.access, { cluster: cluster.id, dataKey: self.dataKey }, role),
    },
    addresses: addressesFor(managers, self.node),
  })
}

/** Leaves out loopback addresses if there are others, because the result may be used on any host. */
export function addressesFor(managers: readonly ManagerAddress[], self: string): readonly string[] {
  const all = managers.toSorted((a, b) => Number(b.node === self) - Number(a.node === self)).map(({ address }) => address)
  return all.every(isLoopbackAddress) ? all : all.filter((address) => !isLoopbackAddress(address))
}
