/**
 * Chooses, for the leader, which manager's replica ("copy") serves an app's state machine, and when to switch to another version
 * of its code. The tail is the commands since the last checkpoint. One version must apply all of them, so a switch first needs a
 * checkpoint. Pure.
 */

import type { MachineRecord } from '../../../model/apps/machine.js'
import type { CopyReport } from '../index.js'

/** The leader's own copy comes first in every list, and wins ties. */
export interface CopyCandidate extends CopyReport {
  readonly node: string
}

type Versions = Pick<MachineRecord, 'version' | 'checkpoint' | 'tailCommands'>

export type CopyChoice =
  | { readonly type: 'serve'; readonly node: string }
  /** Another version takes over. If there is a tail, `writer` first replaces it with a checkpoint. */
  | { readonly type: 'switch'; readonly version: number; readonly writer: string | undefined }
  /**
   * No replica can serve now. The call goes to `node`, which waits or returns an error with the reason. `node` is undefined if no
   * manager has the machine.
   */
  | { readonly type: 'last resort'; readonly node: string | undefined }

/** @param needed The version of the codec that encoded the command, or 0. Older code may be unable to decode it. */
export function chooseForCommand(record: Versions | undefined, needed: number, copies: readonly CopyCandidate[]): CopyChoice {
  const open = copies.filter(({ isClosing, version }) => !isClosing && version >= needed)
  const current = open.filter(({ version }) => record === undefined || version === (record.version ?? 0))
  const server = current.find(({ state }) => state === 'working')
  if (server !== undefined) return { type: 'serve', node: server.node }
  const slow = current.find(({ state }) => state === 'restoring')
  const step = record === undefined || slow !== undefined ? undefined : switchTo(record, open, copies)
  return step ?? lastResort([...open, ...copies])
}

export function chooseForQuery(copies: readonly CopyCandidate[]): CopyChoice {
  const server = copies.find(({ state }) => state === 'working')
  return server === undefined ? lastResort(copies) : { type: 'serve', node: server.node }
}

/** The manager that can write a checkpoint of the tail. */
export function writerOf({ version: written = 0 }: Versions, copies: readonly CopyCandidate[]): string | undefined {
  const sound = copies.filter(({ state }) => state === 'working' || state === 'restoring')
  const same = sound.filter(({ version }) => version === written)
  // Versioned code may replay the commands of unversioned code if no manager runs that code any more.
  const adopter = written === 0 ? sound[0] : undefined
  return (same.find(({ state }) => state === 'working') ?? same[0] ?? adopter)?.node
}

/** The managers that can write a checkpoint instead of `writer`. A copy with a fault may differ, so it comes last. */
export function fallbackWritersOf(writer: string, copies: readonly CopyCandidate[]): readonly string[] {
  const version = copies.find(({ node }) => node === writer)?.version
  return copies
    .filter((each) => each.node !== writer && each.state === 'working' && each.version === version)
    .sort((a, b) => Number(a.fault !== undefined) - Number(b.fault !== undefined))
    .map(({ node }) => node)
}

/**
 * Moves to the newer version once it has as many copies as the present one. Otherwise a deploy that kills the last old process
 * would leave commands that no copy can replay. A single canary does not take over by itself.
 */
export function chooseUpgrade(record: Versions, copies: readonly CopyCandidate[]): CopyChoice | undefined {
  const running = copies.filter(({ state, isClosing }) => state !== 'stopped' && !isClosing)
  const newer = running.filter(({ version }) => version > (record.version ?? 0))
  const present = running.filter(({ version }) => version === (record.version ?? 0))
  return newer.length >= present.length ? switchTo(record, newer, copies) : undefined
}

function switchTo(record: Versions, targets: readonly CopyCandidate[], copies: readonly CopyCandidate[]): CopyChoice | undefined {
  const { version: written = 0, checkpoint, tailCommands } = record
  // Older code cannot read a checkpoint of newer code.
  const least = Math.max(checkpoint?.version ?? 0, tailCommands > 0 ? written : 0)
  const versions = targets.filter(({ state, version }) => state !== 'stopped' && version !== written && version >= least)
  if (versions.length === 0) return undefined
  const writer = tailCommands > 0 ? writerOf(record, copies) : undefined
  if (tailCommands > 0 && writer === undefined) return undefined
  return { type: 'switch', version: Math.min(...versions.map(({ version }) => version)), writer }
}

function lastResort(copies: readonly CopyCandidate[]): CopyChoice {
  return { type: 'last resort', node: (copies.find(({ state }) => state !== 'stopped') ?? copies[0])?.node }
}
