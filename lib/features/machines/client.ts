/**
 * Builds the public `replicate` and `machines`, the API for an app's replicated state machines. `own` holds the replicas that
 * this peer runs, if it can run any.
 */

import type { Logger } from '../../base/logger.js'
import { allNamespaces } from '../../model/tenants/namespace.js'
import type { Replicated, Replication } from '../../protocol/contract/apps/machines.js'
import type { Call } from '../../protocol/contract/call.js'
import { headOf, invalidOption } from '../../protocol/contract/call-options.js'
import { readParams } from '../../protocol/contract/read-params.js'
import { checkCodec, checkMachine, checkName, isFullMachine } from './check-machine.js'
import { versionWarner } from './codec-version.js'
import { handleOf, keyOf, type MachineHandleDeps, rejectIfStopped } from './handle.js'

export const noThreadMessage =
  "a state machine shares the app's memory, so it cannot run with thread: true; leave thread out on this peer"

export function machinesClient(deps: MachineHandleDeps & { readonly logger: Logger }): Replication {
  const { caller, own, logger } = deps
  const warnOfVersion = own?.warnOfVersion ?? versionWarner(logger)
  return {
    async replicate<C, R, Q, A>(name: string, machine: unknown, o?: Call) {
      checkName('replicate', name)
      const head = headOf('replicate', o)
      const codec = checkCodec(`replicate ${name}`, machine)
      rejectIfStopped(deps, name)
      warnOfVersion(name, codec)
      if (isFullMachine(machine)) {
        if (deps.rejectsMachines) throw invalidOption('machine', `replicate ${name}: ${noThreadMessage}`, undefined)
        const checked = checkMachine(`replicate ${name}`, machine)
        if (deps.namespace === allNamespaces)
          throw invalidOption('namespace', `replicate ${name}: name one namespace`, allNamespaces)
        own?.add(keyOf(deps, name), checked)
      }
      const copy = own?.running(keyOf(deps, name))
      // On a manager, wait until the local replica has applied every stored command.
      await copy?.at(copy.lastIndex, () => undefined, head)
      return handleOf(deps, name, codec) as Replicated<C, R, Q, A>
    },
    machines: {
      list: async (o) => await caller.call('machines.list', {}, headOf('machines.list', o)),
      async remove(name, o) {
        await caller.call('machines.remove', readParams('machines.remove', { name }), headOf('machines.remove', o))
      },
    },
  }
}
