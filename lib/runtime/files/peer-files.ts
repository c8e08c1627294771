/**
 * Keeps a peer's data files out of uploads and image builds. A data directory holds the cluster's keys, and is often inside a
 * project. Pure.
 */

const peerNames = /^(?:(?:identity|keys|control)\.json.*|members.*|db|raft|tasks|blobs|proxy)$/

/** @param names The entries of one directory. Other files stay, because the directory may be the project's own. */
export function withoutPeerFiles(names: readonly string[]): readonly string[] {
  const isPeers = names.includes('identity.json') && names.includes('keys.json')
  return isPeers ? names.filter((name) => !peerNames.test(name)) : names
}
