/**
 * Reads `secrets:` and `configs:` of a Compose file, at the top level and in a service. "Payload" means either a secret or a
 * config.
 */

import { checkPayloadName, type PayloadKind } from '../../../../model/data/payload.js'
import { checkLabels } from '../../../../model/nodes/check-node.js'
import type { ConfigUse, SecretUse } from '../../../../model/spec/service.js'
import type { Note, Place } from '../../../../model/stacks/note.js'
import { definitionsOf, identityKeys, identityOf } from '../definitions.js'
import { namespaceLabel } from '../deploy-plan.js'
import { type Diagnostics, recordError, reportNoEffect } from '../diagnostics.js'
import { readCount, readText, type YamlField } from '../fields.js'
import { asField, type FieldReader, fieldAt, listOf, mapOf, omitUndefined, readFileMode, readLabels } from '../readers.js'
import type { SourceNode } from '../source/source-tree.js'
import { clientPath } from '../values/mount-text.js'
import { validateWithModel } from './check-spec.js'
import type { FileContext, PayloadNames } from './file-context.js'

/** A secret or config that a deploy creates, before its data are read. */
export interface DesiredPayload {
  /** The name in the cluster: the value of `name`, or `STACK_KEY`. */
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly from: { readonly type: 'file'; readonly path: string } | { readonly type: 'text'; readonly text: string }
  /** The location of the key that gives the data, for error messages. */
  readonly at: Pick<Note, 'path' | 'line'>
}

type Context = Pick<FileContext, 'stack' | 'variables' | 'lines' | 'home'>
type Origin = Pick<DesiredPayload, 'from' | 'at'>

export function readStackPayloads(
  root: SourceNode,
  kind: PayloadKind,
  context: Context,
  diagnostics: Diagnostics,
): { readonly names: PayloadNames; readonly desired: readonly DesiredPayload[] } {
  const names = new Map<string, string>()
  const desired = new Map<string, DesiredPayload>()
  for (const field of definitionsOf(root, `${kind}s`, diagnostics)) {
    const { name, payload } = readDefinition(field, kind, context, diagnostics)
    names.set(field.key, name)
    if (payload === undefined) continue
    if (desired.has(name))
      recordError(field, `another ${kind} of this file is called ${name} in the cluster; give one another \`name\``, diagnostics)
    desired.set(name, payload)
  }
  return { names, desired: [...desired.values()] }
}

function readDefinition(
  field: YamlField & { readonly key: string },
  kind: PayloadKind,
  context: Context,
  diagnostics: Diagnostics,
): { readonly name: string; readonly payload: DesiredPayload | undefined } {
  const before = diagnostics.problems.length
  const noDriver = (child: YamlField) =>
    recordError(child, `the cluster stores ${kind}s itself; give \`file\` or \`external: true\``, diagnostics)
  /**
   * @composeKeys secrets configs
   * - `name`, `external`, `labels`, `file`, `environment`, `content`: These define the object and the source of its data.
   *   [Changed data](docs/guides/stack-files.md#changing-a-secret-or-config) get a new name.
   * - `driver`, `driver_opts`, `template_driver` (refused): If these were ignored, the task would get the wrong data.
   */
  const declared = mapOf({
    ...identityKeys,
    ...originKeys(context),
    labels: readLabels,
    driver: noDriver,
    driver_opts: noDriver,
    template_driver: (child) =>
      recordError(
        child,
        `${kind}s are given to tasks as they are; write what the template would become, or pass values such as {{.Task.Slot}} in \`environment\` and let the entrypoint write the file`,
        diagnostics,
      ),
  })(field, diagnostics)
  const { name, isExternal } = identityOf(declared, field.key, context.stack)
  if (diagnostics.problems.length > before) return { name, payload: undefined }
  validateWithModel(fieldAt(field, 'name'), () => checkPayloadName(name, ''), diagnostics)
  validateWithModel(fieldAt(field, 'labels'), () => checkLabels(declared.labels ?? {}, ''), diagnostics)
  const [origin, second] = [declared.file, declared.content, declared.environment].filter((each) => each !== undefined)
  if (second !== undefined)
    recordError(second.at, 'it can have only one source; set only one of `file`, `content` and `environment`', diagnostics)
  else if (origin !== undefined && isExternal)
    recordError(origin.at, `the cluster has an external ${kind} already; keep one of the two`, diagnostics)
  else if (origin !== undefined)
    return { name, payload: { name, labels: { ...declared.labels, [namespaceLabel]: context.stack }, ...origin } }
  else if (!isExternal) recordError(field, 'it has no source; set `file`, `content` or `external: true`', diagnostics)
  return { name, payload: undefined }
}

/** Readers for the keys that give the data. */
function originKeys({ lines, variables, home }: Context) {
  const reader =
    (originOf: (text: string, at: Place, diagnostics: Diagnostics) => Origin['from'] | undefined): FieldReader<Origin> =>
    (field, diagnostics) => {
      const at = { path: field.path, line: field.line }
      const text = readText(field, diagnostics)
      const from = text === undefined ? undefined : originOf(text, at, diagnostics)
      return from && { from, at }
    }
  return {
    file: reader((file, { line }) => ({ type: 'file', path: clientPath(file, { dir: lines.dirOf(line), home }) })),
    content: reader((text) => ({ type: 'text', text })),
    environment: reader((variable, at, diagnostics) => {
      const text = (lines.variablesOf(at.line) ?? variables).valueOf(variable, at, diagnostics)
      return text === undefined ? recordError(at, `the variable ${variable} is not set`, diagnostics) : { type: 'text', text }
    }),
  }
}

interface Uses {
  readonly secret: SecretUse
  readonly config: ConfigUse
}

const forContainers: FieldReader<number> = (field, diagnostics) =>
  reportNoEffect(field, "the files of a process belong to the peer's user", diagnostics)

/**
 * @composeKeys services.secrets services.configs
 * - `source`, `target`: These name the secret or config, and the file in which the task gets it.
 * - `uid`, `gid`, `mode`: These set the file's owner and permissions. They apply only to containers.
 */
const readContainerUse = mapOf({ source: asField, target: readText, uid: readCount, gid: readCount, mode: readFileMode })
const readProcessUse = mapOf({ source: asField, target: readText, uid: forContainers, gid: forContainers, mode: forContainers })

/** Reads the list of a service: names from the top level, or maps with `source` and `target`. */
export function usesOf<Kind extends PayloadKind>(
  kind: Kind,
  names: PayloadNames,
  driver: { readonly runsContainer: boolean },
): FieldReader<readonly (string | Uses[Kind])[]> {
  const readLongForm = driver.runsContainer ? readContainerUse : readProcessUse
  return listOf((item, diagnostics) => {
    const declared: ReturnType<typeof readLongForm> =
      item.source.kind === 'map' ? readLongForm(item, diagnostics) : { source: item }
    const { source, target, ...access } = declared
    if (source === undefined)
      return recordError(fieldAt(item, 'source'), `missing; name one of the ${kind}s of the top level`, diagnostics)
    const key = readText(source, diagnostics)
    if (key === undefined) return undefined
    const name = names.get(key)
    if (name === undefined)
      return recordError(source, `no ${kind} ${key} at the top level; add \`${kind}s: {${key}: {external: true}}\``, diagnostics)
    const file = { target: target ?? key, ...omitUndefined(access) }
    if (file.target === name && Object.keys(access).length === 0) return name
    const uses: Uses = { secret: { secret: name, ...file }, config: { config: name, ...file } }
    return uses[kind]
  }, `a list of ${kind}s`)
}
