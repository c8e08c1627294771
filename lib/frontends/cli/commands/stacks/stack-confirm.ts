/**
 * Shows what `skein deploy` will change, and prompts for confirmation and for the stack's mode, which decides whether the file
 * gets Docker Compose's or Swarm's defaults.
 */

import { SkeinError } from '../../../../base/errors.js'
import { commandText } from '../../../../base/text/command-text.js'
import { formatMemory } from '../../../../base/text/size-text.js'
import { type StackMode, stackModes } from '../../../../model/stacks/stack-mode.js'
import type { StackDiff } from '../../../../protocol/contract/stacks.js'
import { printable } from '../../print/print.js'
import { settingDifferences } from '../../service-spec/differences.js'
import type { CliSession } from '../../session.js'

/** Returns whether to go on. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION if there is no terminal to ask on */
export async function confirm(
  { deps, output }: CliSession,
  diff: StackDiff,
  { yes = false }: { readonly yes?: boolean },
): Promise<boolean> {
  const name = diff.stack
  const lines = changeLines(diff)
  output.print(
    lines.length === 0 ? `stack ${name}: nothing changes` : [`stack ${name} will change:`, ...lines.map((line) => `  ${line}`)],
  )
  if (yes || lines.length === 0) return true
  if (!deps.isTyped) {
    const message = 'there is no terminal to ask on; add --yes to deploy; nothing was changed'
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'yes' })
  }
  deps.stderr.write('Deploy? [y/N] ')
  return /^y(?:es)?$/i.test(new TextDecoder().decode(await deps.readStdin({ line: true })).trim())
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for an answer that names no mode */
export async function promptForMode({ deps }: CliSession): Promise<StackMode> {
  deps.stderr.write('Which mode, compose or swarm? [swarm] ')
  const answer = new TextDecoder()
    .decode(await deps.readStdin({ line: true, keepsOpen: true }))
    .trim()
    .toLowerCase()
  const mode = answer === '' ? 'swarm' : stackModes.find((each) => each.startsWith(answer))
  if (mode !== undefined) return mode
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'expected compose or swarm; nothing was changed', { option: 'mode' })
}

/** The images, files, networks, secrets and configs that a deploy adds or changes. */
export function definitionLines(diff: StackDiff): readonly string[] {
  return [
    ...diff.builds.map(({ service, context }) => `+ image of ${service}, built from ${context}`),
    ...diff.files.flatMap(({ path, services, action, sizeBytes = 0, count }) =>
      action === 'send'
        ? `+ send ${path} to ${services.join(', ')}: ${count} ${count === 1 ? 'file' : 'files'}, ${formatMemory(sizeBytes)}`
        : [],
    ),
    ...diff.definitions.map(({ kind, action, name, subnet }) =>
      action === 'create' ? `+ ${kind} ${name}${subnet ? `: routed, subnet ${subnet}` : ''}` : `~ ${kind} ${name}: labels`,
    ),
  ]
}

export function restartLines({ restarts }: StackDiff): readonly string[] {
  return restarts.map(({ service, causes, volumes }) => {
    const why = causes.length === 0 ? ' if its build gives a new image' : `, because ${causes.join(', and ')}`
    return printable(`! ${service} restarts${why}${volumes.length === 0 ? '' : `; it has volumes at ${volumes.join(', ')}`}`)
  })
}

function changeLines(diff: StackDiff): readonly string[] {
  return [
    ...definitionLines(diff),
    ...diff.create.map(({ name, task }) => {
      // A build without `image` names its image after the service.
      const isUnnamed = task.image === name && diff.builds.some(({ service }) => service === name)
      return `+ ${name}: ${isUnnamed ? 'the image that is built' : (task.image ?? commandText(task.command ?? []))}`
    }),
    ...diff.update.flatMap(({ current, spec }) => [
      `~ ${spec.name}`,
      ...settingDifferences(current.spec, spec).map(({ text }) => `    ${text}`),
    ]),
    ...diff.remove.map(({ name }) => `- ${name}`),
    ...restartLines(diff),
  ]
}
