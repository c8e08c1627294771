/**
 * Where the cluster keeps the data of a stack file's relative bind mount, such as `./data`, when tasks cannot mount that folder
 * directly, and how a user gets it back. There are three places: a named volume, a directory under `/var/lib/skein-data`, or a
 * writable copy of uploaded files, which has a virtual path (`copyPathOf`). A binding is the name under which the cluster tracks
 * the data. Pure.
 */

import { posix } from 'node:path'
import { copyNameOf, copyPathOf, isCopyPath } from '../data/files.js'
import { shellName } from '../data/volume.js'

/** A namespace's volume for a folder. Doubling the dots keeps `a/b` and `a.b` apart. */
export function dataVolumeOf(stack: string, path: string): string {
  return `${stack}_dir.${path.replaceAll('.', '..').replaceAll('/', '.')}`
}

/** The node's directory for a folder of a temporary checkout. It lies outside the peer's directory, which `server rm` deletes. */
export function durablePathOf(stack: string, path: string, namespace?: string): string {
  const segments = path.split('/').map((each) => (each === '..' ? '%2e%2e' : each))
  return posix.join('/var/lib/skein-data', namespace === undefined ? stack : `${namespace}.${stack}`, ...segments)
}

/**
 * The reverse lookup: the folder, such as `./data`, whose data is at `source` in one of the three places. Undefined for any other
 * source.
 */
export function folderOfCopy(stack: string, source: string, namespace?: string): string | undefined {
  const below = (root: string) => (`${source}/`.startsWith(`${root}/`) ? source.slice(root.length + 1) : undefined)
  const prefix = dataVolumeOf(stack, '')
  const path = source.startsWith(prefix)
    ? source.slice(prefix.length).replace(/\.\.?/g, (dots) => (dots === '.' ? '/' : '.'))
    : (below(copyPathOf(copyNameOf(stack, '.')))?.replace(/(?:%[\da-f]{2})+/g, unescaped) ??
      below(durablePathOf(stack, '.', namespace))?.replaceAll('%2e%2e', '..'))
  return path === undefined || /^\.\.(?:\/|$)/.test(path) ? path : `./${path}`
}

function unescaped(bytes: string): string {
  return Buffer.from(bytes.replaceAll('%', ''), 'hex').toString()
}

/**
 * The shell command that replaces a local folder with the cluster's copy, and keeps the old folder as a numbered backup.
 * Unpacking over the old files would leave behind those that tasks have deleted, such as a database's journal.
 */
export function bringBackCommand(folder: string, binding: string, namespace?: string): string {
  const archive = 'skein-export.tar'
  const content = 'skein-content'
  const parent = posix.dirname(folder)
  const unpack = `tar -xpf ${archive} --numeric-owner`
  const holdsProject = /^[./]+$/.test(folder)
  return [
    `skein volume export ${shellName(binding)} ${archive}${namespace === undefined ? '' : ` --namespace ${namespace}`}`,
    // An export of uploaded files already contains them in a directory of this name.
    ...(isCopyPath(binding) ? [`${unpack} ./${content}`] : [`mkdir ${content}`, `${unpack} -C ${content}`]),
    ...(parent === '.' ? [] : [`mkdir -p ${shellName(parent)}`]),
    ...(holdsProject
      ? [`cp -a --backup=numbered ${content}/. ${folder}`, `rm -r ${content}`]
      : [`mv -T --backup=numbered ${content} ${shellName(folder)}`]),
    `rm ${archive}`,
  ].join(' && ')
}
