/**
 * Builds the join string, `skein://TOKEN@host:port`, with which a new node joins. The token holds the role's secret, and the
 * digest of the root CA by which the node verifies the cluster. The inviting manager's own address comes first.
 */

import { SkeinError } from '../../../base/errors.js'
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

export function addressesFor(managers: readonly ManagerAddress[], self: string): readonly string[] {
  return managers.toSorted((a, b) => Number(b.node === self) - Number(a.node === self)).map(({ address }) => address)
}
