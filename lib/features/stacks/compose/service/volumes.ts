/** Reads `volumes:` at the top level, and `volumes:` and `tmpfs:` of a service. */
import { posix } from 'node:path'
import type { Mount, VolumeMount } from '../../../../model/data/mount.js'
import { definitionsOf, identityKeys, identityOf } from '../definitions.js'
import { namespaceLabel } from '../deploy-plan.js'
import { type Diagnostics, recordError, reportNoEffect } from '../diagnostics.js'
import { readFlag, readMemory, readText, reportUnexpected, type YamlField } from '../fields.js'
import { knownBindKeys, knownMountKeys } from '../keys.js'
import { choiceOf, mapOf, omitUndefined, readFileMode, readLabels, readScalar, unlessEmpty } from '../readers.js'
import { isNothing } from '../source/source.js'
import type { SourceNode } from '../source/source-tree.js'
import { type BaseDirs, hostPath, type ParsedMount, parseTmpfs, parseVolume, propagations } from '../values/mount-text.js'

/** Maps a name in the file to the settings that every mount of the volume carries. */
export type StackVolumes = ReadonlyMap<string, Pick<VolumeMount, 'source' | 'labels' | 'driver' | 'driverOptions' | 'shared'>>

/**
 * @composeKeys volumes
 * - `name`, `external`, `labels`, `driver`, `driver_opts`: These define the volume. As in Swarm, a missing external volume is
 *   created.
 * - `x-skein-shared`: Tasks can use this volume on any node, so they [are not tied to
 *   one](docs/guides/volumes.md#tasks-follow-their-data).
 * - `x-skein-backup` (refused): This key belongs to the service that writes the volume.
 * - `x-skein-snapshots` (reported): This key belongs to the service that writes the volume.
 */
const readDefinition = mapOf({
  ...identityKeys,
  driver: readScalar,
  driver_opts: readLabels,
  labels: readLabels,
  'x-skein-shared': readFlag,
  // Ignoring this key would leave the user without the backups that they rely on.
  'x-skein-backup': (field, diagnostics) =>
    recordError(field, 'belongs to the service that writes the volume; move it there', diagnostics),
  'x-skein-snapshots': (field, diagnostics) =>
    reportNoEffect(field, 'it belongs to the service that writes the volume', diagnostics),
})

export function readStackVolumes(root: SourceNode, stack: string, diagnostics: Diagnostics): StackVolumes {
  const volumes = definitionsOf(root, 'volumes', diagnostics).map((field) => {
    const declared = isNothing(field.source) ? {} : readDefinition(field, diagnostics)
    const { name: source, isExternal } = identityOf(declared, field.key, stack)
    const labels = { ...declared.labels, [namespaceLabel]: stack }
    const settings = omitUndefined({ labels, driver: declared.driver, driverOptions: unlessEmpty(declared.driver_opts) })
    return [field.key, { source, ...(!isExternal && settings), ...(declared['x-skein-shared'] && { shared: true }) }] as const
  })
  return new Map(volumes)
}

/** One item of a service's `volumes:`. */
export function readMount(field: YamlField, volumes: StackVolumes, bases: BaseDirs, diagnostics: Diagnostics): Mount | undefined {
  const mount = field.source.kind === 'map' ? readLongForm(field, bases, diagnostics) : readShortForm(field, bases, diagnostics)
  if (mount?.type !== 'volume' || mount.source === undefined) return mount
  const volume = volumes.get(mount.source)
  if (volume !== undefined)
    return { ...mount, ...volume, ...omitUndefined({ labels: unlessEmpty({ ...mount.labels, ...volume.labels }) }) }
  const hint = `add \`volumes: {${mount.source}: {}}\`, or write ./${mount.source} for a directory`
  return recordError(field, `no volume ${mount.source} at the top level; ${hint}`, diagnostics)
}

export function readTmpfs(field: YamlField, diagnostics: Diagnostics): Mount | undefined {
  const text = readText(field, diagnostics)
  return text === undefined ? undefined : reportIgnored(parseTmpfs(text), field, diagnostics)
}

/** Keeps the last mount of each target. That is how a later file overrides a mount of an earlier file. */
export function lastPerTarget(mounts: readonly Mount[]): readonly Mount[] {
  return [...new Map(mounts.map((mount) => [posix.resolve('/', mount.target), mount])).values()]
}

function readShortForm(field: YamlField, bases: BaseDirs, diagnostics: Diagnostics): Mount | undefined {
  const parsed = field.source.kind === 'scalar' ? parseVolume(field.source.text, bases) : undefined
  return parsed
    ? reportIgnored(parsed, field, diagnostics)
    : reportUnexpected(field, '[SOURCE:]TARGET[:ro], as data:/var/lib/data', diagnostics)
}

function reportIgnored({ mount, ignored }: ParsedMount<Mount>, field: YamlField, diagnostics: Diagnostics): Mount {
  if (ignored.length > 0)
    reportNoEffect(field, `${mount.target} is mounted without the option ${ignored.join(', ')}`, diagnostics)
  return mount
}

/**
 * @composeKeys services.volumes
 * - `type`, `source`, `target`, `read_only`, `bind`, `volume`, `tmpfs`: These define a mount. The types `cluster`, `npipe` and
 *   `image` are reported.
 * - `x-skein-shared`: The task can use this mount on any node, so it [is not tied to
 *   one](docs/guides/volumes.md#tasks-follow-their-data).
 * - `x-skein-send`: This decides whether the mounted path [is uploaded](docs/guides/files.md#mounts).
 *
 * @composeKeys services.volumes.bind
 * - `propagation`, `create_host_path`: These set the mount's propagation, and whether a missing path is created on the node.
 *
 * @composeKeys services.volumes.volume
 * - `labels`, `nocopy`: These set the volume's labels, and keep the image's files from being copied into a new volume.
 * - `subpath` (refused): If this were ignored, the task would get the wrong directory.
 *
 * @composeKeys services.volumes.tmpfs
 * - `size`, `mode`: These set the size and the permissions of the tmpfs.
 */
const readMountKeys = mapOf(
  {
    type: choiceOf('volume', 'bind', 'tmpfs', 'cluster', 'npipe', 'image'),
    source: readScalar,
    target: readText,
    read_only: readFlag,
    'x-skein-shared': readFlag,
    // Decides whether the source is uploaded to the nodes. It is accepted here, and read separately.
    'x-skein-send': () => undefined, // see `recordBind`
    bind: mapOf({ propagation: choiceOf(...propagations), create_host_path: readFlag }, knownBindKeys),
    volume: mapOf({
      nocopy: readFlag,
      labels: readLabels,
      // Ignoring this key would give the task the wrong directory.
      subpath: (field, diagnostics) => recordError(field, 'only whole volumes are mounted; use a separate volume', diagnostics),
    }),
    tmpfs: mapOf({ size: readMemory, mode: readFileMode }),
  },
  knownMountKeys,
)

function readLongForm(field: YamlField, bases: BaseDirs, diagnostics: Diagnostics): Mount | undefined {
  const declared = readMountKeys(field, diagnostics)
  const { type = 'volume', source, target, read_only: readOnly, bind, volume, tmpfs } = declared
  const shared = declared['x-skein-shared'] || undefined
  if (target === undefined) return recordError(field, 'missing `target`, the path in the container', diagnostics)
  switch (type) {
    case 'volume':
      return { type, target, ...omitUndefined({ source, readOnly, noCopy: volume?.nocopy, labels: volume?.labels, shared }) }
    case 'tmpfs':
      return { type, target, ...omitUndefined({ readOnly, sizeBytes: tmpfs?.size, mode: tmpfs?.mode }) }
    case 'bind': {
      if (source === undefined) return recordError(field, 'missing `source`, the path on the node', diagnostics)
      const options = omitUndefined({ readOnly, propagation: bind?.propagation, createSource: bind?.create_host_path, shared })
      return { type, source: hostPath(source, bases), target, ...options }
    }
    default:
      return reportNoEffect(field, `mounts of type ${type} are not supported; nothing is mounted at ${target}`, diagnostics)
  }
}
