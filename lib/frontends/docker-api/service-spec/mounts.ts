/**
 * Translates a service's mounts between Docker's spec and skein's. `show` produces Docker's form, and `apply` writes a client's
 * mounts into a skein spec. Pure.
 */
import { posix } from 'node:path'
import { type Mount, tmpfsOptionForm } from '../../../model/data/mount.js'
import { dropUndefined, type FieldReporter, type Lens, unlessEmpty, withValue } from './field.js'
import { hasSameTarget } from './preserve-mounts.js'
import type { DockerMount } from './shape.js'

/**
 * Mounts of uploaded files (type `files`) are hidden from Docker clients, and survive updates. `preserve-mounts` decides whether
 * another mount may take their target.
 */
export const mounts: Lens<readonly DockerMount[]> = {
  isSet: true,
  show: ({ task }) => unlessEmpty(task.mounts?.flatMap((mount) => showMount(mount) ?? [])),
  apply(spec, sent = [], reporter) {
    const { mounts: old = [] } = spec.task
    const next = sent.map((mount) => withOwnSettings(readMount(mount, reporter), old))
    const files = old.filter((each) => each.type === 'files' && !next.some((mount) => hasSameTarget(mount, each)))
    return withValue(spec, 'task.mounts', [...next, ...files])
  },
}

/**
 * Carries skein-only settings over from the old mount with the same source, because they describe the data. Without
 * `createSource`, a directory would lose its binding, the record of which node has its data.
 */
function withOwnSettings(mount: Mount, old: readonly Mount[]): Mount {
  if (mount.type === 'tmpfs') return mount
  const was = old.find(
    (each) => each.type === mount.type && posix.resolve('/', each.source ?? '') === posix.resolve('/', mount.source ?? ''),
  )
  const { shared, external, createSource } = (was ?? {}) as Partial<Record<'shared' | 'external' | 'createSource', boolean>>
  return { ...mount, ...dropUndefined({ shared, external, createSource: createSource || undefined }) }
}

function showMount(mount: Mount): DockerMount | undefined {
  const common = { Target: mount.target, ReadOnly: mount.readOnly || undefined }
  switch (mount.type) {
    case 'files':
      return undefined
    case 'bind': {
      const BindOptions = unlessEmpty(
        dropUndefined({ Propagation: mount.propagation, CreateMountpoint: mount.createSource || undefined }),
      )
      return dropUndefined({ Type: mount.type, Source: mount.source, ...common, BindOptions })
    }
    case 'volume': {
      const DriverConfig = unlessEmpty(dropUndefined({ Name: mount.driver, Options: unlessEmpty(mount.driverOptions) }))
      const options = dropUndefined({ NoCopy: mount.noCopy || undefined, Labels: unlessEmpty(mount.labels), DriverConfig })
      return dropUndefined({ Type: mount.type, Source: mount.source, ...common, VolumeOptions: unlessEmpty(options) })
    }
    case 'tmpfs': {
      const Options = unlessEmpty(mount.options?.map((option) => option.split('=')))
      const options = dropUndefined({ SizeBytes: mount.sizeBytes, Mode: mount.mode || undefined, Options })
      return dropUndefined({ Type: mount.type, ...common, TmpfsOptions: unlessEmpty(options) })
    }
  }
}

function readMount(mount: DockerMount, { warn, reject }: FieldReporter): Mount {
  const { Type: type, Source: source, Target: target = '', ReadOnly: readOnly } = mount
  switch (type) {
    case 'bind': {
      const { Propagation: propagation, CreateMountpoint: createSource, ...flags } = mount.BindOptions ?? {}
      if (flags.NonRecursive || flags.ReadOnlyForceRecursive)
        reject(`skein cannot keep the mounts below ${source} hidden or read-only; mount each directory by itself`)
      if (flags.ReadOnlyNonRecursive) warn(`the engine decides whether the mounts below ${source} are read-only`)
      return { type, source: source ?? '', target, ...dropUndefined({ readOnly, propagation, createSource }) }
    }
    case 'volume': {
      const { NoCopy: noCopy, Labels: labels, Subpath, DriverConfig } = mount.VolumeOptions ?? {}
      if (Subpath !== undefined) reject(`skein mounts only whole volumes; use a separate volume for ${target}`)
      const { Name: driver, Options: driverOptions } = DriverConfig ?? {}
      return { type, target, ...dropUndefined({ source, readOnly, noCopy, labels, driver, driverOptions }) }
    }
    case 'tmpfs': {
      const { SizeBytes: sizeBytes, Mode: mode, Options = [] } = mount.TmpfsOptions ?? {}
      // These three are the engine's defaults.
      const options = Options.map((option) => option.join('=')).filter((option) => !/^no(?:exec|suid|dev)$/.test(option))
      const unknown = options.find((option) => !tmpfsOptionForm.test(option))
      if (unknown !== undefined) reject(`skein does not know the option ${unknown} of the tmpfs at ${target}`)
      return { type, target, ...dropUndefined({ readOnly, sizeBytes, mode, options: unlessEmpty(options) }) }
    }
    default:
      return reject(`skein has no mounts of type ${type}; use a volume, a bind or a tmpfs for ${target}`)
  }
}
