/**
 * The leader's RPC handlers for an app's replicated state machines. The router passes commands and queries to a manager with a
 * working replica. A machine is stored as a checkpoint (snapshot) and a tail of later commands. A digest is a checksum of
 * results, by which replicas detect divergence.
 */

import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import type { CommandWriter } from '../../control/manager/api/writer.js'
import { type MachineRecord, machineKey, plainName } from '../../model/apps/machine.js'
import { inNamespace, type Visibility } from '../../model/tenants/namespace.js'
import type { MachineInfo, machineMethods } from '../../protocol/contract/apps/machines.js'
import type { CallHead } from '../../protocol/contract/call.js'
import type { Store } from '../../protocol/store/store.js'
import type { MachineRouter } from './hub/router.js'

export function machineHandlers(
  store: Store,
  router: MachineRouter,
  { submit, once }: CommandWriter,
): Handlers<keyof typeof machineMethods> {
  return {
    'machines.propose': (params, context) => router.propose(keyed(params, context), headOf(context)),
    'machines.query': (params, context) => router.query(keyed(params, context), headOf(context)),
    'machines.list': async (_, { namespace, seesAll }) => {
      const { machines, version } = store.view()
      const items = [...(seesAll ? machines.all() : machines.allIn(namespace))].map(async (machine) => {
        const faults = await router.faults(machine.name)
        return { ...present(machine), ...(faults.length > 0 && { faults }) }
      })
      return { items: await Promise.all(items), version, stale: false }
    },
    'machines.remove': (params, context) =>
      once(context, () => submit([{ op: 'machine.remove', ...keyed(params, context) }], context)),
  }
}

function keyed<Params extends { readonly name: string }>(params: Params, { namespace }: Visibility): Params {
  return { ...params, name: machineKey(namespace, params.name) }
}

/** The router's calls between managers carry only the caller's node. */
function headOf({ principal: { node }, ...head }: CallContext): CallHead {
  return node === undefined ? head : { ...head, by: node }
}

function present({
  name,
  namespace,
  lastIndex,
  checkpoint,
  tailCommands,
  tailBytes,
  version,
  digest,
}: MachineRecord): MachineInfo {
  const checkpointBytes = checkpoint?.sizeBytes ?? 0
  return {
    name: plainName(name),
    ...inNamespace(namespace),
    index: lastIndex,
    checkpointBytes,
    tailCommands,
    tailBytes,
    ...(digest && { digestIndex: digest.to }),
    ...(version !== undefined && { version }),
  }
}
