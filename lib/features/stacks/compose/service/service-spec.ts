/**
 * Turns the parsed keys of one Compose service (`declared`) into a service spec. Depending on its driver, the service runs as a
 * container, or as a plain command without an image.
 */

import { builtContainerLabel } from '../../../../model/spec/built-container.js'
import type { RestartPolicy, ServiceSpec, TaskTemplate } from '../../../../model/spec/service.js'
import { specFields } from '../../../../model/spec/spec-fields.js'
import { reuseLabel } from '../../../../model/stacks/container-reuse.js'
import { hasTemplate, templateAdvice, unknownTemplates } from '../../../../model/tasks/task-templates.js'
import { defaultNetwork } from '../../../../model/traffic/network.js'
import type { Port } from '../../../../model/traffic/port.js'
import { namespaceLabel } from '../deploy-plan.js'
import { type Diagnostics, recordError, reportNoEffect, warnAt } from '../diagnostics.js'
import { fieldAt, omitUndefined, unlessEmpty } from '../readers.js'
import { entryOf } from '../source/source.js'
import { traefikRoutes } from '../traefik/traefik.js'
import type { Middlewares } from '../traefik/traefik-middlewares.js'
import { mountBackupsOf } from './backup.js'
import { readCommand } from './command.js'
import { containerSettings } from './container.js'
import { modeOf, plainDeployFields } from './deploy-section.js'
import type { FileContext } from './file-context.js'
import { genericOf } from './generic.js'
import { defaultNetworkOf } from './networks.js'
import type { ServiceRelations } from './relations.js'
import type { FileService } from './service.js'
import { plainTaskFields } from './task-keys.js'
import { lastPerTarget } from './volumes.js'

/** Docker's label for the image as the file names it. */
const imageLabel = 'com.docker.stack.image'

/** The spec is complete only if no problem was added to `diagnostics`. */
export function specOf(
  service: FileService & ServiceRelations,
  context: FileContext,
  middlewares: Middlewares,
  diagnostics: Diagnostics,
): ServiceSpec {
  const { name, declared, driver, field } = service
  const { deploy = {} } = declared
  const task: TaskTemplate = {
    ...(driver.runsContainer ? containerTask(service, context, diagnostics) : commandTask(service, context, diagnostics)),
    ...omitUndefined({
      driver: declared['x-skein-driver'],
      env: declared.environment,
      // `x-skein-files` names a local folder to upload. A stack that was passed as a string (`inlineFiles` is set) must never
      // make the client read its disk.
      files: context.inlineFiles === undefined ? declared['x-skein-files'] : undefined,
      workingDir: declared.working_dir,
      secrets: declared.secrets,
      configs: declared.configs,
      health: declared.healthcheck,
      ...plainTaskFields(declared),
      resources: resourcesOf(service, diagnostics),
    }),
  }
  checkTemplates(task, service, diagnostics)
  // Compose has no jobs, so a service is inferred to be one if another service waits for it to complete.
  const isJob = service.isAwaited && driver.runsContainer && !deploy.update_config && !deploy.rollback_config
  const implied = omitUndefined({ mode: isJob ? 'replicated-job' : undefined, replicas: declared.scale })
  const mode = modeOf({ ...implied, ...deploy }, fieldAt(field, 'deploy'), diagnostics)
  const { endpointMode, ...plainFields } = plainDeployFields(deploy)
  const minRunning = deploy['x-skein-min-running']
  const autoscale = deploy['x-skein-autoscale'] ?? declared['x-skein-autoscale']
  const ignoresReplicas = autoscale !== undefined && mode?.replicas !== undefined
  if (ignoresReplicas)
    warnAt(fieldAt(field, 'deploy', 'replicas'), 'ignored, because `x-skein-autoscale` chooses the count', diagnostics)
  if (declared['x-skein-snapshots'] !== undefined && declared['x-skein-backup']?.snapshots !== undefined)
    warnAt(fieldAt(field, 'x-skein-backup', 'cron'), 'ignored, because `x-skein-snapshots` sets the schedule', diagnostics)
  return {
    name,
    labels: {
      ...deploy.labels,
      ...omitUndefined({
        [imageLabel]: declared.image,
        // Marks a container whose `build` and command a loader without the cluster would read as a host process, so that the
        // cluster can reject such an update.
        [builtContainerLabel]: context.containers?.has(service.key) ? 'true' : undefined,
      }),
      ...(declared['x-skein-reuse-container'] === false && { [reuseLabel]: 'false' }),
      [namespaceLabel]: context.stack,
    },
    task,
    ...omitUndefined({
      mode: ignoresReplicas ? undefined : mode,
      autoscale,
      placement: service.placement,
      restart: restartOf(service, diagnostics) ?? (service.isAwaited && !mode?.job ? noRestart(service, diagnostics) : undefined),
      ports: portsOf(service, task, diagnostics),
      routes: unlessEmpty(declared['x-skein-routes'] ?? traefikRoutes(service, middlewares, diagnostics)),
      endpointMode,
      drainMs: declared['x-skein-drain'],
      ...plainFields,
      availability: minRunning === undefined ? undefined : { minRunning },
      dependsOn: unlessEmpty(service.dependsOn),
      preDeploy: declared['x-skein-pre-deploy'],
      backup: declared['x-skein-snapshots'] ?? declared['x-skein-backup']?.snapshots,
      backupModes: mountBackupsOf(declared['x-skein-backup'] ?? {}, task.mounts ?? [], context.volumes, diagnostics),
    }),
  }
}

/**
 * `shared` means another container's network, which is not supported. That container is often a VPN, which traffic on the stack's
 * default network would bypass. So the task gets no network unless it lists some.
 */
function networkModeOf({ network_mode: mode, networks }: FileService['declared']): 'host' | 'none' | undefined {
  if (mode !== 'shared') return mode
  return unlessEmpty(networks) === undefined ? 'none' : undefined
}

/** A service's name may have separators that an image's name may not, such as `-_` in a stack whose name ends with a hyphen. */
function builtImageName(service: string): string {
  return service.toLowerCase().replace(/[-_]{2,}/g, (run) => (run === '__' ? run : '-'.repeat(run.length)))
}

function containerTask(
  service: FileService & ServiceRelations,
  { stack, networks }: FileContext,
  diagnostics: Diagnostics,
): TaskTemplate {
  const { key, name, declared, field } = service
  if (declared.image === undefined && declared.build === undefined && entryOf(field.source, 'image') === undefined)
    recordError(fieldAt(field, 'image'), 'missing; give `image`, or `build` with a local directory', diagnostics)
  const uses = unlessEmpty(declared.networks) ?? [{ name: defaultNetworkOf(networks, stack, service.driver), aliases: [] }]
  // Swarm has no `network_mode`. Its files join the engine's network `host` instead.
  const networkMode = networkModeOf(declared) ?? (uses.some((use) => use.name === 'host') ? 'host' : undefined)
  const joined = networkMode === undefined ? uses : []
  const hostNames = [key, declared.container_name ?? key, ...service.aliases]
  const aliases = Object.fromEntries(joined.map((use) => [use.name, [...new Set([...use.aliases, ...hostNames])]]))
  return omitUndefined({
    image: declared.image ?? builtImageName(name),
    command: unlessEmpty(declared.command),
    networks: unlessEmpty(Object.keys(aliases)),
    mounts: mountsOf(declared),
    container: {
      ...containerSettings(declared),
      ...omitUndefined({ entrypoint: declared.entrypoint, networkMode, aliases: unlessEmpty(aliases) }),
      labels: { ...declared.label_file, ...declared.labels, [namespaceLabel]: stack },
    },
  })
}

function mountsOf({ volumes = [], tmpfs = [] }: FileService['declared']): TaskTemplate['mounts'] {
  return unlessEmpty(lastPerTarget([...volumes, ...tmpfs]))
}

/** The task of a driver that runs no image. */
function commandTask(service: FileService, { stack, networks }: FileContext, diagnostics: Diagnostics): TaskTemplate {
  const { declared, driver } = service
  const command = unlessEmpty([...(declared.entrypoint ?? []), ...(declared.command ?? [])])
  if (command === undefined && !driver.images) requireCommand(service, diagnostics)
  const named = declared.networks?.map(({ name }) => name)
  const usual = defaultNetworkOf(networks, stack, driver)
  return omitUndefined({
    command,
    mounts: mountsOf(declared),
    // A task without networks joins the cluster's default network, so only a different default has to be listed.
    networks: usual === defaultNetwork.name ? named : (unlessEmpty(named) ?? [usual]),
  })
}

function requireCommand({ field, driver }: FileService, diagnostics: Diagnostics): void {
  const at = fieldAt(field, 'command')
  const isReported = diagnostics.problems.some(
    ({ path }) => path.startsWith(at.path) || path.startsWith(`${field.path}.entrypoint`),
  )
  if (field.source.kind !== 'map' || isReported) return
  if (entryOf(field.source, 'command') !== undefined) {
    readCommand(at, diagnostics) // refuses the empty value
    return
  }
  const unused = ['image', 'build'].find((key) => entryOf(field.source, key) !== undefined)
  const because =
    unused === undefined
      ? `the ${driver.name} driver has nothing to run`
      : `\`${unused}\` alone cannot run with the ${driver.name} driver`
  const example = driver.exec ? 'command: node server.mjs' : 'command: NAME-OF-THE-FUNCTION'
  recordError(at, `missing: ${because}; give \`command\`, as \`${example}\``, diagnostics)
}

function resourcesOf({ declared, driver, field }: FileService, diagnostics: Diagnostics): TaskTemplate['resources'] {
  const { limits, reservations } = declared.deploy?.resources ?? {}
  if (limits !== undefined && !driver.limits)
    warnAt(
      fieldAt(field, 'deploy', 'resources', 'limits'),
      `recorded, but the ${driver.name} driver does not enforce limits`,
      diagnostics,
    )
  // For Docker, 0 and -1 mean no limit. The cluster counts CPUs in thousandths.
  const amount = (value = 0): number | undefined => (value > 0 ? Math.max(value, 0.001) : undefined)
  const reserve = omitUndefined({
    cpus: amount(reservations?.cpus),
    memoryBytes: amount(reservations?.memory ?? declared.mem_reservation),
    generic: genericOf(reservations?.generic_resources, reservations?.devices, declared.gpus),
  })
  const limit = omitUndefined({
    cpus: amount(limits?.cpus ?? declared.cpus),
    memoryBytes: amount(limits?.memory ?? declared.mem_limit),
    pids: amount(limits?.pids ?? declared.pids_limit),
  })
  return unlessEmpty(omitUndefined({ reserve: unlessEmpty(reserve), limit: unlessEmpty(limit) }))
}

function restartOf({ declared, driver, field }: FileService, diagnostics: Diagnostics): RestartPolicy | undefined {
  const policy = declared.deploy?.restart_policy ?? declared.restart
  const { attemptsMax = 0, windowMs = 0, ...unlimited } = policy ?? {}
  const delayMs = policy?.delayMs ?? specFields.restart.fields.delayMs.default
  if (!driver.runsContainer || windowMs === 0 || windowMs > attemptsMax * delayMs) return policy
  // The cluster refuses such a policy. Swarm accepts it, and never reaches the limit.
  const reason = `${attemptsMax} restarts and their delays never fit into \`window\`, so restarts are not limited`
  reportNoEffect(fieldAt(field, 'deploy', 'restart_policy', 'max_attempts'), reason, diagnostics)
  return unlimited
}

function portsOf(
  { declared, driver, field }: FileService,
  task: TaskTemplate,
  diagnostics: Diagnostics,
): readonly Port[] | undefined {
  const { ports = [], deploy: { replicas = 1, placement } = {} } = declared
  if (ports.length === 0) return undefined
  const at = fieldAt(field, 'ports')
  const networkMode = task.container?.networkMode
  if (networkMode !== undefined) return reportNoEffect(at, `no ports are published in network mode ${networkMode}`, diagnostics)
  // A fixed port allows one process on each node. Files for releases that ignored `ports` would lose their other replicas.
  const isFixed = !driver.runsContainer && ports.some(({ target, mode }) => target !== undefined && mode === undefined)
  if (!isFixed || replicas <= 1 || placement?.maxPerNode === 1) return ports
  const hint = 'write `- published: 8080` and listen on $PORT, or set `deploy.placement.max_replicas_per_node: 1`'
  return reportNoEffect(at, `replicas on one node cannot listen on the same port; ${hint}`, diagnostics)
}

/** Reports Swarm-style templates, such as `{{.Task.Slot}}`, that the nodes would not expand. */
function checkTemplates({ env = {}, command = [] }: TaskTemplate, { field }: FileService, diagnostics: Diagnostics): void {
  for (const [name, value] of Object.entries(env)) {
    const [unknown] = unknownTemplates(value)
    if (unknown === undefined) continue
    recordError(
      fieldAt(field, 'environment', name),
      `${unknown} is not filled in by this version; ${templateAdvice}`,
      diagnostics,
    )
  }
  const reason =
    'templates are filled in in `environment`, `hostname` and `volumes`, as by Docker; the command gets this text as it is'
  if (command.some(hasTemplate)) warnAt(fieldAt(field, 'command'), reason, diagnostics)
}

/**
 * A service whose completion is awaited is never restarted. That satisfies `restart: "no"` even for a process, so the note that
 * this key has no effect is withdrawn.
 */
function noRestart({ field }: FileService, { notHonoured }: Diagnostics): RestartPolicy {
  const { path, source } = fieldAt(field, 'restart')
  const at = notHonoured.findIndex((note) => note.path === path)
  if (at >= 0 && source.kind === 'scalar' && ['no', 'false'].includes(source.text)) notHonoured.splice(at, 1)
  return { when: 'none' }
}
