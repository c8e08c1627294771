/**
 * Rejects a state machine that would get a group's commands twice, because two members share it, or because it is opened again
 * with the state that the log is about to rebuild.
 */
import { SkeinError } from '../base/errors.js'
import type { RaftId } from './core/index.js'

export interface MachineUser {
  readonly id: RaftId
  readonly clusterId: string
  readonly dir?: string | undefined
}

export interface MachineUse {
  readonly member: MachineUser
  /** Set once the machine has received a command or a snapshot. */
  hasState: boolean
}

/** The latest use of each machine. */
const uses = new WeakMap<object, MachineUse>()

/** Notes that this member is about to use the machine. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function claimMachine(machine: object, member: MachineUser): MachineUse {
  const last = uses.get(machine)
  if (last !== undefined && repeatsCommands(last, member)) {
    const message = `stateMachine: member ${last.member.id} has used this object before, so commands would be applied to it twice; make a new one for each Raft.open`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'stateMachine' })
  }
  const use = { member, hasState: false }
  uses.set(machine, use)
  return use
}

function repeatsCommands({ member: last, hasState }: MachineUse, next: MachineUser): boolean {
  if (last.clusterId !== next.clusterId) return false
  // A member that starts again in memory, or in another directory, has a new log.
  return last.id !== next.id || (hasState && next.dir !== undefined && last.dir === next.dir)
}
