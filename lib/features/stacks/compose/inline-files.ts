/**
 * Support for a stack that is passed as YAML text instead of being read from disk. It can use only the files that were passed
 * ("enclosed") with it, and may have no project directory.
 */

import { prefixOf, relative, resolve } from '../../../base/paths.js'
import { decodeCommented } from '../../../base/text/decode-text.js'
import type { StackBuild } from '../../../model/stacks/build-settings.js'
import type { Place } from '../../../model/stacks/note.js'
import { type Diagnostics, recordError, warnAt } from './diagnostics.js'
import { valueBytes } from './source/budget.js'

export interface InlineFiles {
  /** The directory against which relative paths are resolved: the caller's `dir`, or a placeholder. It is never read. */
  readonly root: string
  /** By absolute path. */
  readonly files: ReadonlyMap<string, Uint8Array>
  /** True if `root` is a directory on the nodes. */
  readonly hasDirectory: boolean
}

/** The code of the error for a file that did not come with the text. */
export const notEnclosed = 'NOT_ENCLOSED'
export const notEnclosedMessage = 'it is not among the `files` that came with the text'

/** Rejects a relative path on the nodes if there is no directory for it to start at, and returns whether it did. */
export function lacksDirectory(path: string, at: Place, inlineFiles: InlineFiles | undefined, diagnostics: Diagnostics): boolean {
  if (inlineFiles === undefined || path.startsWith('/')) return false
  if (/^~(?:\/|$)/.test(path)) {
    recordError(
      at,
      `${path} starts at a home directory; pass HOME in \`env\`, or use a named volume or an absolute path`,
      diagnostics,
    )
    return true
  }
  if (inlineFiles.hasDirectory) return false
  const hint = 'use a named volume or an absolute path, or pass `dir`'
  recordError(at, `${path} is relative, and a stack that is given as text has no directory; ${hint}`, diagnostics)
  return true
}

/** Gives a build its files and its Dockerfile, so that it needs no disk. Without a Dockerfile, a named image is pulled instead. */
export function enclosedBuild(
  build: StackBuild,
  at: Place,
  { root, files }: InlineFiles,
  diagnostics: Diagnostics,
): StackBuild | undefined {
  const { context, dockerfile = 'Dockerfile', dockerfileInline, hasImage } = build
  const path = resolve(context, dockerfile)
  const data = files.get(path)
  if (dockerfileInline === undefined && data === undefined) {
    const reason = `${path} cannot be read (${notEnclosedMessage})`
    return hasImage
      ? warnAt(at, `${reason}; the image is pulled instead`, diagnostics)
      : recordError(at, `${reason}; add it, or give \`image\``, diagnostics)
  }
  const text = dockerfileInline ?? decodeCommented(data as Uint8Array)
  if (typeof text !== 'string') return recordError(at, `${dockerfile} ${text.why}`, diagnostics)
  const prefix = prefixOf(context)
  const inside = [...files].filter(([each]) => each.startsWith(prefix))
  // Each build scans all files, so charge that against the limit on the parser's work.
  diagnostics.budget.spend(valueBytes * files.size, at)
  return {
    ...build,
    context: relative(root, context) || '.',
    dockerfileInline: text,
    files: Object.fromEntries(inside.map(([each, bytes]) => [each.slice(prefix.length), bytes])),
  }
}
