/**
 * Chooses where a server gets the private Node.js that is installed with each version of skein: a file from the user, a copy of
 * one on the server, or a download. Pure.
 */

import { compareVersions } from '../../base/version.js'
import { passedEndOfLife } from '../../model/nodes/node-releases.js'
import type { ServerInfo } from './inspect.js'
import { serverPaths } from './unit.js'

/** Where servers get Node. By default a server's own is copied if it is new enough, and otherwise the official archive is downloaded. */
export interface NodeOptions {
  /** A file on this machine: an archive of Node for Linux, or the program itself. */
  readonly node?: string | undefined
  /** Replaces `https://nodejs.org/dist`. */
  readonly nodeMirror?: string | undefined
  /** The SHA-256 of the file or the download, in place of the pinned sum. */
  readonly nodeSha256?: string | undefined
}

export interface NodeSource {
  readonly type: 'file' | 'copy' | 'download'
  readonly from: string
  readonly sha256: string
  /** Undefined for the user's own archive, until it is unpacked. */
  readonly version: string | undefined
  /** Identifies this Node in a folder's name: its version, or the start of the checksum of the user's own archive. */
  readonly label: string
}

type Host = Pick<ServerInfo, 'platform' | 'nodes' | 'current'>

/** The sums are those of the release's SHASUMS256.txt. */
export const pinnedNode = {
  version: '26.12.1',
  x64: '0fd1eb7770598f52a21995edf6ed35fc690400fa437c2386af329519e9143132',
  arm64: 'a6c01af459dd8972ab3fb08ee5da81244d26ba8c4944a62d5bbba8c597ae154f',
}
const officialMirror = 'https://nodejs.org/dist'
const separator = '-node-'
/** `engines` of package.json. */
export const oldestNode = '26.0.0'

export function archOf({ platform }: Pick<ServerInfo, 'platform'>): 'x64' | 'arm64' | undefined {
  return ({ 'Linux x86_64': 'x64', 'Linux aarch64': 'arm64' } as const)[platform]
}

/** If `node` is set, the options must include its checksum, as `prepareInstall` returns them. */
export function nodeSource(host: Host, { node, nodeMirror, nodeSha256 }: NodeOptions): NodeSource {
  const custom = { sha256: nodeSha256 ?? '', version: undefined, label: nodeSha256?.slice(0, 10) ?? '' }
  if (node !== undefined) return { type: 'file', from: node, ...custom }
  const copy = nodeMirror === undefined ? copySource(host) : undefined
  if (copy !== undefined) return copy
  const { version } = pinnedNode
  const arch = archOf(host) ?? 'x64'
  const from = `${(nodeMirror ?? officialMirror).replace(/\/$/, '')}/v${version}/node-v${version}-linux-${arch}.tar.gz`
  return {
    type: 'download',
    from,
    ...(nodeSha256 === undefined ? { sha256: pinnedNode[arch], version, label: version } : custom),
  }
}

/** The newest Node on the server. The installed one wins a tie, so that a run without flags does not undo `--node`. */
function copySource(host: Host): NodeSource | undefined {
  const installed = installedNode(host)
  const usable = host.nodes.filter(({ version }) => compareVersions(version, oldestNode) >= 0)
  const [newest] = usable.sort(
    (a, b) => compareVersions(b.version, a.version) || Number(b === installed) - Number(a === installed),
  )
  if (newest === undefined) return undefined
  const { version, path } = newest
  const label = (newest === installed && host.current?.split(separator)[1]) || version
  // An earlier download is replaced when a release of skein pins a later one.
  const isDownload =
    label === version && usable.every((each) => each.version !== version || each.path.startsWith(`${serverPaths.versions}/`))
  return isDownload && isBehindPin(version) ? undefined : { type: 'copy', from: path, sha256: '', version, label }
}

function isBehindPin(version: string): boolean {
  return version.split('.')[0] === pinnedNode.version.split('.')[0] && compareVersions(version, pinnedNode.version) < 0
}

/** The private Node of the current version. */
export function installedNode({ nodes, current }: Host): ServerInfo['nodes'][number] | undefined {
  return nodes.find(({ path }) => path.endsWith(`/${current}/bin/node`))
}

/** The folder of a skein build and its Node. Folders never change, so a new Node is switched to, and back, like a new skein. */
export function folderOf(skein: string, host: Host, o: NodeOptions): string {
  return `${skein}${separator}${nodeSource(host, o).label}`
}

/** The skein build in a folder. Release 0.6.0 names folders after the build alone. */
export function skeinIn(folder: string): string {
  return folder.split(separator)[0] ?? folder
}

export function describeNodeSource({ version, from }: NodeSource): string {
  return `Node ${version === undefined ? '' : `${version} `}from ${from}`
}

/** A warning if this Node lacks security fixes. */
export function nodeWarnings(version: string | undefined, wallMs: number): string[] {
  if (version === undefined) return []
  const date = passedEndOfLife(version, wallMs)
  const hint = passedEndOfLife(pinnedNode.version, wallMs)
    ? 'skein server upgrade --node FILE installs another'
    : `skein server upgrade --node-mirror ${officialMirror} installs ${pinnedNode.version}`
  if (date !== undefined) return [`Node ${version} reached its end of life on ${date}; ${hint}`]
  return isBehindPin(version) ? [`Node ${version} is out of date; ${hint}`] : []
}
