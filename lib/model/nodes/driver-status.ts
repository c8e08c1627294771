/**
 * Decides from a node's description whether its drivers can run a task. A driver runs tasks as containers, processes or
 * functions. It declares its abilities, such as `images` or `mounts`. In its status, `trouble` is an error that blocks new tasks,
 * and `namesObstacle` says why containers cannot resolve service names.
 */

import { runsPlatform } from '../data/stored-image.js'
import { driverProblemOf } from '../legacy-text/host.js'
import type { ResolvedServiceSpec } from '../spec/service.js'
import {
  type Abilities,
  abilitiesOf,
  type Declarations,
  kubernetesAbilities,
  kubernetesDriverName,
  unmetNeed,
} from './driver-abilities.js'
import type { Node } from './node.js'

type Described = Pick<Node, 'description'>

/** What the named driver can do on this node. */
export function abilitiesOn(node: Described | undefined, driver: string): Abilities {
  return abilitiesOf(driver, node?.description?.driverAbilities)
}

/** The declarations of the nodes that offer a driver, for code that has no node yet. An ability counts if one node has it. */
export function declarationsIn(nodes: Iterable<Described>): Declarations {
  const abilityNames = new Map<string, readonly string[]>()
  for (const { description } of nodes)
    for (const [driver, own] of Object.entries(description?.driverAbilities ?? {}))
      abilityNames.set(driver, [...new Set([...(abilityNames.get(driver) ?? []), ...own])])
  return Object.fromEntries(abilityNames)
}

/**
 * What a driver can do, if nodes offer it and all of them declare it `remote`: it runs tasks in another system, such as
 * Kubernetes.
 */
export function remoteAbilitiesIn(nodes: Iterable<Described>, driver: string): Abilities | undefined {
  const offering = [...nodes].filter(({ description }) => description?.drivers.includes(driver))
  if (offering.length === 0 || !offering.every((node) => abilitiesOn(node, driver).remote)) return undefined
  return abilitiesOf(driver, declarationsIn(offering))
}

/**
 * The declarations for reading a stack file. `kubernetes` means the driver of `skein/kubernetes` while no node offers that name.
 * Otherwise the file would lose its image in an export, or in a deploy that comes before the peer.
 */
export function declarationsForFiles(nodes: readonly Described[] = []): Declarations {
  const isOffered = nodes.some(({ description }) => description?.drivers.includes(kubernetesDriverName))
  return { ...(!isOffered && { [kubernetesDriverName]: kubernetesAbilities }), ...declarationsIn(nodes) }
}

/** The name of the node's driver that has a store of images and volumes, if there is one. */
export function engineDriverOf(node: Described): string | undefined {
  return node.description?.drivers.find((driver) => abilitiesOn(node, driver).store)
}

/** Why the node's driver takes no new task of this template, or undefined. Tasks that already run there stay. */
export function driverBlocker({ description }: Described, task: ResolvedServiceSpec['task']): string | undefined {
  const { driver, container } = task
  const status = description?.driverStatus?.[driver]
  if (container?.privileged === true && status?.allowsPrivileged === false)
    return 'privileged containers are not allowed; start the peer with --allow-privileged'
  // Check the platform of an image that the cluster stores, unless the spec names a platform explicitly.
  const builtFor = container?.platform === undefined ? task.localImage?.platform : undefined
  if (builtFor !== undefined && !runsPlatform({ description }, builtFor))
    return `wrong platform: the image is built for ${builtFor}`
  return unmetNeed(task, abilitiesOf(driver, description?.driverAbilities)) ?? status?.trouble
}

/** The errors and warnings of all of a node's drivers in one line, or undefined if there are none. */
export function driverTroubles({ description }: Described): string | undefined {
  return (
    Object.values(description?.driverStatus ?? {})
      .flatMap(
        ({ trouble, warning, namesObstacle }) =>
          trouble ??
          (namesObstacle && driverProblemOf(namesObstacle).reason.code === 'firewall-blocks' ? namesObstacle : (warning ?? [])),
      )
      .join('; ') || undefined
  )
}
