/**
 * Chooses a stack's name and its "reading", or dialect: whether its files are parsed by the rules of `docker stack deploy` or of
 * `docker compose`. The two can differ in the name, the variables and how files are merged. A deployed stack keeps its reading,
 * so that upgrading skein does not change it. The mode is a separate choice, of how the services run. Pure.
 */

import { SkeinError } from '../../../base/errors.js'
import type { StackMode, StackModeInfo } from '../../../model/stacks/stack-mode.js'

export interface DialectOptions {
  readonly mode?: StackMode | undefined
  /** Overrides the reading with which the stack was deployed. */
  readonly reading?: StackMode | undefined
  /** The command is `skein compose`. */
  readonly isCompose?: boolean | undefined
}

/** The stack name and the mode that the files yield in one reading. */
export interface DialectCandidate {
  readonly name: string
  readonly mode?: StackMode | undefined
}

export interface DeployedDialect extends StackModeInfo {
  /** The stack's services have been removed, and only its history is left. */
  readonly isDown: boolean
}

export interface DialectChoice {
  readonly name: string
  readonly reading: StackMode
  /** The mode of the deploy, unless its option or the running services decide. */
  readonly mode: StackMode | undefined
  /** The Compose project name. A deployed stack that records one was read by Compose's rules. */
  readonly project: string
}

/**
 * @param deployed The stacks that have the names of the candidates.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION if the files may mean either of two stacks
 */
export function chooseReading(
  files: Readonly<Record<StackMode, DialectCandidate>>,
  deployed: ReadonlyMap<string, DeployedDialect>,
  dialectOptions: DialectOptions,
): DialectChoice {
  const { swarm, compose } = files
  const [underSwarmName, underComposeName] = [deployed.get(swarm.name), deployed.get(compose.name)]
  const written = dialectOptions.isCompose ? compose.mode : swarm.mode
  const isInMode = (dialectOptions.mode ?? written) === 'compose'
  const wantsCompose =
    dialectOptions.reading === undefined ? dialectOptions.isCompose || isInMode : dialectOptions.reading === 'compose'
  const followsCompose =
    wantsCompose || (dialectOptions.reading === undefined && (underSwarmName?.project ?? underComposeName?.project) !== undefined)
  // The stack under Swarm's name is taken to be this one, unless it was deployed as a different Compose project.
  const keepsName =
    underSwarmName !== undefined &&
    (underSwarmName.project === undefined || underSwarmName.project.toLowerCase() === compose.name.toLowerCase())
  if (keepsName && swarm.name !== compose.name && underComposeName?.project !== undefined) {
    const hint = dialectOptions.isCompose ? 'choose one with -p' : 'name the one that you mean'
    const message = `these files may be the stack ${swarm.name} or, as Compose names it, ${compose.name}, and both exist; ${hint}`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'stack' })
  }
  const name = followsCompose && !keepsName ? compose.name : swarm.name
  const found = deployed.get(name)
  const isComposeRead = found === undefined ? followsCompose : found.project !== undefined || (isInMode && found.mode === 'swarm')
  const reading = dialectOptions.reading ?? (isComposeRead ? 'compose' : 'swarm')
  const mode =
    written ??
    files[reading].mode ??
    (dialectOptions.mode === undefined ? impliedMode(found, underSwarmName, dialectOptions) : undefined)
  return { name, reading, mode, project: found?.project ?? compose.name }
}

function impliedMode(
  found: DeployedDialect | undefined,
  namesake: DeployedDialect | undefined,
  { isCompose }: DialectOptions,
): StackMode | undefined {
  if (found?.isDown === false) return undefined
  if (isCompose) return found?.mode ?? 'compose'
  return (found ?? namesake)?.mode === 'compose' ? 'compose' : undefined
}
