/** Implements `openBackup`: lists and fetches the files of an off-site backup, without a cluster. Loaded on first use. */
import { lstat, rm } from 'node:fs/promises'
import { basename, posix, resolve } from 'node:path'
import { codeOf, messageOf, SkeinError } from '../../base/errors.js'
import { rejectNonBooleans } from '../../control/client/workflow.js'
import { sourceOf } from '../../model/data/volume.js'
import { invalidOption, rejectUnknownOptions } from '../../model/options.js'
import { defaultNamespace, inNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import type { BackupFile, BackupPath, FetchedFiles, OpenBackup } from '../../protocol/contract/data/backup-files.js'
import type { ArchiveItem } from '../../runtime/files/apple-double.js'
import { unpackEntries } from '../../runtime/files/copy/index.js'
import { maskWithout } from '../../runtime/files/tar-attributes.js'
import type { ReadEntry } from '../../runtime/files/tar-reader.js'
import { blocksOf } from '../../runtime/files/tar-to-mirror.js'
import { savedPathsOf } from '../backup/off-site/manifest.js'
import type { OpenedBackup } from '../backup/off-site/read-run.js'
import { type Selection, selectedItems, selfContainedItems } from './backup-entries.js'
import { findSavedVolume } from './find-volume.js'
import { archiveOf } from './open-source.js'

export function browse(run: OpenedBackup, signal: AbortSignal | undefined): OpenBackup {
  const { manifest } = run
  const select = (call: string, at: BackupPath): Selection => {
    rejectUnknownOptions(call, at, ['volume', 'namespace', 'path'])
    return selectionOf(run, at, signal)
  }
  return {
    name: run.name,
    startedAt: new Date(manifest.startedAtMs),
    volumes: [
      ...manifest.volumes.map(({ name, namespace, sizeBytes }) => ({ name, ...inNamespace(namespace), sizeBytes })),
      ...savedPathsOf(manifest).map(({ path, namespace, archive }) => ({
        name: path,
        ...inNamespace(namespace),
        sizeBytes: archive.sizeBytes,
      })),
    ],
    async *list(at) {
      const selection = select('backup.list', at)
      const prefix = textOf(selection.top)
      const shown = (path: string): string => posix.join(normalPath(at.path), posix.relative(prefix, textOf(path)))
      let last: BackupFile | undefined
      for await (const { entry } of selectedItems(selection)) {
        const { type, mode, uid, gid, sizeBytes, modifiedUs, link } = entry
        const path = shown(entry.path)
        if (last !== undefined && last.path !== path) yield last
        const to = type === 'hard-link' ? { link: shown(link) } : type === 'link' && { link: textOf(link) }
        last = { path, type, sizeBytes, mode, uid, gid, modifiedAt: new Date(modifiedUs / 1000), ...to }
      }
      if (last !== undefined) yield last
    },
    async *read(at) {
      let isRead = false
      for await (const { entry, read } of selfContainedItems(select('backup.read', at))) {
        const name = at.path ?? at.volume
        if (entry.type !== 'file') throw invalidOption('path', `path: ${name} is not a regular file; fetch it to a folder`, name)
        if (isRead) throw invalidOption('path', `path: ${name} changed during the backup; fetch it to a file`, name)
        isRead = true
        // The blocks of holes share one buffer, which the caller must not get.
        for await (const [, bytes] of blocksOf(read, entry.sizeBytes)) yield Buffer.from(bytes)
      }
    },
    async fetch(at, target, o = {}) {
      rejectUnknownOptions('backup.fetch', o, ['overwrite'])
      rejectNonBooleans('backup.fetch', { overwrite: o.overwrite })
      if (typeof target !== 'string' || target === '') throw invalidOption('target', 'target: expected a path', target)
      return await fetchTo(select('backup.fetch', at), resolve(target), o.overwrite === true)
    },
  }
}

function selectionOf(run: OpenedBackup, at: BackupPath, signal: AbortSignal | undefined): Selection {
  const { volume: name, namespace = defaultNamespace } = at
  if (typeof name !== 'string') throw invalidOption('volume', 'volume: expected the name of a volume', name)
  const path = normalPath(at.path)
  const topOf = (prefix: string): string => Buffer.from(posix.join('0', prefix, path).replace(/\/$/, '')).toString('latin1')
  const notFound = () =>
    new SkeinError('ERR_SKEIN_NOT_FOUND', `the backup ${run.name} has no ${path} in ${name}`, { kind: 'file', ref: path })
  const files = savedPathsOf(run.manifest).find((each) => namespaceOf(each) === namespace && each.path === name)
  if (files !== undefined) return { archive: () => run.files(files, signal), top: topOf(''), mayBeScattered: false, notFound }
  const [volume, holder] = findSavedVolume(run.manifest, namespace, name)
  return {
    archive: () => archiveOf(run, holder, signal),
    // A directory inside another one is part of that one's archive.
    top: topOf(sourceOf(volume.binding).slice(sourceOf(holder.binding).length)),
    mayBeScattered: holder.isOutput === true,
    notFound,
  }
}

/** Relative to the top of the volume, which is `.`. */
function normalPath(path: unknown = '.'): string {
  const names = typeof path === 'string' ? path.split('/').filter((name) => name !== '' && name !== '.') : undefined
  if (names === undefined || names.includes('..')) throw invalidOption('path', 'path: expected a path inside the volume', path)
  return names.join('/') || '.'
}

function textOf(path: string): string {
  return Buffer.from(path, 'latin1').toString()
}

async function fetchTo(selection: Selection, target: string, overwrite: boolean): Promise<FetchedFiles> {
  const checkTarget = async (): Promise<boolean> => {
    const isFree = (await lstat(target).catch(() => undefined)) === undefined
    if (isFree || overwrite) return isFree
    const message = `${target} exists already; choose another target, or replace its files with --force (in code, overwrite)`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'file', name: target })
  }
  await checkTarget()
  /** Whether this call creates the target. Undefined until the first entry, which may be many minutes into the archive. */
  let isNew: boolean | undefined
  const name = basename(target) || 'backup'
  const moved = (path: string): string => Buffer.from(name).toString('latin1') + path.slice(selection.top.length)
  let [files, sizeBytes, hasAttributes] = [0, 0, false]
  async function* entries(): AsyncGenerator<ReadEntry> {
    for await (const item of selfContainedItems(selection)) {
      isNew ??= await checkTarget()
      if (item.entry.type !== 'directory' && item.entry.type !== 'pipe') files++
      sizeBytes += item.entry.sizeBytes
      hasAttributes ||= item.entry.attributes !== undefined
      yield localEntryOf(item, moved)
    }
  }
  try {
    const pipes = await unpackEntries(entries(), name, target)
    const warnings = [
      ...(pipes.length > 0 ? [`named pipes are left out: ${pipes.length}`] : []),
      ...(hasAttributes ? ['ACLs and extended attributes are left out; restore the volume under another name to keep them'] : []),
    ]
    return { target, files, sizeBytes, warnings }
  } catch (cause) {
    // Half a folder would look like a whole one, and would block the next attempt. A file appears only when it is complete.
    if (isNew && (await lstat(target).catch(() => undefined))?.isDirectory()) await rm(target, { recursive: true, force: true })
    if (cause instanceof SkeinError || codeOf(cause) === undefined) throw cause
    throw new SkeinError('ERR_SKEIN_STORAGE', `${target} cannot be written: ${messageOf(cause)}`, { file: target }, { cause })
  }
}

function localEntryOf({ entry, read }: ArchiveItem, moved: (path: string) => string): ReadEntry {
  const { type, path, link, mode, attributes } = entry
  return {
    ...read,
    path: moved(path),
    type: type === 'pipe' ? 'other' : type,
    link: type === 'hard-link' ? moved(link) : link,
    mode: mode & maskWithout(attributes),
  }
}
