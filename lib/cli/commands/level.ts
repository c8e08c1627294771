import type { Command } from 'commander'
import type { Node } from '../../contract/nodes.js'
import { findLevel, holdLabel, type LevelObstacle } from '../../model/level.js'
import { type Act, addSharedOptions } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import type { Session } from '../session.js'

export function addLevelCommands(program: Command, act: Act): void {
  const level = program.command('level').description('the feature level that all managers support, for upgrades')
  const add = (name: string, words: string): Command => addSharedOptions(level.command(name).description(words))
  add('show', 'the level, and which managers keep it from rising').action(act(show))
  add('hold', 'stay at this level, so that the release before can be put back').action(act(hold))
  add('release', 'rise as soon as all managers understand the next level; older releases are refused from then on').action(
    act(release),
  )
}

async function show(session: Session): Promise<ExitCode> {
  const cluster = await session.cluster()
  const { level = 1 } = await cluster.clusterStatus(session.call)
  const { items, stale } = await cluster.nodes.list(session.call)
  if (stale) session.output.sayStale()
  const finding = findLevel({ level }, items)
  const waitsFor = finding.type === 'stay' ? finding.because : []
  const text = [`level ${level}`, ...waitsFor.map(obstacleText)]
  session.output.value({ level, waitsFor, ...(stale && { stale }) }, text, String(level))
  return exitCodes.done
}

function obstacleText({ name, why, version }: LevelObstacle): string {
  if (why === 'held') return `○ ${name} holds it: skein level release`
  return why === 'older' ? `○ ${name} runs ${version}: upgrade it` : `○ ${name} has not said what it runs yet`
}

/** Labels every manager, so that the hold survives the removal of any one of them. */
async function hold(session: Session): Promise<ExitCode> {
  const { level = 1 } = await (await session.cluster()).clusterStatus(session.call)
  await labelManagers(session, String(level))
  return await show(session)
}

async function release(session: Session): Promise<ExitCode> {
  await labelManagers(session, null)
  return await show(session)
}

async function labelManagers(session: Session, value: string | null): Promise<void> {
  const { nodes } = await session.cluster()
  const isDone = ({ labels }: Node): boolean => (labels[holdLabel] ?? null) === value
  for (const node of (await nodes.list(session.call)).items) {
    if (node.role === 'manager' && !isDone(node)) await nodes.label(node.id, { [holdLabel]: value }, session.call)
  }
}
