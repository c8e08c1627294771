/** The verbs of an app's state machines. */
import type { Verb } from '../../contract/control.js'
import type { MachineInfo } from '../../contract/machines.js'
import type { Machine } from '../../model/machine.js'
import type { ControlWorld } from './world.js'
import type { Handlers, Writer } from './writer.js'

export function machineVerbs(
  world: Pick<ControlWorld, 'store' | 'machineRouter'>,
  { submit, once }: Writer,
): Handlers<Extract<Verb, `machines.${string}`>> {
  return {
    'machines.propose': (params, head) => world.machineRouter.propose(params, head),
    'machines.query': (params, head) => world.machineRouter.query(params, head),
    'machines.list': async () => {
      const { machines, version } = world.store.view()
      const items = [...machines.all()].map(async (machine) => {
        const faults = await world.machineRouter.faults(machine.name)
        return { ...present(machine), ...(faults.length > 0 && { faults }) }
      })
      return { items: await Promise.all(items), version, stale: false }
    },
    'machines.remove': ({ name }, head) => once(head, () => submit([{ op: 'machine.remove', name }], head)),
  }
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
