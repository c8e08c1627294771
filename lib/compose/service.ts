import { resolve } from 'node:path'
import { defaultNetwork } from '../model/network.js'
import type { Placement, RestartPolicy, ServiceSpec, TaskTemplate } from '../model/service.js'
import { hasTemplate, templateNames, unknownTemplates } from '../model/task-templates.js'
import { readConfigUses } from './configs.js'
import { namespaceLabel } from './deploy-plan.js'
import {
  type Field,
  readChoice,
  readCount,
  readCpus,
  readDuration,
  readMap,
  readMemory,
  readPairs,
  readText,
  readTexts,
  unlessNothing,
  wrong,
} from './fields.js'
import type { Environment } from './interpolate.js'
import { knownDeployKeys, knownLimitKeys, knownNowhere, knownReservationKeys, knownServiceKeys } from './keys.js'
import { readNetworkUses, type StackNetworks } from './networks.js'
import { type Findings, pathTo } from './notes.js'
import type { PayloadNames, PayloadsKey } from './payloads.js'
import { readSecretUses } from './secrets.js'
import { entryOf, isNothing, type Source } from './source.js'
import { splitWords } from './words.js'

export interface ServiceContext {
  /** The stack's name: services become `STACK_name` and carry it as a label. */
  readonly stack: string
  /** Absolute; a relative `working_dir` starts here. */
  readonly dir: string
  /** Variables, also for `environment` keys without a value. */
  readonly env: Environment
}

/** `ServiceContext` with the file's top-level definitions. */
export interface FileContext extends Omit<ServiceContext, 'env'>, Readonly<Record<PayloadsKey, PayloadNames>> {
  readonly networks: StackNetworks
}

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] }
type Amounts = { cpus?: number; memoryBytes?: number }
type Deploy = {
  labels?: Readonly<Record<string, string>>
  replicas?: number
  restart?: Mutable<RestartPolicy>
  placement?: Mutable<Placement>
  reserve?: Amounts
  limit?: Amounts
}

/** Drivers that can run nothing without a command. */
const commandDrivers = ['process', 'inline']

/** Converts one entry of `services:` to a spec. The spec is complete only if no problem was added to `findings`. */
export function readService(
  name: string,
  field: Field,
  { stack, dir, secrets, configs, networks }: FileContext,
  findings: Findings,
): ServiceSpec {
  const task: Mutable<TaskTemplate> = {}
  let deploy: Deploy = {}
  const words: { entrypoint: readonly string[]; command: readonly string[] | undefined } = { entrypoint: [], command: undefined }
  const entrypoint = entryOf(field.source, 'entrypoint')
  const hasEntrypoint = entrypoint !== undefined && !isEmptyCommand(entrypoint.value)
  let hasCommand = hasEntrypoint
  readMap(
    field,
    {
      image: () => undefined, // handled below, once the driver is known
      profiles: () => undefined, // services with inactive profiles are already filtered out
      entrypoint: (child) => {
        if (hasEntrypoint) words.entrypoint = readCommand(child, findings) ?? []
      },
      command: (child) => {
        hasCommand = true
        if (!(hasEntrypoint && isEmptyCommand(child.source))) words.command = readCommand(child, findings)
      },
      environment: unlessNothing((child) => {
        // Keys without a value were already looked up. A key that still has none is unset.
        set(
          task,
          'env',
          readPairs(child, () => undefined, findings),
        )
      }),
      working_dir: (child) => {
        const given = readText(child, findings)
        if (given !== undefined) task.workingDir = resolve(dir, given)
      },
      secrets: unlessNothing((child) => {
        task.secrets = readSecretUses(child, secrets, findings)
      }),
      configs: unlessNothing((child) => {
        task.configs = readConfigUses(child, configs, findings)
      }),
      networks: unlessNothing((child) => {
        task.networks = readNetworkUses(child, networks, findings)
      }),
      stop_signal: (child) => set(task, 'stopSignal', readSignal(child, findings)),
      stop_grace_period: (child) => set(task, 'stopGraceMs', readDuration(child, findings)),
      'x-skein-driver': (child) => set(task, 'driver', readText(child, findings)),
      'x-skein-self-fence-after': (child) => set(task, 'selfFenceAfterMs', readDuration(child, findings)),
      deploy: unlessNothing((child) => {
        deploy = readDeploy(child, findings)
      }),
    },
    knownServiceKeys,
    findings,
  )
  // As in Compose, the file may redefine the default network for services that list no networks.
  const { name: usual } = networks.get(defaultNetwork.name) ?? defaultNetwork
  if ((task.networks ?? []).length === 0 && usual !== defaultNetwork.name) task.networks = [usual]
  if (words.command !== undefined || words.entrypoint.length > 0) task.command = [...words.entrypoint, ...(words.command ?? [])]
  checkTemplates(task, field, findings)
  const image = entryOf(field.source, 'image')
  if (image !== undefined && task.driver === undefined) {
    const why =
      'containers do not run in this version; to run `command` as a process on the nodes themselves add `x-skein-driver: process` to the service'
    findings.problems.push({ path: pathTo(field.path, 'image'), line: image.line, why })
    task.driver = 'container' // avoids a second error about a missing command
  } else if (image !== undefined) {
    const why = `not honoured by this version: the ${task.driver} driver runs \`command\` without it`
    findings.notHonoured.push({ path: pathTo(field.path, 'image'), line: image.line, why })
  }
  const driver = task.driver ?? 'process'
  if (!hasCommand && field.source.kind === 'map' && commandDrivers.includes(driver)) {
    const container = ['image', 'build'].find((key) => entryOf(field.source, key) !== undefined)
    const because =
      container === undefined
        ? `the ${driver} driver has nothing to run`
        : `\`${container}\` alone cannot run with the ${driver} driver`
    const example = driver === 'process' ? 'command: node server.mjs' : 'command: NAME-OF-THE-FUNCTION'
    findings.problems.push({
      path: pathTo(field.path, 'command'),
      line: field.line,
      why: `missing: ${because}; give \`command\`, as \`${example}\``,
    })
  }
  if (deploy.reserve !== undefined || deploy.limit !== undefined) {
    task.resources = {
      ...(deploy.reserve === undefined ? {} : { reserve: deploy.reserve }),
      ...(deploy.limit === undefined ? {} : { limit: deploy.limit }),
    }
  }
  if (deploy.limit !== undefined && driver === 'process') {
    const line = lineOf(field, ['deploy', 'resources', 'limits'])
    const why = 'recorded, but the process driver does not enforce limits'
    findings.warnings.push({ path: pathTo(field.path, 'deploy.resources.limits'), line, why })
  }
  return {
    name: `${stack}_${name}`,
    labels: { ...deploy.labels, [namespaceLabel]: stack },
    task,
    ...(deploy.replicas === undefined ? {} : { mode: { replicas: deploy.replicas } }),
    ...(deploy.placement === undefined ? {} : { placement: deploy.placement }),
    ...(deploy.restart === undefined ? {} : { restart: deploy.restart }),
  }
}

/** `TERM` is SIGTERM, as for Docker. */
function readSignal(field: Field, findings: Findings): string | undefined {
  const name = readText(field, findings)
  return name !== undefined && /^[A-Z][A-Z0-9]*$/.test(name) && !name.startsWith('SIG') ? `SIG${name}` : name
}

/** In Compose, an empty command or entrypoint only clears the image's default. */
function isEmptyCommand(source: Source): boolean {
  return (
    isNothing(source) || (source.kind === 'list' ? source.items.length === 0 : source.kind === 'scalar' && source.value === '')
  )
}

/** Reports templates that the nodes would not expand. */
function checkTemplates({ env = {}, command = [] }: TaskTemplate, field: Field, findings: Findings): void {
  for (const [name, value] of Object.entries(env)) {
    const [unknown] = unknownTemplates(value)
    if (unknown === undefined) continue
    const known = templateNames.map((each) => `{{.${each}}}`).join(' ')
    const why = `${unknown} is not filled in by this version; use one of ${known}`
    findings.problems.push({ path: pathTo(field.path, `environment.${name}`), line: lineOf(field, ['environment', name]), why })
  }
  if (!command.some(hasTemplate)) return
  const why = 'templates are filled in in `environment` alone, as by Docker; the command gets this text as it is'
  findings.warnings.push({ path: pathTo(field.path, 'command'), line: lineOf(field, ['command']), why })
}

/** A list is kept; a text is split by the shell's quoting rules, but no shell runs it. */
function readCommand(field: Field, findings: Findings): readonly string[] | undefined {
  const { source, path, line } = field
  if (source.kind === 'list' && source.items.length > 0) return readTexts(field, findings)
  if (source.kind !== 'scalar' || typeof source.value !== 'string')
    return wrong(field, 'a command line or a list of its words', findings)
  const split = splitWords(source.value)
  if (!split.ok) {
    findings.problems.push({ path, line, why: split.why })
    return undefined
  }
  if (split.words.length === 0) return wrong(field, 'a command line or a list of its words', findings)
  for (const operator of split.operators) {
    const why = `no shell runs this: \`${operator}\` is passed as an argument; for a shell write ["sh", "-c", "…"]`
    findings.warnings.push({ path, line, why })
  }
  return split.words
}

function readDeploy(field: Field, findings: Findings): Deploy {
  const deploy: Deploy = {}
  readMap(
    field,
    {
      mode: (child) => readMode(child, findings),
      replicas: (child) => set(deploy, 'replicas', readCount(child, findings)),
      labels: unlessNothing((child) =>
        set(
          deploy,
          'labels',
          readPairs(child, () => '', findings),
        ),
      ),
      restart_policy: unlessNothing((child) => {
        deploy.restart = readRestart(child, findings)
      }),
      placement: unlessNothing((child) => {
        deploy.placement = readPlacement(child, findings)
      }),
      resources: unlessNothing((child) => {
        const readers = {
          limits: unlessNothing((limits) => {
            deploy.limit = readAmounts(limits, knownLimitKeys, findings)
          }),
          reservations: unlessNothing((reservations) => {
            deploy.reserve = readAmounts(reservations, knownReservationKeys, findings)
          }),
        }
        readMap(child, readers, knownNowhere, findings)
      }),
    },
    knownDeployKeys,
    findings,
  )
  return deploy
}

/** Other modes are errors, not warnings: ignoring the mode would run the wrong number of tasks. */
function readMode(field: Field, findings: Findings): void {
  const modes = ['replicated', 'global', 'replicated-job', 'global-job'] as const
  const mode = readChoice(field, modes, findings)
  if (mode === undefined || mode === 'replicated') return
  findings.problems.push({ path: field.path, line: field.line, why: `mode ${mode} is not in this version; use replicated` })
}

function readRestart(field: Field, findings: Findings): Mutable<RestartPolicy> {
  const restart: Mutable<RestartPolicy> = {}
  readMap(
    field,
    {
      condition: (child) => set(restart, 'when', readChoice(child, ['any', 'on-failure', 'none'], findings)),
      delay: (child) => set(restart, 'delayMs', readDuration(child, findings)),
      max_attempts: (child) => set(restart, 'attemptsMax', readCount(child, findings)),
      window: (child) => set(restart, 'windowMs', readDuration(child, findings)),
    },
    knownNowhere,
    findings,
  )
  return restart
}

function readPlacement(field: Field, findings: Findings): Mutable<Placement> {
  const placement: Mutable<Placement> = {}
  readMap(
    field,
    {
      constraints: unlessNothing((child) => set(placement, 'constraints', readTexts(child, findings))),
      preferences: unlessNothing((child) => {
        placement.spread = readPreferences(child, findings)
      }),
      max_replicas_per_node: (child) => set(placement, 'maxPerNode', readCount(child, findings)),
    },
    knownNowhere,
    findings,
  )
  return placement
}

function readPreferences(field: Field, findings: Findings): readonly string[] {
  const spread: string[] = []
  if (field.source.kind !== 'list') {
    wrong(field, 'a list of `spread: node.labels.NAME`', findings)
    return spread
  }
  for (const [index, source] of field.source.items.entries()) {
    const item = { path: pathTo(field.path, index), line: source.line, source }
    const readers = {
      spread: (child: Field) => {
        const over = readText(child, findings)
        if (over !== undefined) spread.push(over)
      },
    }
    readMap(item, readers, knownNowhere, findings)
  }
  return spread
}

function readAmounts(field: Field, known: Readonly<Record<string, string>>, findings: Findings): Amounts {
  const amounts: Amounts = {}
  const readers = {
    cpus: (child: Field) => set(amounts, 'cpus', readCpus(child, findings)),
    memory: (child: Field) => set(amounts, 'memoryBytes', readMemory(child, findings)),
  }
  readMap(field, readers, known, findings)
  return amounts
}

function set<Target, Key extends keyof Target>(target: Target, key: Key, value: Target[Key] | undefined): void {
  if (value !== undefined) target[key] = value
}

function lineOf(field: Field, keys: readonly string[]): number {
  let { source, line } = field
  for (const key of keys) {
    const entry = source.kind === 'map' ? source.entries.find((each) => each.key === key) : undefined
    if (entry === undefined) return line
    source = entry.value
    line = entry.line
  }
  return line
}
