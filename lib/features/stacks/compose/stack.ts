/**
 * The top level of the Compose file parser. Turns the texts of a stack's files into service specs, builds, secrets, configs and
 * networks, and collects errors and warnings. It performs no I/O.
 */

import { homeIn } from '../../../base/paths.js'
import { warnOfUnknownOptions } from '../../../base/values/unknown-options.js'
import { isContainer } from '../../../model/nodes/driver-abilities.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { StackBuild } from '../../../model/stacks/build-settings.js'
import type { StackNetwork, StackPath } from '../../../model/stacks/loaded-stack.js'
import type { Note } from '../../../model/stacks/note.js'
import { type StackMode, stackModes } from '../../../model/stacks/stack-mode.js'
import { secretsOfRoutes } from '../../../model/traffic/http-route.js'
import { pathTo } from '../../../model/validate.js'
import { type Diagnostics, emptyDiagnostics, recordError } from './diagnostics.js'
import { readMap, readText, reportUnexpected, type YamlField } from './fields.js'
import { enclosedBuild } from './inline-files.js'
import { knownTopLevelKeys } from './keys.js'
import type { ParseContext } from './parse-context.js'
import { choiceOf, fieldAt, omitUndefined } from './readers.js'
import { pathsOf } from './sending.js'
import { checkSpec } from './service/check-spec.js'
import type { FileContext } from './service/file-context.js'
import { readStackNetworks, stackDefaultNetwork } from './service/networks.js'
import { type DesiredPayload, readStackPayloads } from './service/payloads.js'
import { withRelations } from './service/relations.js'
import { driverChooser, readService, serviceName } from './service/service.js'
import { specOf } from './service/service-spec.js'
import { readStackVolumes } from './service/volumes.js'
import { OverBudgetError } from './source/budget.js'
import type { Environment } from './source/interpolate.js'
import { LineIndex } from './source/line-index.js'
import { ReferencedFiles } from './source/referenced-files.js'
import { entryOf } from './source/source.js'
import type { SourceMap } from './source/source-tree.js'
import type { StackText } from './source/stack-source.js'
import { type ProjectContext, readProject } from './source/stages.js'
import { Variables } from './source/variables.js'
import { Middlewares } from './traefik/traefik-middlewares.js'

/** What `parseStack` needs besides the text: the stack's name, its directory and the variables. */
export interface ServiceContext {
  /** The stack's name: services become `STACK_name` and carry it as a label. */
  readonly stack: string
  /** Absolute; relative paths start here. */
  readonly dir: string
  /** Variables, also for `environment` keys without a value. */
  readonly env: Environment
}

/** What `parseStack` has found in a stack file. */
export interface ParseStackResult {
  /** The specs of the stack's services. */
  readonly services: readonly ServiceSpec[]
  /** The images to build, for the services with a `build` key. */
  readonly builds: readonly StackBuild[]
  /** The secrets that a deploy creates. */
  readonly secrets: readonly DesiredPayload[]
  /** The configs that a deploy creates. */
  readonly configs: readonly DesiredPayload[]
  /** The networks that a deploy creates. */
  readonly networks: readonly StackNetwork[]
  /** The file's errors and warnings. Parsing continues after an error, so that all are reported at once. */
  readonly findings: {
    /** Errors that make the file invalid. */
    readonly problems: Note[]
    /** Keys of the Compose specification that skein does not carry out. */
    readonly notHonoured: Note[]
    /** Valid but possibly surprising input. */
    readonly warnings: Note[]
  }
}

export interface ParsedStack {
  readonly name: string
  /** The merged files. Undefined if they cannot be parsed. */
  readonly source: SourceMap | undefined
  readonly services: readonly ServiceSpec[]
  readonly builds: readonly StackBuild[]
  /** The file's `x-skein-mode`, which selects Swarm's or Compose's defaults. */
  readonly mode?: StackMode
  /** Local paths that the services use, and that a deploy may upload to the nodes. */
  readonly paths?: readonly StackPath[]
  /** The services whose HTTP routes were converted from Traefik labels. */
  readonly routedByLabels?: readonly string[]
  readonly secrets: readonly DesiredPayload[]
  readonly configs: readonly DesiredPayload[]
  readonly networks: readonly StackNetwork[]
  /** The `x-skein-routed` setting of each external network that has one, by name. */
  readonly externalRouting?: Readonly<Record<string, boolean>>
  /** Names in the cluster of services whose profiles are not active. */
  readonly leftOut: readonly string[]
  readonly diagnostics: Diagnostics
  /** Maps the line number of an error or warning to its file. */
  readonly lines: LineIndex
}

/**
 * Parses a stack file into service specs and findings. Pure, so references to other files are errors. The specs may be deployed
 * only if `findings.problems` is empty.
 * @example
 * import { parseStack } from 'skein/compose'
 *
 * const { services, findings } = parseStack('services: { web: { image: nginx } }', { stack: 'shop', dir: '/srv/shop', env: {} })
 * console.log(findings.problems.length === 0 ? services : findings.problems)
 */
export function parseStack(text: string, context: ServiceContext): ParseStackResult {
  warnOfUnknownOptions('parseStack', context, ['stack', 'dir', 'env'])
  const { stack, dir, env } = context
  const contents = new ReferencedFiles()
  const { services, builds, secrets, configs, networks, diagnostics } = readStack([{ file: '', text }], {
    dialect: 'swarm',
    stack,
    dir,
    home: homeIn(env),
    variables: new Variables(env),
    contents,
  })
  for (const path of contents.wanted)
    diagnostics.problems.push({ path: '', line: 1, why: `refers to ${path}; read it with loadStack` })
  const { budget: _, ...collected } = diagnostics
  return { services, builds, secrets, configs, networks, findings: collected }
}

/**
 * Parses the files of a stack without I/O. Files that they refer to, and that are not loaded yet, are added to `contents.wanted`.
 * The caller must then load those and call again. A stack that expands beyond the parser's size limit (its budget) yields only
 * that error.
 */
export function readStack(texts: readonly StackText[], input: StackContext): ParsedStack {
  const unread: ParsedStack = {
    name: input.stack ?? 'stack',
    source: undefined,
    services: [],
    builds: [],
    secrets: [],
    configs: [],
    networks: [],
    leftOut: [],
    diagnostics: emptyDiagnostics(),
    lines: new LineIndex(),
  }
  try {
    return readWithinBudget(texts, input, unread)
  } catch (error) {
    if (!(error instanceof OverBudgetError)) throw error
    input.contents.wanted.clear()
    return { ...unread, diagnostics: { ...emptyDiagnostics(), problems: [{ ...error.location, why: error.message }] } }
  }
}

/** @throws {OverBudgetError} */
function readWithinBudget(texts: readonly StackText[], input: StackContext, unread: ParsedStack): ParsedStack {
  const { dir, home, inlineFiles, variables, contents, drivers, containers } = input
  const { diagnostics, lines } = unread
  const reading = { dialect: input.dialect, variables, contents, diagnostics, lines }
  const { stack, source, inactive } = readProject(texts, input, reading)
  let parsed: ParsedStack = { ...unread, name: stack, source, leftOut: [...inactive].map((key) => serviceName(stack, key)) }
  if (source === undefined) return parsed
  const base = { dialect: input.dialect, stack, dir, home, inlineFiles, variables, contents, lines }
  const secrets = readStackPayloads(source, 'secret', base, diagnostics)
  const configs = readStackPayloads(source, 'config', base, diagnostics)
  const networks = readStackNetworks(source, stack, diagnostics)
  const context = {
    ...base,
    secrets: secrets.names,
    configs: configs.names,
    networks,
    drivers,
    containers,
    volumes: readStackVolumes(source, stack, diagnostics),
  }
  const readAlready = (): void => undefined
  /**
   * @composeKeys
   * - `version`: The version is accepted, but not used.
   * - `name`, `include`, `services`, `networks`, `volumes`, `secrets`, `configs`: These are the parts of a [stack
   *   file](docs/guides/stack-files.md).
   * - `x-skein-mode`: The value `compose` or `swarm` chooses [which defaults](docs/guides/compose-mode.md)
   *   apply.
   */
  readMap(
    { path: '', line: 1, source },
    {
      version: (field) => {
        if (field.source.kind !== 'scalar') reportUnexpected(field, 'a text', diagnostics)
      },
      name: (field) => checkStackName(readText(field, diagnostics), field, stack, reading),
      services: (field) => {
        parsed = { ...parsed, ...readServices(withoutInactiveServices(inactive, field, diagnostics), context, diagnostics) }
      },
      'x-skein-mode': (field) => {
        parsed = { ...parsed, ...omitUndefined({ mode: choiceOf(...stackModes)(field, diagnostics) }) }
      },
      secrets: readAlready,
      configs: readAlready,
      networks: readAlready,
      volumes: readAlready,
    },
    knownTopLevelKeys,
    diagnostics,
  )
  for (const note of variables.notes) diagnostics.warnings.push(note)
  if (entryOf(source, 'services') === undefined)
    diagnostics.problems.push({ path: 'services', line: 1, why: 'missing; a stack file names at least one service' })
  const external = [...networks.values()].flatMap(({ name, brought, routed }) =>
    brought === undefined && routed !== undefined ? [[name, routed] as const] : [],
  )
  return {
    ...parsed,
    ...(external.length > 0 && { externalRouting: Object.fromEntries(external) }),
    secrets: [...secrets.desired, ...parsed.secrets],
    configs: configs.desired,
    networks: networksUsed(parsed.services, context),
  }
}

interface StackContext
  extends ProjectContext,
    Pick<ParseContext, 'dialect' | 'variables' | 'contents'>,
    Pick<FileContext, 'home' | 'inlineFiles' | 'drivers' | 'containers'> {}

/**
 * The networks to create: those that a service uses. `brought` is the definition of a network that the stack creates itself, and
 * is undefined for an external one.
 */
function networksUsed(services: readonly ServiceSpec[], { stack, networks }: FileContext): readonly StackNetwork[] {
  const used = new Set(services.flatMap(({ task }) => task.networks ?? []))
  const ofContainers = new Set(services.flatMap(({ task }) => (isContainer(task) ? (task.networks ?? []) : [])))
  const implicit = stackDefaultNetwork(stack)
  // Two names in the file may stand for one network.
  const byName = new Map<string, StackNetwork | undefined>([[implicit.name, implicit]])
  for (const { name, brought } of networks.values()) byName.set(name, brought ?? byName.get(name))
  return [...byName.values()]
    .flatMap((network) => (network !== undefined && used.has(network.name) ? [network] : []))
    .map((network) =>
      ofContainers.has(network.name) || network.routed !== undefined ? network : { name: network.name, labels: network.labels },
    )
}

function withoutInactiveServices(inactive: ReadonlySet<string>, services: YamlField, diagnostics: Diagnostics): YamlField {
  const { source } = services
  if (source.kind !== 'map') return services
  if (source.entries.length === 0) recordError(services, 'expected a map of services, and it is empty', diagnostics)
  return { ...services, source: { ...source, entries: source.entries.filter(({ key }) => !inactive.has(key)) } }
}

function checkStackName(
  name: string | undefined,
  { path, line }: YamlField,
  stack: string,
  { dialect, diagnostics }: ParseContext,
): void {
  if (name === undefined || name === stack || (dialect === 'compose' && name.toLowerCase() === stack)) return
  diagnostics.warnings.push({ path, line, why: `the stack is deployed as ${stack}; this name is not used` })
}

function readServices(
  field: YamlField,
  context: FileContext,
  diagnostics: Diagnostics,
): Pick<ParsedStack, 'services' | 'builds' | 'paths' | 'routedByLabels' | 'secrets'> {
  if (field.source.kind !== 'map')
    return reportUnexpected(field, 'a map of services', diagnostics) ?? { services: [], builds: [], secrets: [] }
  const { entries } = field.source
  const driverOf = driverChooser(
    entries.map(({ value }) => value),
    context.drivers,
    context.containers,
  )
  const read = entries.map(({ key, line, value: source }) => {
    const own: Diagnostics = { ...diagnostics, problems: [] }
    return { ...readService(key, { path: pathTo(field.path, key), line, source }, driverOf(source, key), context, own), own }
  })
  // Traefik middlewares are collected first, because one service's labels may use those of another.
  const middlewares = new Middlewares(read, context, diagnostics)
  const names = new Set<string>()
  const paths: StackPath[] = []
  const routedByLabels: string[] = []
  const services = withRelations(read, diagnostics).map((service) => {
    const { own, name } = service
    const spec = specOf(service, context, middlewares, own)
    checkSpec(spec, service.field, own, [...own.problems])
    if (names.has(name)) recordError(service.field, `another service is called ${name} in the cluster; rename one of them`, own)
    names.add(name)
    if (spec.routes !== undefined && service.declared['x-skein-routes'] === undefined) routedByLabels.push(name)
    paths.push(...pathsOf(service, spec.task.mounts ?? [], context, own))
    for (const problem of own.problems) diagnostics.problems.push(problem)
    return spec
  })
  const builds = read.flatMap(({ name, field: at, declared: { build, image } }) => {
    if (build === undefined) return []
    const planned = { ...build, service: name, hasImage: image !== undefined }
    // A stack that was passed as a string builds from the files passed with it, not from the disk.
    return context.inlineFiles === undefined
      ? planned
      : (enclosedBuild(planned, fieldAt(at, 'build'), context.inlineFiles, diagnostics) ?? [])
  })
  const used = new Set(services.flatMap(({ routes }) => secretsOfRoutes(routes)))
  const secrets = [...middlewares.secrets.values()].filter(({ name }) => used.has(name))
  return { services, builds, secrets, ...(paths.length > 0 && { paths }), ...(routedByLabels.length > 0 && { routedByLabels }) }
}
