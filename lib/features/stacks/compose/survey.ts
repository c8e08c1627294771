/**
 * Loads a stack for export to another format. Besides the specs, it returns the contents of configs and details that specs omit,
 * such as `expose` and where each secret comes from. The files of secrets are not read.
 */

import type { PayloadKind } from '../../../model/data/payload.js'
import type { StackOutline, StackPath } from '../../../model/stacks/loaded-stack.js'
import type { Note } from '../../../model/stacks/note.js'
import type { DialectOptions } from './choose-dialect.js'
import type { YamlField } from './fields.js'
import { outlineProject } from './load.js'
import { originFrom, outlineOrThrow, readPayload, type StackInputs } from './load-from.js'
import { fieldAt } from './readers.js'
import type { DesiredPayload } from './service/payloads.js'
import { serviceName } from './service/service.js'
import { entryOf } from './source/source.js'
import type { SourceMap, SourceNode } from './source/source-tree.js'

type Origin = { readonly file: string } | { readonly variable: string }

export interface StackSurvey {
  readonly stack: StackOutline
  readonly paths: readonly StackPath[]
  readonly configs: ReadonlyMap<string, Uint8Array>
  /** The file or variable that each secret and config comes from. Inline data has no entry. */
  readonly origins: Readonly<Record<PayloadKind, ReadonlyMap<string, Origin>>>
  /** The values of the secrets that come from variables or are inline in the stack file. */
  readonly secretTexts: readonly string[]
  /** The entries of `expose`, by service. */
  readonly exposed: ReadonlyMap<string, readonly string[]>
  /** Finds the key and line of a path in a service's spec. */
  locationOf(service: string, path: string): Omit<Note, 'why'>
}

/**
 * Maps spec paths to Compose keys, for paths that an export reports but spec validation does not. The first key that the service
 * has is used.
 */
const keysOfPath: Readonly<Record<string, readonly string[]>> = {
  restart: ['deploy.restart_policy', 'restart'],
  mode: ['deploy.mode'],
  'task.image': ['image', 'build'],
  'task.resources.limit.pids': ['deploy.resources.limits.pids', 'pids_limit'],
  'task.resources.reserve.generic': ['gpus', 'deploy.resources.reservations'],
}

/** @throws {SkeinError} as `loadStack` */
export async function surveyStack(inputs: StackInputs, dialectOptions: DialectOptions): Promise<StackSurvey> {
  // Load the files as if for a cluster that has a container engine and no services yet.
  const destination = async () => ({ hasEngine: true, running: [] })
  const { parsed, outline: stack } = await outlineProject({ ...inputs, destination }, dialectOptions)
  const configs = new Map<string, Uint8Array>()
  for (const desired of parsed.configs)
    configs.set(desired.name, (await readPayload('config', desired, parsed.diagnostics, inputs.read)).data)
  outlineOrThrow(parsed) // throws if a config could not be read
  const root = { path: '', line: 1, source: parsed.source as SourceMap }
  const section = fieldAt(root, 'services')
  const services = new Map(entriesOf(section.source).map(({ key }) => [serviceName(stack.name, key), fieldAt(section, key)]))
  const origin = originFrom(parsed)
  const originsOf = (payloads: readonly DesiredPayload[]) =>
    new Map(payloads.flatMap((payload) => originOf(payload, root).map((each) => [payload.name, each] as const)))
  return {
    stack,
    paths: parsed.paths ?? [],
    configs,
    origins: { secret: originsOf(parsed.secrets), config: originsOf(parsed.configs) },
    secretTexts: parsed.secrets.flatMap(({ from }) => (from.type === 'text' ? from.text : [])),
    exposed: new Map([...services].map(([name, { source }]) => [name, textsOf(entryOf(source, 'expose')?.value)])),
    locationOf(name, path) {
      const service = services.get(name) ?? section
      const keys = path.startsWith('autoscale') ? ['deploy.x-skein-autoscale'] : (keysOfPath[path] ?? [])
      const found = keys.map((key) => within(service, key.split('.'))).find((field) => field !== undefined)
      return found === undefined
        ? origin.locationOf({ kind: 'service', name, path })
        : { path: found.path, ...parsed.lines.placeOf(found.line) }
    },
  }
}

function originOf({ from, at }: DesiredPayload, root: YamlField): Origin[] {
  if (from.type === 'file') return [{ file: from.path }]
  const [, section = '', key] = /^(secrets|configs)\.(.+)\.environment$/.exec(at.path) ?? []
  const source = key === undefined ? undefined : within(root, [section, key, 'environment'])?.source
  return source?.kind === 'scalar' && /^[A-Za-z_]\w*$/.test(source.text) ? [{ variable: source.text }] : []
}

function within(field: YamlField, [key, ...rest]: readonly string[]): YamlField | undefined {
  if (key === undefined) return field
  return entryOf(field.source, key) && within(fieldAt(field, key), rest)
}

function entriesOf(source: SourceNode): SourceMap['entries'] {
  return source.kind === 'map' ? source.entries : []
}

function textsOf(source: SourceNode | undefined): readonly string[] {
  return source?.kind === 'list' ? source.items.flatMap((item) => (item.kind === 'scalar' ? item.text : [])) : []
}
