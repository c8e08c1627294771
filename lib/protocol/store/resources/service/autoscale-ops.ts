/** The Raft log operations that record the leader's autoscaling decisions. Every manager applies them. Pure. */

import { array, natural, object, oneOf, optional, string } from '../../../../base/wire/decode.js'
import { keyIn } from '../../../../model/apps/lease.js'
import { scalingObstacleKinds } from '../../../../model/spec/autoscale.js'
import { operation } from '../../operation.js'
import { admitService } from '../namespace/admit.js'
import { backlogOf } from '../queue/queries.js'
import { withReplicas } from './autoscale.js'
import { specKey } from './keys.js'

export const autoscaleOps = {
  /**
   * Sets the replica count, and the `obstacle` that keeps the service from following its load. Skips a decision whose spec or
   * count has changed since it was made.
   */
  'service.autoscaled': operation(
    {
      fields: {
        id: string,
        version: natural,
        from: natural,
        to: natural,
        reason: string,
        obstacle: optional(object({ kind: oneOf(...scalingObstacleKinds), text: string })),
      },
    },
    (draft, { id, version, from, to, reason, obstacle }) => {
      const { tables, atMs } = draft
      const was = tables.service(id)
      const present = was && tables.spec(id, was.specVersion)
      if (was?.version !== version || was.autoscaled?.replicas !== from || present === undefined || was.stopped) return
      // Do not scale to zero if a queue job has arrived since the decision.
      const queue = was.spec.autoscale?.queue
      if (to === 0 && from > 0 && queue !== undefined && backlogOf(tables.queues, keyIn(was.namespace, queue.name)) > 0) return
      const { obstacle: _outdated, ...count } =
        from === to ? was.autoscaled : { ...was.autoscaled, replicas: to, atMs, reason, hasGrown: from > 0 && to > from }
      const resolved = withReplicas(present, to)
      // Throws if the additional replicas exceed the namespace's quotas.
      if (to > from) admitService(tables, { id, spec: was.spec, resolved, isRescue: false })
      draft.write({ kind: 'service', key: id, record: { ...was, autoscaled: { ...count, ...(obstacle && { obstacle }) } } })
      if (from !== to) draft.write({ kind: 'spec', key: specKey(id, was.specVersion), record: resolved })
    },
  ),
  /**
   * Records the order in which the service's slots (replica numbers) are filled, and where each last ran. The list exists while a
   * slot is parked: scaled away, with its data kept on its node.
   */
  'service.parked': operation(
    { fields: { id: string, slots: array(object({ slot: natural, nodeName: string, specVersion: natural })) } },
    (draft, { id, slots }) => {
      const was = draft.tables.service(id)
      if (was === undefined) return
      const { parked: _outdated, ...rest } = was
      draft.write({ kind: 'service', key: id, record: { ...rest, ...(slots.length > 0 && { parked: slots }) } })
    },
  ),
}
