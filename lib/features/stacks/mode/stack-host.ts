/**
 * Chooses whether a deploy uses Swarm mode or Compose mode. Compose mode runs the stack on one node, which is also chosen here,
 * and the deploy is rejected if the stack's data is on another node.
 */

import { basename } from 'node:path'
import { SkeinError } from '../../../base/errors.js'
import { isCopyPath } from '../../../model/data/files.js'
import { type PlaceKind, storageLocationsOf } from '../../../model/data/storage-locations.js'
import { describeData, isPath, namedSourceOf, shellName } from '../../../model/data/volume.js'
import { invalidOption } from '../../../model/options.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { composeFilesLabel } from '../../../model/stacks/compose-files.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { modeLabels, modeOfService, type StackMode, stackModes } from '../../../model/stacks/stack-mode.js'
import { bindsOf, followsStack, hostsFor, type ModeContext, recordedHostOf, type SurveyedHost } from './context.js'
import type { StackHost } from './rules.js'

/** The kinds of storage that a writable bind mount of a node's own path can have. */
const writtenOnNode: readonly PlaceKind[] = ['directory', 'host', 'per-node']

/** Data that ties a service to the nodes that have it. */
interface DataLocation {
  readonly what: string
  readonly hosts: readonly SurveyedHost[]
  /** The cluster has recorded this location, for example after a move. */
  readonly isBound?: true
  hint(to: string): string
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function chooseMode(stack: Stack, running: readonly ServiceSpec[], requested: StackMode | undefined): StackMode {
  if (requested !== undefined && !stackModes.includes(requested))
    throw invalidOption('mode', 'mode: expected compose or swarm', requested)
  // Otherwise the next deploy without the option would change the mode back.
  if (requested !== undefined && requested !== (stack.mode ?? requested))
    throw invalidOption(
      'mode',
      `mode: the file says \`x-skein-mode: ${stack.mode}\`; change it there; nothing was changed`,
      requested,
    )
  return requested ?? stack.mode ?? (findComposeModeService(stack, running) ? 'compose' : 'swarm')
}

/**
 * An existing stack stays on its node. A new one prefers, in order: the node recorded for its volumes, the caller's machine, a
 * node with its other data, and the least busy node.
 * @param dir The project directory on the caller's machine.
 * @param filesRead The files from which the stack was loaded there.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export function chooseStackHost(
  stack: Stack,
  context: ModeContext,
  dir: string | undefined,
  filesRead: readonly string[] = [],
): StackHost {
  const labels = findComposeModeService(stack, context.running)?.labels
  // The services without a placement of their own, which will run on the stack's node.
  const followers = stack.services.filter(followsStack)
  const dataLocations = followers.flatMap((spec) => dataLocationsOf(spec, context))
  const bound = context.isDown || context.running.length === 0 ? dataLocations.filter(({ isBound }) => isBound) : []
  // A node's scores, compared in order; higher wins. The fifth counts the stack's external networks and mount sources that exist
  // on the node, and the services that last ran there.
  const merits = (host: SurveyedHost): readonly number[] => [
    Number(bound.every(({ hosts }) => hosts.includes(host))),
    Number(host.isCaller),
    dataLocations.filter(({ hosts }) => hosts.includes(host)).length,
    Number(host.state === 'ready' && host.availability === 'active'),
    host.networks.length + host.present.length + host.ran.length,
    -host.tasks,
  ]
  const [best] = context.hosts
    .filter((host) => followers.every((spec) => hostsFor(spec, { ...context, hosts: [host] }).length > 0))
    .map((host) => ({ host, merits: merits(host) }))
    .sort((a, b) => b.merits.map((merit, at) => merit - (a.merits[at] ?? 0)).find(Boolean) ?? 0)
  // The labels name the node of the last deploy, which the stack may have left since.
  const recorded = recordedHostOf(context.hosts)
  const last = context.hosts.find(
    (each) => each.name === labels?.[modeLabels.node] && bound.every(({ hosts }) => hosts.includes(each)),
  )
  const host = recorded ?? last ?? best?.host
  if (host === undefined) {
    const message = `Compose mode needs one node that can run all services of ${stack.name}, and none has their drivers (skein node ls); nothing was changed`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'mode', reason: 'node-unavailable' })
  }
  const away = dataLocations.filter(({ hosts }) => hosts.length > 0 && !hosts.includes(host))
  rejectHiddenData(
    `Compose mode would run ${stack.name} on ${host.name}, away from its data`,
    away.map((each) => `${each.what} is on ${each.hosts.map(({ name }) => name).join(', ')}; ${each.hint(host.name)}`),
  )
  const isNew = labels !== undefined && host !== recorded && host.name !== labels[modeLabels.node]
  if (host.isCaller && dir !== undefined) return { host, isNew, dir, files: composeFilesLabel(dir, filesRead) }
  return { host, isNew, dir: labels?.[modeLabels.dir], files: labels?.[modeLabels.files] }
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION unless `lines` is empty */
export function rejectHiddenData(headline: string, lines: readonly string[]): void {
  if (lines.length === 0) return
  const message = [`${headline}; nothing was changed`, ...new Set(lines)].join('\n  ')
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'mode', reason: 'data-would-be-hidden' })
}

/**
 * Finds a deployed service in Compose mode. One that the files no longer name may have missed a change of mode, so it counts only
 * if there is no other.
 */
function findComposeModeService({ services }: Stack, running: readonly ServiceSpec[]): ServiceSpec | undefined {
  const named = running.filter(({ name }) => services.some((spec) => spec.name === name))
  return (named.length > 0 ? named : running).find((spec) => modeOfService(spec) === 'compose')
}

/**
 * Where the service's data is: volumes and directories whose node is on record, other volumes that exist on a node, and, on the
 * nodes where it last ran, its writable host paths and its image's VOLUME data.
 */
function dataLocationsOf(spec: ServiceSpec, { hosts, volumes, running }: ModeContext): readonly DataLocation[] {
  const constraintHint = `or keep ${spec.name} there with \`deploy.placement.constraints\``
  // Classify the mounts of the first replica, without the image's VOLUME paths (`[]`) and without a service id.
  const locations = storageLocationsOf(resolveServiceSpec(spec).resolved, [], { service: '', slot: 1 })
  const named = locations.flatMap(({ data }) => (data === undefined || isPath(data.name) ? [] : data.name))
  const bound = [...volumes.filter(({ name }) => named.includes(name)), ...boundPathsOf(spec, volumes)].map(
    ({ name, nodeName }) => ({
      what: `the ${describeData(name)}`,
      hosts: hosts.filter((host) => host.name === nodeName),
      isBound: true as const,
      hint: (to: string) =>
        `deploy on that node, move it with \`skein volume move ${shellName(name)} --to ${to}\`, ${constraintHint}`,
    }),
  )
  const unbound = named
    .filter((name) => !volumes.some((volume) => volume.name === name))
    .map((name) => ({
      what: `the volume ${name}`,
      hosts: hosts.filter(({ present }) => present.includes(name)),
      hint: (to: string) => `deploy on that node, copy the volume to ${to}, ${constraintHint}`,
    }))
  const runs = hosts.flatMap((host) => host.ran.filter(({ service }) => service === spec.name).map((run) => ({ ...run, host })))
  const mounted = running.filter(({ name }) => name === spec.name).flatMap(bindsOf)
  const paths = locations
    .flatMap(({ kind, mount }) => (mount?.type === 'bind' && writtenOnNode.includes(kind) ? mount : []))
    .filter(({ source }) => mounted.some((each) => each.source === source && !each.createSource))
    .map(({ source }) => ({
      what: `the directory ${source}`,
      hosts: runs.map(({ host }) => host),
      hint: (to: string) => `remove the service and copy the directory to ${to}, ${constraintHint}`,
    }))
  const ofImage = {
    what: `the data in the image's VOLUME of ${spec.name}`,
    hosts: runs.flatMap(({ host, hasImageData }) => (hasImageData ? host : [])),
    hint: () => `copy it into a named volume, ${constraintHint}`,
  }
  return [...bound, ...unbound, ...paths, ofImage]
}

/**
 * The service's directories whose node the cluster has recorded. A laptop's paths differ from the node's, so all count if none
 * matches a mount. Once one matches, the others are taken for former mounts, unless they share a base name with an unmatched
 * mount.
 */
function boundPathsOf(spec: ServiceSpec, volumes: ModeContext['volumes']): ModeContext['volumes'] {
  const sources = bindsOf(spec).map(({ source }) => source)
  if (sources.length === 0) return []
  // A directory's record is named `PATH@SERVICE.REPLICA`, and `namedSourceOf` extracts the PATH. `isUnchanged` marks a copy of
  // uploaded files that no task has changed.
  const own = volumes.filter(({ name, isUnchanged }) => !isUnchanged && name.replace(/\.\d+$/, '').endsWith(`@${spec.name}`))
  const mounted = own.filter(({ name }) => sources.includes(namedSourceOf(name)))
  if (mounted.length === 0) return own
  const unmatched = sources.filter((source) => !mounted.some(({ name }) => namedSourceOf(name) === source))
  const isNamesake = (name: string): boolean => unmatched.some((source) => basename(source) === basename(namedSourceOf(name)))
  return own.filter((volume) => mounted.includes(volume) || isCopyPath(volume.name) || isNamesake(volume.name))
}
