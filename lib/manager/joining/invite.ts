/** Builds join strings. The inviting manager's own address comes first. */

import { SkeinError } from '../../base/errors.js'
import type { ManagerAddress } from '../../contract/peers/session.js'
import type { NodeRole } from '../../model/node.js'
import { digestOf, formatJoinString, issuingRoot, tokenSecret } from '../../security/index.js'
import type { View } from '../../store/view.js'
import type { ManagerOptions } from '../options.js'

export function joinStringFor(
  role: NodeRole,
  { cluster }: View,
  managers: readonly ManagerAddress[],
  self: Pick<ManagerOptions, 'node' | 'dataKey'>,
): string {
  if (cluster === undefined)
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'the cluster is still being founded; try again', { what: 'founding' })
  const own = managers.filter(({ node }) => node === self.node)
  const others = managers.filter(({ node }) => node !== self.node)
  return formatJoinString({
    token: {
      role,
      root: digestOf(issuingRoot(cluster.access).certificate),
      secret: tokenSecret(cluster.access, { cluster: cluster.id, dataKey: self.dataKey }, role),
    },
    addresses: [...own, ...others].map(({ address }) => address),
  })
}
