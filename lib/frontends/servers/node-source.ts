/** Chooses the Node that a version of skein gets for itself. Pure. */
import type { Facts } from './inspect.js'

/** Where servers get Node. By default a server's own is copied if it is new enough, and otherwise the official archive is downloaded. */
export interface NodeOptions {
  /** A file on this machine: an archive of Node for Linux, or the program itself. */
  readonly node?: string | undefined
  /** Replaces `https://nodejs.org/dist`. */
  readonly nodeMirror?: string | undefined
  /** The SHA-256 of the file or the download, in place of the pinned sum. */
  readonly nodeSha256?: string | undefined
}

export type NodeSource = { readonly type: 'file' | 'copy' | 'download'; readonly from: string; readonly sha256: string }

/** The sums are those of the release's SHASUMS256.txt. */
const official = {
  version: '24.22.0',
  x64: '28ea0a438de9a13bd7891fd758eee6c7819ee8af5442dfd8d45bd65e56d4228c',
  arm64: 'b7e7991d5407815adfa74a2a9cd4db683552c8ce32ff4a295c22e972849c3f5d',
}
/** `engines` of package.json. */
export const oldestNode = '20.19.0'

export function archOf({ platform }: Pick<Facts, 'platform'>): 'x64' | 'arm64' | undefined {
  return ({ 'Linux x86_64': 'x64', 'Linux aarch64': 'arm64' } as const)[platform]
}

export function compareVersions(a: string, b: string): number {
  return a.localeCompare(b, 'en', { numeric: true })
}

export function nodeSource(facts: Pick<Facts, 'platform' | 'nodes'>, { node, nodeMirror, nodeSha256 }: NodeOptions): NodeSource {
  if (node !== undefined) return { type: 'file', from: node, sha256: nodeSha256 ?? '' }
  // An earlier download is replaced when a release of skein pins a later one.
  const isOutdated = ({ version, path }: Facts['nodes'][number]) =>
    path.startsWith('/opt/skein/') &&
    version.startsWith(official.version.slice(0, 3)) &&
    compareVersions(version, official.version) < 0
  const usable = facts.nodes.filter((each) => compareVersions(each.version, oldestNode) >= 0 && !isOutdated(each))
  const [newest] = usable.sort((a, b) => compareVersions(b.version, a.version))
  if (newest !== undefined && nodeMirror === undefined) return { type: 'copy', from: newest.path, sha256: '' }
  const [release, arch] = [`v${official.version}`, archOf(facts) ?? 'x64']
  const from = `${(nodeMirror ?? 'https://nodejs.org/dist').replace(/\/$/, '')}/${release}/node-${release}-linux-${arch}.tar.gz`
  return { type: 'download', from, sha256: nodeSha256 ?? official[arch] }
}
