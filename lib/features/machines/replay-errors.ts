/**
 * The errors of a manager's replica of an app's state machine when it cannot reproduce the state that the cluster has
 * acknowledged: its results differ, its code is too old, or it must not replay an older version's commands. Pure.
 */
import type { SkeinError } from '../../base/errors.js'
import type { MachineDigest, MachineRecord } from '../../model/apps/machine.js'
import { machineFailed } from './failure.js'
import { newestVersion } from './next-step.js'

const stopped = "this manager's replica has stopped"

export function divergedError(name: string, { from, to, by }: MachineDigest, version: number): SkeinError {
  const what = `replicas differ: for the commands after index ${from} up to ${to}, apply gave other results here than it gave on ${by}`
  const hint =
    version === 0
      ? "This manager's replica restores a checkpoint from one that agrees, or goes on if there is none. Either apply is not deterministic, or its code has changed; give the codec a version, and raise it with each change"
      : `Therefore ${stopped} until it has a checkpoint from one that agrees. Make apply deterministic; if its code has changed, start the old code again, then deploy with a higher codec.version`
  return machineFailed(name, 'replay', `${what}. ${hint}`)
}

export function outdatedError(record: MachineRecord, version: number): SkeinError {
  const [newest, own] = [newestVersion(record), version === 0 ? 'no version' : `version ${version}`]
  const message = `version ${newest} has changed the state, and the code here has ${own}, so ${stopped}; deploy version ${newest} here. To roll back, deploy the old code as version ${newest + 1}`
  return machineFailed(record.name, 'replay', message)
}

export function unreplayableError({ name, version: written, tailCommands }: MachineRecord, version: number): SkeinError {
  const message = `version ${written} applied the last ${tailCommands} commands, and version ${version} might give them another effect, so ${stopped}. No running manager has version ${written}; start one with it, and stop it in order, which leaves a checkpoint`
  return machineFailed(name, 'replay', message)
}
