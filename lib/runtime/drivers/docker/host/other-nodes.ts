/**
 * Names the containers that other skein nodes have created in this engine. Such a node may be gone, or may be another peer on
 * this host, so only the operator can decide to remove them.
 */

import type Dockerode from 'dockerode'
import { listSome } from '../../../../base/text/list-some.js'
import type { Engine } from '../engine.js'
import { engineTimeoutMs } from '../engine-watch.js'
import { dockerLabels } from '../labels.js'

const namesMax = 5

/** Undefined if there are none. @param volume Only those that mount this volume. */
export async function describeOtherNodes(engine: Engine, node: string, volume?: string): Promise<string | undefined> {
  const query = { all: true, filters: JSON.stringify({ label: [dockerLabels.node], ...(volume && { volume: [volume] }) }) }
  const listed = await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query, timeoutMs: engineTimeoutMs })
  // A container made from a committed image inherits the labels, but has another name.
  const others = listed.filter(
    ({ Names, Labels }) => Labels[dockerLabels.node] !== node && Names.includes(`/${Labels[dockerLabels.container]}`),
  )
  if (others.length === 0) return undefined
  const names = others.map(({ Labels }) => Labels[dockerLabels.container] ?? '')
  const commands = [...new Set(others.map(({ Labels }) => Labels[dockerLabels.node]))].map(
    (id) => `docker rm --force $(docker ps -aq --filter label=${dockerLabels.node}=${id})`,
  )
  return `Docker has containers of another skein node: ${listSome(names, { max: namesMax })}; if that node no longer exists, run ${commands.join(' or ')}`
}
