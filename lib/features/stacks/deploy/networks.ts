/** Finds the networks that a deploy must create. */

import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../../base/errors.js'
import type { Workflow } from '../../../control/client/workflow.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import { readHosts } from './read-site.js'

/**
 * An external network that only an engine has gets a record that points to it. Other stacks may use that record, so it belongs
 * to none.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND if an external network is missing
 */
export async function networksToMake(
  flow: Workflow,
  stack: Stack,
): Promise<Pick<Stack, 'networks'> & { readonly joinings: readonly Remark[] }> {
  const { services, networks } = stack
  const used = new Set(services.flatMap(({ task }) => task.networks ?? []))
  if (used.size === 0) return { networks: [], joinings: [] }
  const { items } = await flow.cluster.networks.list({}, flow.call)
  const stored = new Map(items.map((network) => [network.name, network]))
  const missing = [...used].filter((name) => !stored.has(name) && !networks.some((each) => each.name === name))
  const hosts = missing.length === 0 ? [] : await readHosts(flow, stack)
  const joinings = missing.map((name): Remark => {
    const having = hosts.filter((host) => host.networks.includes(name)).map((host) => host.name)
    const text = `containers join the Docker network ${name} of ${having.join(', ')}, and cannot run on a node without it`
    if (having.length > 0) return { type: 'note', about: 'network', text }
    const user = services.find(({ task }) => task.networks?.includes(name))?.name
    const group = items[0]?.namespace === undefined ? '' : ', which needs foreign-networks'
    const remedy = `create it with \`skein network create ${name}\`; to join a Docker network of the nodes${group}, add \`--existing ${name}\``
    const words = `${user}: the cluster has no network ${name}; ${remedy}; nothing was changed`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', words, { kind: 'network', ref: name })
  })
  for (const { name, engine } of networks) {
    if (stored.has(name) && !isDeepStrictEqual(stored.get(name)?.engine, engine))
      flow.note('network', `network ${name} exists with other settings, and keeps them; to change them, give it another \`name\``)
  }
  const joined = missing.map((name) => ({ name, labels: {}, engine: { existing: name } }))
  return { networks: [...networks.filter(({ name }) => !stored.has(name)), ...joined], joinings }
}
