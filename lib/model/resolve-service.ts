/** Validates a user's service spec and fills in its defaults. */

import { checkContainerTask, containerSchema, fileAccessEntries, imageSchema, pidsSchema } from './check-container.js'
import { checkHealth, healthSchema } from './check-health.js'
import { checkMounts, mountsSchema } from './check-mounts.js'
import { checkOrder, orderEntries } from './check-order.js'
import { parseConstraints, parseSpread } from './constraints.js'
import { abilitiesOf, driverOf } from './driver-abilities.js'
import { secretsOfRoutes } from './http-route.js'
import { localImageSchema } from './image.js'
import { replicasMax } from './mode.js'
import { defaultNetwork, type NetworkRef, networkNamesSchema } from './network.js'
import { type FileAccess, type PayloadKind, type PayloadRef, payloadNameSchema } from './payload.js'
import { checkMode, jobRestart, modeSchema, resolveMode } from './resolve-mode.js'
import { portsSchema, resolvePorts } from './resolve-ports.js'
import { resolveRoutes, routesSchema } from './resolve-routes.js'
import { cpuNanosOf } from './resources.js'
import { refuseContradictoryRollout, rolloutSchemas } from './rollout-policy.js'
import type { ResolvedServiceSpec, ServiceSpec } from './service.js'
import {
  anything,
  check,
  invalid,
  listOf,
  number,
  object,
  oneOf,
  optional,
  plainData,
  text,
  textMap,
  textOr,
  wholeNumber,
} from './validate.js'

export { replicasMax }

/** Bounded because the store may have to keep this many ended tasks per slot to count the attempts. */
const attemptsMaxMax = 1000
/** The default of `restart.delayMs`, as in Swarm. */
export const restartDelayMs = 5_000
const memoryLimitMinBytes = 4 * 1024 * 1024
const dayMs = 86_400_000
/** Five heartbeats. This is longer than an election plus a registration, so a leader change stops no task. */
const selfFenceLeastMs = 5_000
const selfFenceMostMs = 3_600_000

// The same syntax as Swarm's names, written so that the pattern never backtracks.
const nameForm = /^(?=.{1,63}$)[A-Za-z0-9](?:[-_A-Za-z0-9]*[A-Za-z0-9])?$/
const nameWords = '1 to 63 letters, digits, - and _, first and last a letter or digit'
const noNul = /^[^\0]*$/
const labelKeyForm = /^[A-Za-z0-9_][A-Za-z0-9_.\-/]{0,127}$/
const labelKeyWords = 'a label name of 1 to 128 letters, digits, _ . - and /'
const labelValueForm = /^[^\0]{0,4096}$/
const labelValueWords = 'text of at most 4096 characters (quote numbers and booleans)'

// Swarm's constraint syntax. `constraints.ts` checks the keys.
const constraintForm =
  /^\s*[A-Za-z_][A-Za-z0-9\-_.]+\s*(?:==|!=)\s*[A-Za-z0-9:\-_.*()?+[\]\\^$|/][A-Za-z0-9:\-_\s.*()?+[\]\\^$|/]*$/
const constraintWords = 'a constraint like "node.labels.zone == eu" or "node.role != manager"'
const spreadForm = /^\s*[A-Za-z_][A-Za-z0-9\-_.]+\s*$/

const fileForm = /^(?=.{1,128}$)[A-Za-z0-9_][-_.A-Za-z0-9]*$/
const fileWords = 'a file name of 1 to 128 letters, digits, - _ and ., not beginning with - or .'
// No segment may be `.` or `..`, so the path cannot leave its directory. No segment can exceed the limit on file names.
const pathForm = /^(?=.{1,255}$)\/?(?:\.{0,2}[-_A-Za-z0-9][-_.A-Za-z0-9]*\/)*\.{0,2}[-_A-Za-z0-9][-_.A-Za-z0-9]*$/
const pathWords =
  'a path like nginx.conf or /etc/app/app.conf, of at most 255 letters, digits, - _ . and /, without . or .. as a part'
const payloadUsesMax = 64

// A fixed list, because the operating system's list differs between machines and all replicas must decide alike.
const signalNames =
  'HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS'
const signalForm = new RegExp(`^SIG(?:${signalNames.replaceAll(' ', '|')})$`)

/** Labels of services and nodes alike. */
export const labelsSchema = textMap(labelKeyForm, labelKeyWords, labelValueForm, labelValueWords)
/** Proxies for containers are configured with service labels such as `tls.domains[0].main` and `caddy.@api`. */
const proxyLabelsSchema = textMap(
  /^[!-<>-~]{1,256}$/,
  'a label name of 1 to 256 characters, without spaces and =',
  labelValueForm,
  labelValueWords,
)
export const nameSchema = text(nameForm, nameWords)

const amounts = (memoryMinBytes: number) => ({
  cpus: optional(number(0.001, 65_536, 'CPUs, 1 is one core')),
  memoryBytes: optional(wholeNumber(memoryMinBytes, Number.MAX_SAFE_INTEGER, 'bytes')),
})

const taskSchema = object({
  driver: optional(nameSchema),
  image: optional(imageSchema),
  localImage: optional(localImageSchema),
  mounts: optional(mountsSchema),
  container: optional(containerSchema),
  command: optional(listOf(text(noNul, 'text without NUL'), 1024, 'command words')),
  env: optional(textMap(/^[^=\0]{1,256}$/, 'a variable name without "="', noNul, 'text (quote numbers and booleans)')),
  health: optional(healthSchema),
  payload: optional(text(/^[^\0]{0,65536}$/, 'text without NUL, of at most 65536 characters')),
  workingDir: optional(text(/^(?:\/|[A-Za-z]:[\\/])[^\0]*$/, 'an absolute path')),
  stopSignal: optional(text(signalForm, 'a signal name such as SIGTERM or SIGINT')),
  stopGraceMs: optional(wholeNumber(0, dayMs, 'milliseconds')),
  selfFenceAfterMs: optional(
    wholeNumber(selfFenceLeastMs, selfFenceMostMs, 'milliseconds without a manager; leave it out for a task that runs on'),
  ),
  secrets: optional(
    listOf(
      textOr(payloadNameSchema, object({ secret: payloadNameSchema, target: optional(anything()), ...fileAccessEntries })),
      payloadUsesMax,
      'secrets, each a name or { secret, target }',
    ),
  ),
  configs: optional(
    listOf(
      textOr(
        payloadNameSchema,
        object({ config: payloadNameSchema, target: optional(text(pathForm, pathWords)), ...fileAccessEntries }),
      ),
      payloadUsesMax,
      'configs, each a name or { config, target }',
    ),
  ),
  networks: optional(networkNamesSchema),
  resources: optional(
    object({
      reserve: optional(object(amounts(0))),
      limit: optional(object({ ...amounts(memoryLimitMinBytes), pids: optional(pidsSchema) })),
    }),
  ),
  options: optional(anything()),
})

const specSchema = object({
  name: nameSchema,
  labels: optional(anything()), // checked once the kind of task is known
  ports: optional(portsSchema),
  routes: optional(routesSchema),
  drainMs: optional(wholeNumber(0, dayMs, 'milliseconds')),
  task: taskSchema,
  mode: optional(modeSchema),
  ...orderEntries,
  placement: optional(
    object({
      constraints: optional(listOf(text(constraintForm, constraintWords), 64, 'constraints')),
      spread: optional(listOf(text(spreadForm, 'a node attribute like node.labels.zone'), 16, 'node attributes')),
      maxPerNode: optional(wholeNumber(0, replicasMax, 'tasks on one node, 0 for no bound')),
    }),
  ),
  ...rolloutSchemas(replicasMax),
  restart: optional(
    object({
      when: optional(oneOf(['any', 'on-failure', 'none'])),
      delayMs: optional(wholeNumber(0, dayMs, 'milliseconds')),
      attemptsMax: optional(wholeNumber(0, attemptsMaxMax, 'restarts, 0 for no bound')),
      windowMs: optional(wholeNumber(0, 365 * dayMs, 'milliseconds, 0 for all time')),
    }),
  ),
})

/** Finds the id of what a spec names, or throws. */
export type IdFinder = (kind: PayloadKind | 'network', name: string) => string

/** Specs passed to `markChecked`. They must not be modified afterwards. */
const checked = new WeakSet<object>()

/** Lets later steps of the same request skip validation of this spec, which is slow for large maps. */
export function markChecked(spec: ServiceSpec): ServiceSpec {
  checked.add(spec)
  return spec
}

/**
 * Checks a service spec and fills in its defaults. `spec` is what was given, cleaned of undefined keys; both are new objects.
 * @param idOf Finds the id of a secret, config or network by name, or throws. By default the name is used as the id.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC with the key path, and what `idOf` throws
 * @see Docker Swarm's service spec and its limits
 */
export function resolveServiceSpec(
  value: unknown,
  idOf: IdFinder = (_kind, name) => name,
): { readonly spec: ServiceSpec; readonly resolved: ResolvedServiceSpec } {
  const spec = checkSpec(value)
  const resolved = resolveRoutes(resolvePorts(fillDefaults(spec, idOf), spec.ports), spec.routes)
  for (const name of secretsOfRoutes(spec.routes)) idOf('secret', name)
  refuseWithoutCommand(resolved)
  refuseLimitBelowReserve(resolved)
  checkHealth(spec, resolved.task.ports ?? [])
  parseConstraints(resolved.placement.constraints)
  parseSpread(resolved.placement.spread)
  refuseContradictoryRollout(spec)
  return { spec, resolved }
}

function checkSpec(value: unknown): ServiceSpec {
  if (typeof value === 'object' && value !== null && checked.has(value)) return value as ServiceSpec
  const plain = plainData(value, '')
  check(specSchema, plain, '')
  // Checked key by key above; the cast only drops valibot's "or undefined", which plainData has removed.
  const spec = plain as ServiceSpec
  checkMode(spec)
  checkOrder(spec)
  check(optional(spec.task.image === undefined ? labelsSchema : proxyLabelsSchema), spec.labels, 'labels')
  checkSecretTargets(spec)
  checkContainerTask(spec.task)
  checkMounts(spec.task)
  return spec
}

/** Only a container has a file system of its own, in which a secret may lie at any path. */
function checkSecretTargets({ task }: ServiceSpec): void {
  for (const [index, use] of (task.secrets ?? []).entries()) {
    if (typeof use === 'string' || use.target === undefined) continue
    const schema = task.image === undefined ? text(fileForm, fileWords) : text(pathForm, pathWords)
    check(schema, use.target, `task.secrets[${index}].target`)
  }
}

/** Names of services. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkName(value: unknown, path = 'name'): string {
  return check(nameSchema, value, path)
}

function fillDefaults(
  { name, labels = {}, task, mode, placement = {}, restart = {}, drainMs }: ServiceSpec,
  idOf: IdFinder,
): ResolvedServiceSpec {
  const { reserve = {}, limit = {} } = task.resources ?? {}
  const secrets = (task.secrets ?? []).map((use) => (typeof use === 'string' ? { name: use } : { ...use, name: use.secret }))
  const configs = (task.configs ?? []).map((use) => (typeof use === 'string' ? { name: use } : { ...use, name: use.config }))
  return {
    name,
    labels,
    ...(drainMs !== undefined && { drainMs }),
    task: {
      driver: driverOf(task),
      ...(task.image !== undefined && { image: task.image }),
      ...(task.localImage && task.localImage.name === task.image && { localImage: task.localImage }),
      ...(task.mounts && task.mounts.length > 0 && { mounts: task.mounts }),
      ...(task.container && { container: task.container }),
      command: task.command ?? [],
      env: task.env ?? {},
      ...(task.health && { health: task.health }),
      ...(task.payload !== undefined && { payload: task.payload }),
      workingDir: task.workingDir,
      stopSignal: task.stopSignal ?? 'SIGTERM',
      ...(task.image !== undefined && task.stopSignal === undefined && { usesImageStopSignal: true }),
      stopGraceMs: task.stopGraceMs ?? 10_000,
      selfFenceAfterMs: task.selfFenceAfterMs,
      reserve: { cpuNanos: cpuNanosOf(reserve.cpus ?? 0), memoryBytes: reserve.memoryBytes ?? 0 },
      limit: {
        cpuNanos: limit.cpus === undefined ? undefined : cpuNanosOf(limit.cpus),
        memoryBytes: limit.memoryBytes,
        ...(limit.pids !== undefined && { pids: limit.pids }),
      },
      options: task.options,
      secrets: payloadRefs('secret', secrets, idOf),
      configs: payloadRefs('config', configs, idOf),
      networks: networkRefs(task.networks ?? [], idOf),
    },
    mode: resolveMode(mode),
    placement: {
      constraints: placement.constraints ?? [],
      spread: placement.spread ?? [],
      maxPerNode: placement.maxPerNode ?? 0,
    },
    restart: {
      when: restart.when ?? 'any',
      delayMs: restart.delayMs ?? restartDelayMs,
      attemptsMax: restart.attemptsMax ?? 0,
      windowMs: restart.windowMs ?? 0,
      ...(mode?.job && jobRestart(restart)),
    },
  }
}

function payloadRefs(
  kind: PayloadKind,
  uses: readonly (FileAccess & { readonly name: string; readonly target?: string })[],
  idOf: IdFinder,
): readonly PayloadRef[] {
  const taken = new Set<string>()
  return uses.map(({ name, target: given = name, uid, gid, mode }, index) => {
    const target = given.replace(kind === 'secret' ? /^\/run\/secrets\// : /^\//, '')
    const inTheWay = [...taken].find((each) => each === target || each.startsWith(`${target}/`) || target.startsWith(`${each}/`))
    if (inTheWay !== undefined) {
      const words = `another ${kind} is found under ${inTheWay} already; give this one a target of its own`
      throw invalid(`task.${kind}s[${index}]`, words, target)
    }
    taken.add(target)
    return {
      id: idOf(kind, name),
      target,
      ...(uid !== undefined && { uid }),
      ...(gid !== undefined && { gid }),
      ...(mode !== undefined && { mode }),
    }
  })
}

function networkRefs(names: readonly string[], idOf: IdFinder): readonly NetworkRef[] {
  if (names.length === 0) return [{ id: defaultNetwork.id, name: defaultNetwork.name }]
  return names.map((name, index) => {
    if (names.indexOf(name) < index) throw invalid(`task.networks[${index}]`, 'is named twice; name it once', name)
    return { id: idOf('network', name), name }
  })
}

/** The built-in drivers without images run a command; another driver may find what to run in `options`. */
function refuseWithoutCommand({ task }: ResolvedServiceSpec): void {
  const needsCommand = !abilitiesOf(task.driver).images
  if (task.command.length === 0 && needsCommand) {
    throw invalid(
      'task.command',
      `is missing; name what the ${task.driver} driver shall run, as a list: ["node", "server.js"]`,
      undefined,
    )
  }
  if (task.command[0]?.trim() === '')
    throw invalid('task.command[0]', 'expected a file or function to run, got an empty text', '')
}

function refuseLimitBelowReserve({ task: { reserve, limit } }: ResolvedServiceSpec): void {
  if (limit.cpuNanos !== undefined && limit.cpuNanos < reserve.cpuNanos) {
    throw invalid(
      'task.resources.limit.cpus',
      'is below resources.reserve.cpus; raise the limit or lower the reserve',
      limit.cpuNanos / 1e9,
    )
  }
  if (limit.memoryBytes !== undefined && limit.memoryBytes < reserve.memoryBytes) {
    const words = 'is below resources.reserve.memoryBytes; raise the limit or lower the reserve'
    throw invalid('task.resources.limit.memoryBytes', words, limit.memoryBytes)
  }
}
