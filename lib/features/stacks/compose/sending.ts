/**
 * Finds the local paths of a stack that may be uploaded ("sent") to the nodes: relative bind mounts, those marked with
 * `x-skein-send`, and `x-skein-files`. The deploy makes the final decision, because it can see the disk and the cluster. Pure.
 */

import { isWindowsPath, prefixOf, relative } from '../../../base/paths.js'
import type { Mount } from '../../../model/data/mount.js'
import type { StackPath } from '../../../model/stacks/loaded-stack.js'
import type { Place } from '../../../model/stacks/note.js'
import { type Diagnostics, recordError } from './diagnostics.js'
import { readFlag, type YamlField } from './fields.js'
import { type InlineFiles, notEnclosedMessage } from './inline-files.js'
import { fieldAt, omitUndefined } from './readers.js'
import type { FileContext } from './service/file-context.js'
import { valueBytes } from './source/budget.js'
import { entryOf, isNothing } from './source/source.js'

interface Sender {
  readonly name: string
  readonly field: YamlField
  readonly declared: { readonly 'x-skein-send'?: boolean; readonly 'x-skein-files'?: string }
}

/** What the file says about a bind mount, beyond the mount itself. */
const bindDetails = new WeakMap<
  Mount,
  Pick<StackPath, 'send' | 'files'> & { readonly isRelative: boolean; readonly isShort: boolean }
>()

/**
 * Records how a bind mount was written. Returns true if the stack was passed as text together with this mount's files, and they
 * may be uploaded.
 */
export function recordBind(
  mount: Mount & { readonly source: string },
  field: YamlField,
  context: FileContext,
  diagnostics: Diagnostics,
): boolean {
  const source = field.source.kind === 'map' ? entryOf(field.source, 'source')?.value : field.source
  const setting = entryOf(field.source, 'x-skein-send')?.value
  const send =
    setting === undefined || isNothing(setting)
      ? undefined
      : readFlag({ ...fieldAt(field, 'x-skein-send'), source: setting }, diagnostics)
  const files = context.inlineFiles && enclosedAt(mount.source, context.inlineFiles, field, diagnostics)
  const isRelative = source?.kind === 'scalar' && !/^[/~]/.test(source.text) && !isWindowsPath(source.text)
  bindDetails.set(mount, { isShort: field.source.kind === 'scalar', isRelative, ...omitUndefined({ send, files }) })
  return files !== undefined && send !== false
}

export function isShortBind(mount: Mount): boolean {
  return bindDetails.get(mount)?.isShort === true
}

/**
 * The service's candidates for upload. `files` is set only for a stack passed as text: the contents that came with it, or null if
 * there are none.
 */
export function pathsOf(
  { name: service, field, declared }: Sender,
  mounts: readonly Mount[],
  context: FileContext,
  diagnostics: Diagnostics,
) {
  const { dir, inlineFiles } = context
  const pathOf = (path: string) => ({ service, path, name: relative(dir, path) || '.' })
  const paths = mounts.flatMap((mount): StackPath[] => {
    const details = bindDetails.get(mount)
    if (mount.type !== 'bind' || details === undefined || !(details.isRelative || details.send)) return []
    // Without a directory, there is no path on the nodes to fall back to.
    const send = inlineFiles?.hasDirectory === false ? true : (details.send ?? declared['x-skein-send'])
    const files = inlineFiles && (details.files ?? null)
    return [{ ...pathOf(mount.source), target: mount.target, ...omitUndefined({ send }), ...(files !== undefined && { files }) }]
  })
  const code = declared['x-skein-files']
  if (code === undefined) return paths
  const at = fieldAt(field, 'x-skein-files')
  const files = inlineFiles && enclosedAt(code, inlineFiles, at, diagnostics)
  if (inlineFiles !== undefined && files === undefined)
    recordError(at, `${code} cannot be read (${notEnclosedMessage})`, diagnostics)
  return [...paths, { ...pathOf(code), ...(inlineFiles && { files: files ?? null }) }]
}

/** Among the files that were passed with a stack's text, the one at this path, or those below it. */
function enclosedAt(
  path: string,
  { root, files }: InlineFiles,
  at: Place,
  diagnostics: Diagnostics,
): NonNullable<StackPath['files']> | undefined {
  diagnostics.budget.spend(valueBytes * files.size, at)
  const prefix = path.endsWith('/') ? path : `${path}/`
  if (!prefix.startsWith(prefixOf(root))) return files.get(path)
  const inside = [...files].filter(([each]) => each.startsWith(prefix))
  if (inside.length === 0) return files.get(path)
  return Object.fromEntries(inside.map(([each, bytes]) => [each.slice(prefix.length), bytes]))
}
