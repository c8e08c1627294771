import type { ServiceSpec } from '../model/service.js'
import { checkSpec } from './check-spec.js'
import { type DesiredConfig, readStackConfigs } from './configs.js'
import { Contents } from './contents.js'
import { type Field, readMap, readText, readTexts, wrong } from './fields.js'
import { knownTopLevelKeys } from './keys.js'
import { LineBook } from './line-book.js'
import { readStackNetworks, type StackNetwork } from './networks.js'
import { type Findings, noFindings, pathTo } from './notes.js'
import { readStackSecrets } from './secrets.js'
import { type FileContext, readService, type ServiceContext } from './service.js'
import type { Reading } from './services.js'
import { entryOf, isNothing } from './source.js'
import { readSources, type StackText } from './stack-source.js'
import { Variables } from './variables.js'

export interface ParsedStack {
  readonly services: readonly ServiceSpec[]
  readonly configs: readonly DesiredConfig[]
  readonly networks: readonly StackNetwork[]
  /** Names in the cluster of services whose profiles are not active. */
  readonly leftOut: readonly string[]
  readonly findings: Findings
  /** Finds the file of a note's line. */
  readonly lines: LineBook
}

/**
 * Parses a stack file into service specs and findings. Pure, so references to other files are errors. The specs may be deployed
 * only if `findings.problems` is empty.
 */
export function parseStack(text: string, { stack, dir, env }: ServiceContext): Omit<ParsedStack, 'leftOut' | 'lines'> {
  const contents = new Contents()
  const { services, configs, networks, findings } = readStack([{ file: '', text }], {
    stack,
    dir,
    variables: new Variables(env),
    contents,
  })
  for (const path of contents.wanted)
    findings.problems.push({ path: '', line: 1, why: `refers to ${path}; read it with loadStack` })
  return { services, configs, networks, findings }
}

/** Reads the files of a stack. Pure. The result is incomplete while `contents.wanted` is not empty. */
export function readStack(texts: readonly StackText[], { stack, dir, variables, contents }: StackContext): ParsedStack {
  const findings = noFindings()
  const lines = new LineBook()
  const source = readSources(texts, dir, { variables, contents, findings, lines })
  if (source === undefined) return { services: [], configs: [], networks: [], leftOut: [], findings, lines }
  const root = { path: '', line: 1, source }
  const secrets = readStackSecrets(source, findings)
  const { names: configs, desired } = readStackConfigs(source, { stack, dir, variables }, findings)
  const networks = readStackNetworks(source, stack, findings)
  const services: ServiceSpec[] = []
  const leftOut: string[] = []
  let hasServices = false
  readMap(
    root,
    {
      version: (field) => {
        if (field.source.kind !== 'scalar') wrong(field, 'a text', findings)
      },
      name: (field) => noteName(readText(field, findings), field, stack, findings),
      services: (field) => {
        hasServices = true
        const { active, others } = byProfile(field, variables, findings)
        services.push(...readServices(active, { stack, dir, secrets, configs, networks }, findings))
        leftOut.push(...others.map((name) => `${stack}_${name}`))
      },
      secrets: () => undefined, // read already
      configs: () => undefined, // read already
      networks: () => undefined,
    },
    knownTopLevelKeys,
    findings,
  )
  if (!hasServices) findings.problems.push({ path: 'services', line: 1, why: 'missing; a stack file names at least one service' })
  const used = new Set(services.flatMap(({ task }) => task.networks ?? []))
  const brought = [...networks.values()].flatMap((each) =>
    each.brought !== undefined && used.has(each.name) ? [each.brought] : [],
  )
  // Two names in the file may stand for one network.
  const byName = new Map(brought.map((each) => [each.name, each]))
  return { services, configs: desired, networks: [...byName.values()], leftOut, findings, lines }
}

interface StackContext extends Pick<Reading, 'variables' | 'contents'> {
  readonly stack: string
  /** Absolute; relative paths start here. */
  readonly dir: string
}

/** Services with `profiles` run only when COMPOSE_PROFILES names one of them, as in Compose. */
function byProfile(
  field: Field,
  variables: Variables,
  findings: Findings,
): { readonly active: Field; readonly others: readonly string[] } {
  const { source } = field
  if (source.kind !== 'map') return { active: field, others: [] }
  if (source.entries.length === 0) wrong(field, 'a map of services', findings)
  const others: string[] = []
  const entries = source.entries.filter(({ key, value }) => {
    const given = entryOf(value, 'profiles')
    if (given === undefined || isNothing(given.value)) return true
    const at = { path: pathTo(pathTo(field.path, key), 'profiles'), line: given.line, source: given.value }
    const profiles = readTexts(at, findings) ?? []
    if (profiles.length === 0) return true
    const wanted = (variables.valueOf('COMPOSE_PROFILES', at, findings) ?? '').split(',').map((each) => each.trim())
    const isActive = wanted.some((each) => each === '*' || profiles.includes(each))
    if (!isActive) others.push(key)
    return isActive
  })
  return { active: { ...field, source: { ...source, entries } }, others }
}

function noteName(name: string | undefined, { path, line }: Field, stack: string, findings: Findings): void {
  if (name === undefined || name === stack) return
  findings.warnings.push({ path, line, why: `the stack is deployed as ${stack}; this name is not used` })
}

function readServices(field: Field, context: FileContext, findings: Findings): readonly ServiceSpec[] {
  if (field.source.kind !== 'map') {
    wrong(field, 'a map of services', findings)
    return []
  }
  return field.source.entries.map(({ key, line, value }) => {
    const service = { path: pathTo(field.path, key), line, source: value }
    const before = findings.problems.length
    const spec = readService(key, service, context, findings)
    checkSpec(spec, service, findings, findings.problems.slice(before))
    return spec
  })
}
