/** The verbs of an app's state machines. */
import type { CallHead } from '../../contract/call.js'
import type { MachineInfo, machineVerbs } from '../../contract/machines.js'
import type { Machine } from '../../model/machine.js'
import type { CallContext, Handlers } from './handlers.js'
import type { ControlWorld } from './world.js'
import type { Writer } from './writer.js'

export function machineHandlers(
  world: Pick<ControlWorld, 'store' | 'machineRouter'>,
  { submit, once }: Writer,
): Handlers<keyof typeof machineVerbs> {
  return {
    'machines.propose': (params, context) => world.machineRouter.propose(params, headOf(context)),
    'machines.query': (params, context) => world.machineRouter.query(params, headOf(context)),
    'machines.list': async () => {
      const { machines, version } = world.store.view()
      const items = [...machines.all()].map(async (machine) => {
        const faults = await world.machineRouter.faults(machine.name)
        return { ...present(machine), ...(faults.length > 0 && { faults }) }
      })
      return { items: await Promise.all(items), version, stale: false }
    },
    'machines.remove': ({ name }, context) => once(context, () => submit([{ op: 'machine.remove', name }], context)),
  }
}

/** The router's calls between managers carry only the caller's node. */
function headOf({ principal: { node }, ...head }: CallContext): CallHead {
  return node === undefined ? head : { ...head, by: node }
}

function present({ name, lastIndex, checkpoint, tailCommands, tailBytes, version, digest }: Machine): MachineInfo {
  const checkpointBytes = checkpoint?.sizeBytes ?? 0
  return {
    name,
    index: lastIndex,
    checkpointBytes,
    tailCommands,
    tailBytes,
    ...(digest && { digestIndex: digest.to }),
    ...(version !== undefined && { version }),
  }
}
