/**
 * The files that define a Compose project on its node: the Compose files, `.env`, and what they refer to. No task mounts them, but
 * `skein compose` needs them, so backups and moves take them along. Pure.
 */
import { posix } from 'node:path'
import { modeLabels } from './stack-mode.js'

/** In the order of Compose's preference. */
export const composeNames = ['compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml']
export const overrideNames = ['compose', 'docker-compose'].flatMap((stem) => [`${stem}.override.yml`, `${stem}.override.yaml`])
/** These are always looked for, so that they count without a deploy. */
const usualNames = [...composeNames, ...overrideNames, '.env']
/** Each file costs a backup about a second, and the label is stored with every service. */
const listedMax = 100

type Labels = Readonly<Record<string, string>>

/** The value of the label that lists the other files that a deploy has read in its project directory. Undefined if there are none. */
export function composeFilesLabel(dir: string, read: readonly string[]): string | undefined {
  const names = read.map((path) => posix.relative(dir, path)).filter((name) => isInside(name) && !usualNames.includes(name))
  return names.length === 0 ? undefined : JSON.stringify([...new Set(names)].sort().slice(0, listedMax))
}

/** The paths at which a service's project may have such files. */
export function composeFilesOf(labels: Labels = {}): readonly string[] {
  const dir = labels[modeLabels.dir]
  if (dir === undefined || !posix.isAbsolute(dir)) return []
  return [...usualNames, ...listedIn(labels[modeLabels.files])].map((name) => posix.join(dir, name))
}

/** Anyone who deploys can set the label to anything. */
function listedIn(text = '[]'): readonly string[] {
  try {
    return (JSON.parse(text) as readonly string[]).filter(isInside).slice(0, listedMax)
  } catch {
    return []
  }
}

function isInside(name: string): boolean {
  return name.length <= 1_000 && !name.includes('\0') && name.split('/').every((part) => !['', '.', '..'].includes(part))
}
