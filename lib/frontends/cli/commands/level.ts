import type { Command } from 'commander'
import type { LevelObstacle } from '../../../model/level.js'
import type { Level } from '../../../protocol/contract/level.js'
import { type Act, addSharedOptions } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import type { Session } from '../session.js'

export function addLevelCommands(program: Command, act: Act): void {
  const level = program.command('level').description('the feature level that all managers support, for upgrades')
  const add = (name: string, words: string): Command => addSharedOptions(level.command(name).description(words))
  const does = (verb: keyof Level) => act((session) => carryOut(session, verb))
  add('show', 'the level, and which managers keep it from rising').action(does('show'))
  add('hold', 'stay at this level, so that the release before can be put back').action(does('hold'))
  add('release', 'rise as soon as all managers understand the next level; older releases are refused from then on').action(
    does('release'),
  )
}

async function carryOut(session: Session, verb: keyof Level): Promise<ExitCode> {
  const status = await (await session.cluster()).level[verb](session.call)
  const { level, waitsFor, stale } = status
  if (stale) session.output.sayStale()
  session.output.value(status, [`level ${level}`, ...waitsFor.map(obstacleText)], String(level))
  return exitCodes.done
}

function obstacleText({ name, why, version }: LevelObstacle): string {
  if (why === 'held') return `○ ${name} holds it: skein level release`
  return why === 'older' ? `○ ${name} runs ${version}: upgrade it` : `○ ${name} has not said what it runs yet`
}
