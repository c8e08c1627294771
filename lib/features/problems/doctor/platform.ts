/**
 * The checks of `skein doctor` for a Node.js version past its end of life, for container networks whose MTU exceeds the host's,
 * and for Docker's `live-restore`. Pure.
 */

import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import { passedEndOfLife } from '../../../model/nodes/node-releases.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import { checkWarning, namesOf, nodeNames } from './findings.js'

export function findPlatform(nodes: readonly Node[], wallMs: number): readonly Finding[] {
  return [...findRuntimes(nodes, wallMs), ...findMtus(nodes), ...findLiveRestore(nodes)]
}

function findLiveRestore(nodes: readonly Node[]): readonly Finding[] {
  const bad = nodes.filter(({ load }) => load?.liveRestore === false)
  const details = [`live-restore is off on ${namesOf(bad)}, so a restart or an update of Docker stops the containers`]
  const remedy = 'add "live-restore": true to /etc/docker/daemon.json, and run: sudo systemctl reload docker'
  return bad.length === 0 ? [] : [checkWarning('runtime', { code: 'no-live-restore', nodes: nodeNames(bad), details }, remedy)]
}

function findRuntimes(nodes: readonly Node[], wallMs: number): readonly Finding[] {
  const versionOf = ({ load }: Node) => load?.nodeVersion ?? ''
  const old = nodes.filter((node) => passedEndOfLife(versionOf(node), wallMs))
  const details = [...new Set(old.map(versionOf))].map((version) => {
    const names = namesOf(old.filter((node) => versionOf(node) === version))
    return `Node ${version} on ${names} reached its end of life on ${passedEndOfLife(version, wallMs)}`
  })
  const remedy = 'install a supported Node; on servers, use skein server upgrade --node FILE'
  return old.length === 0
    ? []
    : [checkWarning('runtime', { code: 'runtime-end-of-life', nodes: nodeNames(old), details }, remedy)]
}

/** Docker uses 1500 whatever the host has. Where ICMP is filtered, TLS connections from containers then hang. */
function findMtus(nodes: readonly Node[]): readonly Finding[] {
  const bad = nodes.flatMap((node) => {
    const { mtu } = node.load ?? {}
    return mtu && mtu.containers > mtu.host && engineDriverOf(node) !== undefined ? { name: node.name, ...mtu } : []
  })
  if (bad.length === 0) return []
  const details = bad.map(({ name, host, containers }) => `containers on ${name} use MTU ${containers} on a network with ${host}`)
  const least = Math.min(...bad.map(({ host }) => host))
  const remedy = `if builds or downloads hang, set "mtu": ${least} in /etc/docker/daemon.json, and com.docker.network.driver.mtu: ${least} in the driver_opts of the networks that are not routed`
  return [checkWarning('mtu', { code: 'mtu-too-large', nodes: bad.map(({ name }) => name), details }, remedy)]
}
