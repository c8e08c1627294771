/**
 * `skein raft`: verifies, dumps or recovers the Raft log in the data directory of a stopped manager. It works on the files, and
 * contacts no cluster.
 */

import { basename, resolve } from 'node:path'
import type { Command } from 'commander'
import { formatMemory } from '../../../base/text/size-text.js'
import type { DumpLine, DumpOptions, RaftDirReport } from '../../../peer/offline/inspect-raft.js'
import type { RaftDirRecovery } from '../../../peer/offline/raft-recovery.js'
import { formatOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { count } from '../flags.js'
import { addExamples } from '../help/examples.js'
import { printable } from '../print/print.js'
import { type CliSession, passphraseIn } from '../session.js'

export function addRaftCommands(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein raft verify .skein', 'skein raft dump .skein --from 100 --to 120', 'skein raft recover .skein'])
  const raft = program.command('raft').description('inspect or recover the Raft log of a stopped manager')
  const add = (usage: string, description: string): Command =>
    raft
      .command(usage)
      .description(description)
      .argument('<dir>', 'data directory of a stopped manager')
      .addOption(formatOption())
  add('verify', 'verify all log segments and snapshots; exits 1 if a peer could not start from them').action(withSession(verify))
  add('dump', 'print the log, one record per line; set SKEIN_PASSPHRASE to decrypt the log of a locked manager')
    .option('--from <index>', 'first log index to print', count)
    .option('--to <index>', 'last log index to print', count)
    .action(withSession(dump))
  add('recover', 'recover from permanent loss of quorum by making this manager the only voter (a dry run without --yes)')
    .option('--yes', 'perform the recovery')
    .action(withSession(recover))
}

async function verify(session: CliSession, dir: string): Promise<ExitCode> {
  const { verifyRaftDir } = await import('../../../peer/offline/inspect-raft.js')
  const report = await verifyRaftDir(resolve(session.deps.cwd, dir))
  session.output.value(report, verifyText(report), report.dir)
  return report.damage.length === 0 ? exitCodes.done : exitCodes.failed
}

function verifyText({ dir, segments, snapshots, hardState, lastIndex, lastTerm, damage }: RaftDirReport): readonly string[] {
  const lines = [`log in ${dir}`]
  for (const { file, records, entries, first, last, sizeBytes, tail } of segments) {
    const range =
      first === undefined || last === undefined
        ? 'no entries'
        : `${entries} entries, ${first.index} (term ${first.term}) to ${last.index} (term ${last.term})`
    const status =
      tail === 'torn' ? 'torn: the last write is incomplete and was never acknowledged; the next start discards it' : tail
    lines.push(
      `  ${tail === 'damaged' ? '✖' : '✔'} ${basename(file)}  ${records} records, ${range}, ${formatMemory(sizeBytes)}, ${status}`,
    )
  }
  for (const { index, term, state, chunks, sizeBytes } of snapshots) {
    lines.push(`  ○ snapshot at ${index} (term ${term})  ${state}, ${chunks} chunks, ${formatMemory(sizeBytes)}`)
  }
  if (hardState !== undefined) {
    const { term, vote, commit } = hardState
    lines.push(
      `term ${term}, voted for ${vote === 0 ? 'nobody' : vote}, committed ${commit}, last entry ${lastIndex} (term ${lastTerm})`,
    )
  }
  for (const { file, offset, why, lost, remedy } of damage) {
    lines.push(`✖ ${file}${offset === undefined ? '' : ` at offset ${offset}`}: ${why}`)
    lines.push(`  lost: ${lost}`, `  remedy: ${remedy}`)
  }
  if (damage.length === 0) lines.push('✔ a peer can start on it')
  return lines
}

async function dump(session: CliSession, dir: string, range: DumpOptions): Promise<ExitCode> {
  const { dumpRaftDir } = await import('../../../peer/offline/inspect-raft.js')
  const lines = await dumpRaftDir(resolve(session.deps.cwd, dir), { ...range, passphrase: passphraseIn(session.deps) })
  if (session.output.options.format === 'json') session.output.value(lines, '', '')
  else for (const line of lines) session.output.line(line, dumpText(line))
  const encrypted = lines.filter(({ type }) => type === 'sealed')
  if (encrypted.length > 0)
    session.output.print(`${encrypted.length} commands are encrypted; to decrypt them, ${encrypted[0]?.remedy}`)
  return exitCodes.done
}

interface RecoverFlags {
  readonly yes?: boolean
}

async function recover(session: CliSession, dir: string, { yes = false }: RecoverFlags): Promise<ExitCode> {
  const { planRaftDirRecovery, recoverRaftDir } = await import('../../../peer/offline/raft-recovery.js')
  const path = resolve(session.deps.cwd, dir)
  const report = await (yes ? recoverRaftDir : planRaftDirRecovery)(path, { passphrase: passphraseIn(session.deps) })
  session.output.value(report, recoverText(report), report.dir)
  return exitCodes.done
}

/** At most this many entries are listed. The rest are only counted. */
const tailLinesMax = 20

function recoverText({ dir, id, clusterId, members, removed, managers, ...log }: RaftDirRecovery): readonly string[] {
  const { commitIndex, lastIndex, term, becomesCommitted, state } = log
  const isDone = state === 'done'
  const lines = [
    `log in ${dir}: raft id ${id} of cluster ${clusterId}`,
    `voters ${members.voters.join(' ')}${members.learners.length === 0 ? '' : `, learners ${members.learners.join(' ')}`}`,
    `${isDone ? 'removed' : 'to be removed'} permanently: raft ids ${removed.join(' ')}`,
  ]
  for (const { name, node, address, raftId } of managers) {
    lines.push(printable(`  manager ${name} (${node}) at ${address}, raft id ${raftId ?? 'none'}`))
  }
  lines.push(`entries up to ${commitIndex} are known to be committed; the log ends at ${lastIndex}`)
  if (becomesCommitted.length > 0) {
    lines.push(`${becomesCommitted.length} more ${isDone ? 'became' : 'become'} committed, whether or not a majority had them:`)
    for (const line of becomesCommitted.slice(0, tailLinesMax)) lines.push(`  ${dumpText(line)}`)
    if (becomesCommitted.length > tailLinesMax) lines.push(`  and ${becomesCommitted.length - tailLinesMax} more`)
  }
  lines.push('data that only the lost managers had cannot be recovered')
  if (isDone) {
    lines.push(
      `✔ raft id ${id} is the only voter, from term ${term} on. Start this manager, then let new ones join from empty directories;`,
      '  never start a removed one again on its old directory',
    )
  } else {
    lines.push(
      `nothing was changed. Only if the others are permanently lost: repeating this command with --yes makes raft id ${id} the only voter, in term ${term}`,
    )
  }
  return lines
}

function dumpText({
  file,
  offset,
  type,
  index,
  term,
  sizeBytes,
  replaced,
  ops,
  change,
  vote,
  commit,
  voters,
  learners,
}: DumpLine): string {
  const parts = [`${basename(file)}:${offset}`]
  if (index !== undefined) parts.push(String(index))
  if (term !== undefined) parts.push(`term ${term}`)
  parts.push(type)
  if (sizeBytes !== undefined) parts.push(`${sizeBytes} B`)
  if (vote !== undefined) parts.push(`vote ${vote}`, `commit ${commit}`)
  if (voters !== undefined) parts.push(`voters ${voters.join(' ')}`)
  if (learners !== undefined && learners.length > 0) parts.push(`learners ${learners.join(' ')}`)
  if (change !== undefined) parts.push(change)
  if (ops !== undefined) parts.push(ops.join('; '))
  if (replaced === true) parts.push('(replaced later)')
  return printable(parts.join('  '))
}
