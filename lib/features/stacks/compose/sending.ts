/** Finds the paths of a stack that may travel to the nodes. The deploy decides, because it knows the disk and the cluster. Pure. */

import { isWindowsPath, prefixOf, relative } from '../../../base/paths.js'
import type { Mount } from '../../../model/data/mount.js'
import type { StackPath } from '../../../model/stacks/loaded-stack.js'
import type { Place } from '../../../model/stacks/note.js'
import { type Diagnostics, recordError } from './diagnostics.js'
import { type Enclosure, notEnclosedMessage } from './enclosure.js'
import { type Field, readFlag } from './fields.js'
import { defined, fieldAt } from './readers.js'
import type { FileContext } from './service/file-context.js'
import { valueBytes } from './source/budget.js'
import { entryOf, isNothing } from './source/source.js'

interface Sender {
  readonly name: string
  readonly field: Field
  readonly declared: { readonly 'x-skein-send'?: boolean; readonly 'x-skein-files'?: string }
}

/** What the file says about a bind mount, beyond the mount itself. */
const bindDetails = new WeakMap<
  Mount,
  Pick<StackPath, 'send' | 'files'> & { readonly isRelative: boolean; readonly isShort: boolean }
>()

/** Records how a bind mount was written. Returns whether its files came with the text. */
export function recordBind(
  mount: Mount & { readonly source: string },
  field: Field,
  context: FileContext,
  diagnostics: Diagnostics,
): boolean {
  const source = field.source.kind === 'map' ? entryOf(field.source, 'source')?.value : field.source
  const setting = entryOf(field.source, 'x-skein-send')?.value
  const send =
    setting === undefined || isNothing(setting)
      ? undefined
      : readFlag({ ...fieldAt(field, 'x-skein-send'), source: setting }, diagnostics)
  const files = context.enclosure && enclosedAt(mount.source, context.enclosure, field, diagnostics)
  const isRelative = source?.kind === 'scalar' && !/^[/~]/.test(source.text) && !isWindowsPath(source.text)
  bindDetails.set(mount, { isShort: field.source.kind === 'scalar', isRelative, ...defined({ send, files }) })
  return files !== undefined && send !== false
}

export function isShortBind(mount: Mount): boolean {
  return bindDetails.get(mount)?.isShort === true
}

export function pathsOf(
  { name: service, field, declared }: Sender,
  mounts: readonly Mount[],
  context: FileContext,
  diagnostics: Diagnostics,
) {
  const { dir, enclosure } = context
  const pathOf = (path: string) => ({ service, path, name: relative(dir, path) || '.' })
  const paths = mounts.flatMap((mount): StackPath[] => {
    const details = bindDetails.get(mount)
    if (mount.type !== 'bind' || details === undefined || !(details.isRelative || details.send)) return []
    // Without a directory, there is no path on the nodes to fall back to.
    const send = enclosure?.hasDirectory === false ? true : (details.send ?? declared['x-skein-send'])
    const files = enclosure && (details.files ?? null)
    return [{ ...pathOf(mount.source), target: mount.target, ...defined({ send }), ...(files !== undefined && { files }) }]
  })
  const code = declared['x-skein-files']
  if (code === undefined) return paths
  const at = fieldAt(field, 'x-skein-files')
  const files = enclosure && enclosedAt(code, enclosure, at, diagnostics)
  if (enclosure !== undefined && files === undefined)
    recordError(at, `${code} cannot be read (${notEnclosedMessage})`, diagnostics)
  return [...paths, { ...pathOf(code), ...(enclosure && { files: files ?? null }) }]
}

/** The file at a path, or the files below it. */
function enclosedAt(
  path: string,
  { root, files }: Enclosure,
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
