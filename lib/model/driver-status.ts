/** What the condition of a node's drivers means for tasks. Pure. */
import type { Node } from './node.js'
import type { ResolvedServiceSpec } from './service.js'

/** Ends the trouble of a driver whose peer may not open the engine's socket. `drivers/docker/engine` writes these words. */
export const closedSocketWords = 'refuses this user; add the user to the group docker'

/** Begins the `namesObstacle` of a node whose containers resolve no name at all. */
export const firewallWords = 'the firewall of the host drops what containers send to their node'

type Described = Pick<Node, 'description'>

/** Why the node's driver takes no new task of this template, or undefined. Tasks that already run there stay. */
export function driverObstacle(
  { description }: Described,
  { driver, container }: ResolvedServiceSpec['task'],
): string | undefined {
  const status = description?.driverStatus?.[driver]
  if (container?.privileged === true && status?.allowsPrivileged === false)
    return 'privileged containers are not allowed; start the peer with --allow-privileged'
  return status?.trouble
}

/** The troubles of all of a node's drivers in one line, or undefined if there are none. */
export function driverTroubles({ description }: Described): string | undefined {
  return (
    Object.values(description?.driverStatus ?? {})
      .flatMap(({ trouble, namesObstacle }) => trouble ?? (namesObstacle?.startsWith(firewallWords) ? namesObstacle : []))
      .join('; ') || undefined
  )
}
