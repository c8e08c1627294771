/**
 * Detects a state machine that gets a group's commands twice, because two members share it, or because it is opened again with the
 * state that the log is about to rebuild. That does no harm if the app has emptied it, or if its commands are idempotent. Neither
 * can be seen from outside, so it gets a warning and is not refused.
 */
import type { RaftId } from './core/index.js'

export interface MachineUser {
  readonly id: RaftId
  readonly clusterId: string
  readonly dir?: string | undefined
}

/** The member whose commands or snapshot each machine has received last. */
const writers = new WeakMap<object, MachineUser>()
const reported = new WeakSet<object>()

/** Notes that the machine's state is now this member's. */
export function claimMachine(machine: object, member: MachineUser): void {
  writers.set(machine, member)
}

/** Claims the machine for a command. Returns a warning, once for each machine, if it may have received that command before. */
export function claimForCommand(machine: object, member: MachineUser): string | undefined {
  const writer = writers.get(machine)
  if (writer === member) return undefined
  claimMachine(machine, member)
  if (writer?.clusterId !== member.clusterId || reported.has(machine)) return undefined
  // A member that starts again in memory, or in another directory, has a new log.
  if (writer.id === member.id && (member.dir === undefined || writer.dir !== member.dir)) return undefined
  reported.add(machine)
  return `stateMachine: member ${writer.id} has used this object before. Unless you have emptied it since, commands are applied to it twice; make a new one for each Raft.open`
}
