/**
 * Maps a setting that the cluster has rejected back to its key and line in the stack's Compose files, so that the error can point
 * there.
 */

import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Place } from '../../../model/stacks/note.js'
import { pathTo } from '../../../model/validate.js'
import type { YamlField } from './fields.js'
import { fieldAt } from './readers.js'
import { keyPathOf } from './service/check-spec.js'
import { serviceName } from './service/service.js'
import { entryOf } from './source/source.js'
import type { SourceNode } from './source/source-tree.js'

/** A setting by its names in the cluster. A build has the name of its service. */
export interface SettingRef {
  readonly kind: 'service' | 'build' | 'network' | 'secret' | 'config'
  readonly name: string
  /** The property path in the spec, such as `task.mounts[0]`. Empty for the whole object. */
  readonly path: string
}

const networkKeys: Readonly<Record<string, string>> = { 'engine.subnet': 'ipam', 'engine.driverOptions': 'driver_opts' }

/** Falls back to the nearest key that the files have. */
export function sourceLocationOf(
  source: SourceNode,
  stack: string,
  specs: readonly ServiceSpec[],
  { kind, name, path }: SettingRef,
): Place {
  const section = fieldAt({ path: '', line: 1, source }, kind === 'build' ? 'services' : `${kind}s`)
  const hasWantedName = ({ key, value }: { readonly key: string; readonly value: SourceNode }): boolean => {
    const declared = entryOf(value, 'name')?.value
    return (declared?.kind === 'scalar' ? declared.text : serviceName(stack, key)) === name
  }
  const key = section.source.kind === 'map' ? section.source.entries.find(hasWantedName)?.key : undefined
  if (key === undefined) return section
  const object = fieldAt(section, key)
  if (kind === 'build') return within(object, ['build', path])
  const spec = kind === 'service' ? specs.find((each) => each.name === name) : undefined
  return spec === undefined ? within(object, [networkKeys[path] ?? '']) : locationInService(object, spec, path)
}

function locationInService(service: YamlField, spec: ServiceSpec, path: string): Place {
  const [, list, index] = /^(task\.mounts|ports|routes)\[(\d+)\]/.exec(path) ?? []
  const keys = keyPathOf(path).split(/[.[]/)
  if (list === undefined) return within(service, keys)
  if (list === 'routes' && entryOf(service.source, 'x-skein-routes') === undefined)
    return within(service, entryOf(service.source, 'labels') === undefined ? ['deploy', 'labels'] : ['labels'])
  const items = (list === 'task.mounts' ? ['volumes', 'tmpfs'] : keys.slice(0, 1)).flatMap((key) => itemsOf(service, key))
  const { length } = (list === 'task.mounts' ? spec.task.mounts : spec[list as 'ports' | 'routes']) ?? []
  // Merged files and port ranges change the numbering, so the index is used only if both lists have the same length.
  return (items.length === length ? items[Number(index)] : undefined) ?? within(service, keys.slice(0, 1))
}

function itemsOf(service: YamlField, key: string): readonly Place[] {
  const { path, source } = fieldAt(service, key)
  return source.kind === 'list' ? source.items.map(({ line }, index) => ({ path: pathTo(path, index), line })) : []
}

function within(field: YamlField, [key = '', ...rest]: readonly string[]): Place {
  return entryOf(field.source, key) === undefined ? field : within(fieldAt(field, key), rest)
}
