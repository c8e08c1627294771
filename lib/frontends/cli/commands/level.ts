/**
 * `skein level`: shows and controls the feature level. It rises automatically once all managers are upgraded, unless it is held
 * to keep a downgrade possible.
 */

import type { Command } from 'commander'
import type { LevelObstacle } from '../../../model/level.js'
import type { Level } from '../../../protocol/contract/level.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import type { CliSession } from '../session.js'

export function addLevelCommands(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein level show', 'skein level hold', 'skein level release'])
  const level = program.command('level').description('manage the cluster feature level during upgrades')
  const add = (name: string, description: string): Command => addSharedOptions(level.command(name).description(description))
  const actionFor = (method: keyof Level) => withSession((session) => runLevelCommand(session, method))
  add('show', 'show the feature level and which managers prevent it from being raised').action(actionFor('show'))
  add('hold', 'hold the current feature level so that you can downgrade to the previous release').action(actionFor('hold'))
  add('release', 'raise the feature level once all managers support the next one; older releases are then rejected').action(
    actionFor('release'),
  )
}

async function runLevelCommand(session: CliSession, method: keyof Level): Promise<ExitCode> {
  const status = await (await session.cluster()).level[method](session.call)
  const { level, waitsFor, stale } = status
  if (stale) session.output.printStale()
  session.output.value(status, [`level ${level}`, ...waitsFor.map(obstacleText)], String(level))
  return exitCodes.done
}

function obstacleText({ name, why, version }: LevelObstacle): string {
  if (why === 'held') return `○ ${name} holds it: skein level release`
  return why === 'older' ? `○ ${name} runs ${version}: upgrade it` : `○ ${name} has not reported its version yet`
}
