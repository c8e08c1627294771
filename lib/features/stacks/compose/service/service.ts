/**
 * Reads the keys of one Compose service, and chooses its driver: the code that runs it as a container, a process or a function.
 * The driver decides which keys apply. `service-spec.ts` turns the result into a spec.
 */

import { resolve, resolveOnNode } from '../../../../base/paths.js'
import {
  type Abilities,
  abilitiesOf,
  type Declarations,
  defaultCommandDriver,
  defaultImageDriver,
} from '../../../../model/nodes/driver-abilities.js'
import { declarationsForFiles } from '../../../../model/nodes/driver-status.js'
import { type Diagnostics, recordError, reportNoEffect } from '../diagnostics.js'
import { readDuration, readPairs, readText, type YamlField } from '../fields.js'
import { lacksDirectory } from '../inline-files.js'
import { knownServiceKeys, processHints } from '../keys.js'
import { type FieldReader, type FieldValues, mapOf, omitUndefined, readLabels } from '../readers.js'
import { entryOf, isNothing } from '../source/source.js'
import type { SourceNode } from '../source/source-tree.js'
import { readAutoscale } from './autoscale.js'
import { readBackup, readSnapshots } from './backup.js'
import { readCommand, readCommandOrEmpty } from './command.js'
import { containerKeys } from './container.js'
import { deployReader } from './deploy-section.js'
import type { FileContext } from './file-context.js'
import { readGpus } from './generic.js'
import { readHealth } from './health.js'
import { networkUsesOf } from './networks.js'
import { usesOf } from './payloads.js'
import { readPorts, readProcessPorts } from './ports.js'
import { readDependencies } from './relations.js'
import { routesReader } from './routes.js'
import { plainTaskReaders } from './task-keys.js'

/**
 * A service's driver, with a flag for each capability: it runs `images`, supports `mounts`, can `exec` commands, or is `remote`
 * (runs tasks in another system, such as Kubernetes). `isAssumed` marks a custom driver that declares no capabilities, so that
 * its flags are only defaults.
 */
export interface FileDriver extends Abilities {
  readonly name: string
  /** The service runs an image, so Compose's container keys apply. */
  readonly runsContainer: boolean
}

export interface FileService {
  /** The name in the file. */
  readonly key: string
  /** The name in the cluster. */
  readonly name: string
  readonly field: YamlField
  readonly driver: FileDriver
  readonly declared: FieldValues<ReturnType<typeof commonKeys> & ReturnType<typeof containerKeys>>
}

/**
 * Returns the function that chooses the driver for each of a file's services. Releases before 0.3.0 ran `build` with `command` as
 * a process. That meaning stays for the files that they accepted, in which no service needs a container.
 * @param declarations The capabilities that each driver declares.
 * @param containers The keys of the services with `build` and a command that are containers even in such a file.
 */
export function driverChooser(
  services: readonly SourceNode[],
  declarations: Declarations = declarationsForFiles(),
  containers: ReadonlySet<string> = new Set(),
): (service: SourceNode, key: string) => FileDriver {
  const otherwise = services.some((service) => evidentDriver(service) === defaultImageDriver)
    ? defaultImageDriver
    : defaultCommandDriver
  return (service, key) => {
    const name = evidentDriver(service) ?? (containers.has(key) ? defaultImageDriver : otherwise)
    // Another driver that runs images may run commands too.
    const wantsImage = name === defaultImageDriver || has(service, 'image') || has(service, 'build')
    const declared = abilitiesOf(name, declarations)
    // A remote driver needs an image. A file without one may be meant for a user's own driver of the same name.
    const abilities = declared.remote && !wantsImage ? abilitiesOf(name) : declared
    return { ...abilities, name, runsContainer: wantsImage && abilities.images && !abilities.isAssumed }
  }
}

/** The driver that a service's own keys ask for. Undefined for `build` with a command. */
export function evidentDriver(service: SourceNode): string | undefined {
  const named = entryOf(service, 'x-skein-driver')?.value
  if (named?.kind === 'scalar' && !isNothing(named)) return named.text
  if (has(service, 'image')) return defaultImageDriver
  if (!has(service, 'build')) return defaultCommandDriver
  return has(service, 'command') || has(service, 'entrypoint') ? undefined : defaultImageDriver
}

function has(service: SourceNode, key: string): boolean {
  const entry = entryOf(service, key)
  return entry !== undefined && !isNothing(entry.value)
}

export function readService(
  key: string,
  field: YamlField,
  driver: FileDriver,
  context: FileContext,
  diagnostics: Diagnostics,
): FileService {
  const common = commonKeys(driver, context)
  const forContainers = containerKeys(context)
  if (driver.runsContainer) {
    const declared = mapOf({ ...common, ...forContainers }, knownServiceKeys)(field, diagnostics)
    return { key, name: serviceName(context.stack, key), field, driver, declared }
  }
  // Container keys are accepted, but reported as having no effect, with these reasons.
  const reasons = Object.fromEntries(
    Object.keys(forContainers).map((name) => [name, `the ${driver.name} driver runs \`command\` without it`]),
  )
  // A driver that declares nothing gets mounts only together with an image.
  const { volumes, tmpfs, 'x-skein-send': send } = forContainers
  const keys = driver.mounts && !driver.isAssumed ? { ...common, volumes, tmpfs, 'x-skein-send': send } : common
  const declared = mapOf(keys, { ...knownServiceKeys, ...reasons, ...processHints })(field, diagnostics)
  return { key, name: `${context.stack}_${key}`, field, driver, declared }
}

/** Compose allows dots in a name, and the cluster does not. A container keeps the original as a host name. */
export function serviceName(stack: string, key: string): string {
  return `${stack}_${key.replaceAll('.', '-')}`
}

/**
 * @composeKeys services
 * - `command`, `entrypoint`: These set what the task runs. For a process, `entrypoint` is prepended to `command`.
 * - `environment`, `env_file`, `working_dir`: These set the task's environment variables and its working directory.
 * - `profiles`, `extends`: A service with profiles is deployed only if one of them is active. `extends` inherits the keys of
 *   another service.
 * - `secrets`, `configs`, `networks`, `ports`, `healthcheck`, `deploy`: The keys of each of these sections are listed below.
 * - `depends_on`: A dependency on a service that is not in the deploy is reported. A container that others await with
 *   `service_completed_successfully` becomes a job.
 * - `gpus` (mapped): The task reserves the [generic resource](docs/guides/placement.md#gpus-and-other-countable-resources) `gpu`.
 *   The value is `all`, a count, or a list as under `reservations.devices`.
 * - `x-skein-driver`: This names the driver that runs the service, such as `docker` or `process`. See the
 *   [example](docs/guides/stack-files.md#an-example).
 * - `x-skein-files`: This [uploads a directory](docs/guides/files.md#upload-code-for-a-process), in which the task starts. It
 *   applies only to processes.
 * - `x-skein-routes`: This lists the service's [HTTP routes](docs/guides/http.md), by host and path.
 * - `x-skein-drain`: This sets the [drain time](docs/guides/connection-draining.md) of open
 *   connections.
 * - `x-skein-pre-deploy`: This command runs once before each new version. The value is the command, or a map.
 * - `x-skein-backup`: This sets the [backup modes](docs/guides/backup-modes.md) of the service's volumes. It also accepts the
 *   settings of `x-skein-snapshots`.
 * - `x-skein-snapshots`: This [schedules volume snapshots](docs/guides/volume-snapshots.md#schedule-snapshots). The value is a
 *   cron expression, or a map.
 * - `x-skein-autoscale`: This means the same as `x-skein-autoscale` under `deploy`.
 */
function commonKeys(driver: FileDriver, { stack, lines, secrets, configs, networks, inlineFiles }: FileContext) {
  return {
    profiles: () => undefined, // services with inactive profiles are already filtered out
    entrypoint: readCommandOrEmpty,
    command: readCommandOrEmpty,
    // Keys without a value were already looked up. A key that still has none is unset.
    environment: (field, diagnostics) => readPairs(field, () => undefined, diagnostics),
    working_dir: (field, diagnostics) => {
      const path = readText(field, diagnostics)
      // `lacksDirectory` records an error for a relative path in a stack that was passed as a string, without a directory.
      if (path && !driver.runsContainer && lacksDirectory(path, field, inlineFiles, diagnostics)) return undefined
      return path && resolveOnNode(driver.runsContainer ? '/' : lines.dirOf(field.line), path)
    },
    secrets: usesOf('secret', secrets, driver),
    configs: usesOf('config', configs, driver),
    networks: networkUsesOf(networks, stack, driver),
    ports: driver.runsContainer ? readPorts : readProcessPorts,
    healthcheck: (field, diagnostics) => {
      const health = readHealth(field, diagnostics)
      if (driver.runsContainer || health?.http || health?.tcp || (health?.command && driver.exec && !driver.isAssumed))
        return health
      return health?.disabled
        ? undefined
        : reportNoEffect(field, `there is no check that the ${driver.name} driver can run`, diagnostics)
    },
    depends_on: readDependencies,
    gpus: readGpus,
    ...plainTaskReaders,
    deploy: deployReader(driver),
    'x-skein-driver': readText,
    'x-skein-files': (field, diagnostics) => {
      if (driver.runsContainer)
        return recordError(field, 'applies only to processes; mount the folder under `volumes`', diagnostics)
      const path = readText(field, diagnostics)
      return path === undefined ? undefined : resolve(lines.dirOf(field.line), path)
    },
    'x-skein-routes': routesReader(secrets),
    'x-skein-drain': readDuration,
    'x-skein-pre-deploy': readPreDeploy,
    'x-skein-backup': readBackup,
    'x-skein-snapshots': readSnapshots,
    'x-skein-autoscale': readAutoscale,
  } satisfies Record<string, FieldReader<unknown>>
}

/**
 * A command, or a map with `command`, `environment` and `timeout`.
 *
 * @composeKeys services.x-skein-pre-deploy
 * - `command`, `environment`, `timeout`: These give the command, its environment variables, and the time that it may take.
 */
function readPreDeploy(field: YamlField, diagnostics: Diagnostics) {
  if (field.source.kind !== 'map') return { command: readCommand(field, diagnostics) ?? [] }
  const {
    command = [],
    environment,
    timeout,
  } = mapOf({ command: readCommand, environment: readLabels, timeout: readDuration })(field, diagnostics)
  return { command, ...omitUndefined({ env: environment, timeoutMs: timeout }) }
}
