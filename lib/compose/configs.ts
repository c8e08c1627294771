/** Reads `configs:` of a stack file: external configs, and configs that a deploy creates from files or inline content. */
import { resolve } from 'node:path'
import { isSkeinError } from '../base/errors.js'
import { checkLabels } from '../model/check-node.js'
import { checkPayloadName } from '../model/payload.js'
import type { ConfigUse } from '../model/service.js'
import { definitionsOf } from './definitions.js'
import { namespaceLabel } from './deploy-plan.js'
import { type Field, type Readers, readPairs, readText } from './fields.js'
import { type Findings, type Note, pathTo } from './notes.js'
import { type Definition, type PayloadNames, readDefinition, readUses } from './payloads.js'
import type { Source } from './source.js'
import type { Variables } from './variables.js'

/** A config that a deploy creates, before its data are read. */
export interface DesiredConfig {
  /** The name in the cluster: the value of `name`, or `STACK_KEY`. */
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly from: { readonly type: 'file'; readonly path: string } | { readonly type: 'text'; readonly text: string }
  /** The location of the key that gives the data, for error messages. */
  readonly at: Omit<Note, 'why'>
}

export interface StackConfigs {
  readonly names: PayloadNames
  readonly desired: readonly DesiredConfig[]
}

interface Context {
  readonly stack: string
  /** Absolute; relative files start here. */
  readonly dir: string
  readonly variables: Variables
}

type Origin = Pick<DesiredConfig, 'from' | 'at'>
type Place = Pick<Field, 'path' | 'line'>

export function readStackConfigs(root: Source, context: Context, findings: Findings): StackConfigs {
  const names = new Map<string, string>()
  const desired = new Map<string, DesiredConfig>()
  for (const field of definitionsOf(root, 'configs', findings)) {
    const { name, config } = readConfig(field, context, findings)
    names.set(field.key, name)
    if (config === undefined) continue
    if (desired.has(name))
      refuse(field, `another config of this file is called ${name} in the cluster; give one another \`name\``, findings)
    desired.set(name, config)
  }
  return { names, desired: [...desired.values()] }
}

function readConfig(
  field: Field & { readonly key: string },
  context: Context,
  findings: Findings,
): { readonly name: string; readonly config: DesiredConfig | undefined } {
  const { stack } = context
  const origins: Origin[] = []
  let labels: Readonly<Record<string, string>> = {}
  let labelsAt: Place = field
  const before = findings.problems.length
  const definition = readDefinition(
    field,
    {
      ...originReaders(context, (origin) => origins.push(origin), findings),
      labels: (child) => {
        labelsAt = child
        labels = readPairs(child, () => '', findings) ?? {}
      },
      template_driver: (child) =>
        refuse(child, 'configs are given to tasks as they are; write what the template would become', findings),
    },
    findings,
  )
  const name = definition.name ?? (definition.isExternal ? field.key : `${stack}_${field.key}`)
  if (findings.problems.length > before) return { name, config: undefined }
  askModel({ path: pathTo(field.path, 'name'), line: field.line }, () => checkPayloadName(name, ''), findings)
  askModel(labelsAt, () => checkLabels(labels, ''), findings)
  const origin = onlyOrigin(field, origins, definition, findings)
  return { name, config: origin && { name, labels: { ...labels, [namespaceLabel]: stack }, ...origin } }
}

/** Readers for the keys that give a config's data. */
function originReaders({ dir, variables }: Context, take: (origin: Origin) => void, findings: Findings): Readers {
  const reader =
    (originOf: (text: string, at: Place) => Origin['from'] | undefined) =>
    ({ path, line, source }: Field): void => {
      const text = readText({ path, line, source }, findings)
      const from = text === undefined ? undefined : originOf(text, { path, line })
      if (from !== undefined) take({ from, at: { path, line } })
    }
  return {
    file: reader((file) => ({ type: 'file', path: resolve(dir, file) })),
    content: reader((text) => ({ type: 'text', text })),
    environment: reader((variable, at) => {
      const text = variables.valueOf(variable, at, findings)
      return text === undefined ? refuse(at, `the variable ${variable} is not set`, findings) : { type: 'text', text }
    }),
  }
}

/** The single source of a config's data. Undefined for an external config, or after recording a problem. */
function onlyOrigin(
  field: Place,
  [origin, second]: readonly Origin[],
  { isExternal }: Definition,
  findings: Findings,
): Origin | undefined {
  if (second !== undefined)
    return refuse(second.at, 'its data come from one place; keep one of `file`, `content` and `environment`', findings)
  if (origin !== undefined && isExternal)
    return refuse(origin.at, 'the cluster has an external config already; keep one of the two', findings)
  if (origin === undefined && !isExternal)
    return refuse(field, 'nothing says where its data are; give `file`, `content` or `external: true`', findings)
  return origin
}

function refuse({ path, line }: Place, why: string, findings: Findings): undefined {
  findings.problems.push({ path, line, why })
}

/** `configs:` of a service. */
export function readConfigUses(field: Field, names: PayloadNames, findings: Findings): readonly (string | ConfigUse)[] {
  return readUses(field, 'configs', names, findings).map(({ payload, target }) =>
    target === payload ? payload : { config: payload, target },
  )
}

/** Runs one of the cluster's validations locally, so that the error can name the file and line. */
export function askModel(place: Place, check: () => unknown, findings: Findings): void {
  try {
    check()
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_INVALID_SPEC') && !isSkeinError(error, 'ERR_SKEIN_TOO_LARGE')) throw error
    refuse(place, error.message, findings)
  }
}
