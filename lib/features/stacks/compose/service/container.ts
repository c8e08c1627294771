/** Reads the keys of a Compose service that apply only when it runs as a container, and not as a plain process. */

import { resolve } from '../../../../base/paths.js'
import { intactText } from '../../../../base/text/decode-text.js'
import type { ContainerSettings } from '../../../../model/spec/container.js'
import type { RestartPolicy } from '../../../../model/spec/service.js'
import { type Diagnostics, recordError, reportNoEffect } from '../diagnostics.js'
import { readCount, readCpus, readFlag, readMemory, readText, reportUnexpected, type YamlField } from '../fields.js'
import { lacksDirectory } from '../inline-files.js'
import {
  type FieldReader,
  type FieldValues,
  listOf,
  mapOf,
  omitUndefined,
  oneOrListOf,
  readInteger,
  readLabels,
  readScalar,
  recordOf,
  unlessEmpty,
} from '../readers.js'
import { recordBind } from '../sending.js'
import { isNothing } from '../source/source.js'
import { seccompFileOf, seccompOptionOf } from '../values/seccomp.js'
import { readBuild } from './build.js'
import { readEnvFiles } from './env-files.js'
import type { FileContext } from './file-context.js'
import { readMount, readTmpfs } from './volumes.js'

export type ContainerValues = FieldValues<ReturnType<typeof containerKeys>>

/**
 * @composeKeys services
 * - `image`, `platform`, `user`, `group_add`, `hostname`, `labels`, `label_file`, `init`, `tty`, `stdin_open`, `read_only`,
 *   `cap_add`, `cap_drop`, `sysctls`, `ulimits`, `extra_hosts`, `dns`, `dns_search`, `dns_opt`, `shm_size`, `oom_score_adj`,
 *   `logging`, `tmpfs`: These apply only to containers.
 * - `security_opt`: The file in `seccomp=FILE` is read during the deploy. The key applies only to containers.
 * - `devices`: The list may also contain CDI names. It applies only to containers.
 * - `privileged`: A privileged container runs only on nodes whose operator allows it.
 * - `build`: The image is built at each deploy. It is pushed to the registry that `image` names, or else to the built-in one.
 *   With `--no-build`, or if the directory is missing, `image` is pulled instead.
 * - `volumes`: Volumes apply only to containers. A relative path is resolved from the stack file, and [is
 *   uploaded](docs/guides/files.md#mounts) if it exists. Otherwise it is created on the node. If the mount is writable, it [ties
 *   the replica to its node](docs/guides/volumes.md#tasks-follow-their-data).
 * - `container_name`, `links` (mapped): These become host names in the service's networks.
 * - `expose` (mapped): No setting is needed, because all ports are open to the service's networks.
 * - `restart` (mapped): For a container, this sets `deploy.restart_policy`, which takes precedence. With neither key, tasks
 *   always restart, except in [Compose mode](docs/guides/compose-mode.md).
 * - `scale`, `cpus`, `mem_limit`, `mem_reservation`, `pids_limit` (mapped): For a container, these set the matching keys under
 *   `deploy`, which take precedence.
 * - `network_mode` (mapped): `host` and `none` are honoured, and `bridge` means the stack's network. `service:` and `container:`
 *   are reported. The task then joins only the networks that `networks` lists, so that it cannot bypass a VPN by accident.
 * - `pid`, `ipc` (mapped): The value `host` is honoured. Sharing a namespace with another service is reported.
 * - `x-skein-send`: This decides whether the service's mounted paths [are uploaded](docs/guides/files.md#mounts).
 * - `x-skein-reuse-container`: With `false`, each task in Compose mode gets [a new container](docs/guides/compose-mode.md#container-reuse).
 *
 * @composeKeys services.logging
 * - `driver`, `options`: These choose the engine's logging driver, and its options.
 *
 * @composeKeys services.ulimits
 * - `soft`, `hard`: These give the soft and the hard limit.
 *
 * @composeKeys services.devices
 * - `source`, `target`, `permissions`: These give the device's path on the node, its path in the container, and the container's
 *   access to it.
 */
export function containerKeys(context: FileContext) {
  const { lines, volumes, home, inlineFiles } = context
  return {
    image: readText,
    build: (field, diagnostics) => readBuild(field, context, diagnostics),
    platform: readScalar,
    user: readScalar,
    group_add: listOf(readScalar),
    hostname: readScalar,
    container_name: readScalar,
    labels: readLabels,
    label_file: (field, diagnostics) =>
      Object.fromEntries(
        readEnvFiles(field, context.variables.lookUp, { ...context, diagnostics }).map(({ key, value }) => [key, value.text]),
      ),
    init: readFlag,
    tty: readFlag,
    stdin_open: readFlag,
    read_only: readFlag,
    privileged: readFlag,
    cap_add: listOf(readScalar),
    cap_drop: listOf(readScalar),
    security_opt: listOf((field, diagnostics) => readSecurityOption(field, context, diagnostics)),
    sysctls: readLabels,
    ulimits: recordOf(readUlimit),
    extra_hosts: readHosts,
    dns: oneOrListOf(readScalar),
    dns_search: oneOrListOf(readScalar),
    dns_opt: listOf(readScalar),
    devices: listOf(readDevice),
    shm_size: readMemory,
    oom_score_adj: readInteger,
    logging: mapOf({ driver: readScalar, options: readLabels }),
    network_mode: readNetworkMode,
    pid: readNamespace,
    ipc: readNamespace,
    links: listOf(readText),
    expose: listOf(readScalar), // needs no setting: all ports are open to the service's networks
    volumes: listOf((field, diagnostics) => {
      const mount = readMount(
        field,
        volumes,
        { dir: inlineFiles?.hasDirectory === false ? undefined : lines.dirOf(field.line), home },
        diagnostics,
      )
      if (mount?.type !== 'bind') return mount
      const isPlaced = inlineFiles === undefined || /^[/~]/.test(mount.source)
      const placed = isPlaced ? mount : { ...mount, source: resolve(lines.dirOf(field.line), mount.source) }
      // True if the stack was passed as text with this mount's files, which are then uploaded. Otherwise a relative path needs a
      // project directory.
      if (recordBind(placed, field, context, diagnostics)) return placed
      return lacksDirectory(mount.source, field, inlineFiles, diagnostics) ? undefined : placed
    }),
    'x-skein-send': readFlag,
    'x-skein-reuse-container': readFlag,
    tmpfs: oneOrListOf(readTmpfs),
    restart: readRestart,
    scale: readCount,
    cpus: readCpus,
    mem_limit: readMemory,
    mem_reservation: readMemory,
    pids_limit: readInteger,
  } satisfies Record<string, FieldReader<unknown>>
}

/** The settings that follow from single keys. The entrypoint, labels and aliases depend on the rest of the stack. */
export function containerSettings(declared: ContainerValues): ContainerSettings {
  return omitUndefined({
    platform: declared.platform,
    user: declared.user,
    groups: declared.group_add,
    hostname: declared.hostname,
    init: declared.init,
    tty: declared.tty,
    openStdin: declared.stdin_open,
    readOnly: declared.read_only,
    privileged: declared.privileged,
    capAdd: declared.cap_add,
    capDrop: declared.cap_drop,
    securityOptions: declared.security_opt,
    sysctls: declared.sysctls,
    ulimits: declared.ulimits,
    hosts: declared.extra_hosts,
    dns: unlessEmpty(omitUndefined({ servers: declared.dns, search: declared.dns_search, options: declared.dns_opt })),
    devices: declared.devices?.some(isCdiName)
      ? unlessEmpty(declared.devices.filter((each) => !isCdiName(each)))
      : declared.devices,
    cdiDevices: unlessEmpty(declared.devices?.filter(isCdiName)),
    shmBytes: declared.shm_size || undefined,
    oomScoreAdj: declared.oom_score_adj,
    logging: unlessEmpty(declared.logging),
    pidMode: declared.pid,
    ipcMode: declared.ipc,
  })
}

function readUlimit(field: YamlField, diagnostics: Diagnostics): { readonly soft: number; readonly hard: number } | undefined {
  if (field.source.kind !== 'map') {
    const both = readInteger(field, diagnostics)
    return both === undefined ? undefined : { soft: both, hard: both }
  }
  const { soft, hard } = mapOf({ soft: readInteger, hard: readInteger })(field, diagnostics)
  return soft === undefined || hard === undefined
    ? recordError(field, 'give both `soft` and `hard`, or one number', diagnostics)
    : { soft, hard }
}

/** A list of `name:address` or `name=address`, or a map from a name to its addresses. */
function readHosts(field: YamlField, diagnostics: Diagnostics): readonly string[] | undefined {
  const normal = (host: string): string => host.replace('=', ':').replace(/[[\]]/g, '')
  if (field.source.kind !== 'map') return listOf(readText)(field, diagnostics)?.map(normal)
  return field.source.entries.flatMap(({ key, line, value: source }) => {
    // Merging two files turns the item `name:address` into a key without a value.
    if (isNothing(source)) return [normal(key)]
    return (oneOrListOf(readText)({ ...field, line, source }, diagnostics) ?? []).map((address) => normal(`${key}:${address}`))
  })
}

function isCdiName(device: string): boolean {
  return /^[^/].*=/.test(device)
}

/** The engine takes a seccomp profile as text, so its file is read here. */
function readSecurityOption(field: YamlField, { lines, contents }: FileContext, diagnostics: Diagnostics): string | undefined {
  const option = readScalar(field, diagnostics)
  const file = option === undefined ? undefined : seccompFileOf(option)
  if (file === undefined) return option
  const path = resolve(lines.dirOf(field.line), file)
  const content = contents.get(path)
  // The file is not loaded yet. The loader reads it, and parses the stack again.
  if (content === undefined) return undefined
  const text = intactText(content)
  if (typeof text !== 'string') return recordError(field, `${path} ${text.why}`, diagnostics)
  return seccompOptionOf(text) ?? recordError(field, `${path} is not a seccomp profile; expected a JSON object`, diagnostics)
}

function readDevice(field: YamlField, diagnostics: Diagnostics): string | undefined {
  if (field.source.kind !== 'map') return readText(field, diagnostics)
  const {
    source,
    target = source,
    permissions = 'rwm',
  } = mapOf({ source: readText, target: readText, permissions: readText })(field, diagnostics)
  return source === undefined
    ? recordError(field, 'missing `source`, the device on the node', diagnostics)
    : `${source}:${target}:${permissions}`
}

/** `shared` stands for the network of another container. */
function readNetworkMode(field: YamlField, diagnostics: Diagnostics): 'host' | 'none' | 'shared' | undefined {
  const mode = readScalar(field, diagnostics)
  if (mode === undefined || mode === 'host' || mode === 'none') return mode
  if (mode === 'bridge' || mode === 'default') return undefined
  if (/^(service|container):/.test(mode)) {
    const outcome = 'so that no traffic bypasses it, the task gets no network except those listed in `networks`'
    reportNoEffect(field, `a task cannot share the network of ${mode}; ${outcome}`, diagnostics)
    return 'shared'
  }
  return reportNoEffect(
    field,
    `the task gets its own address in the stack's networks, and its traffic does not pass through ${mode}`,
    diagnostics,
  )
}

function readNamespace(field: YamlField, diagnostics: Diagnostics): 'host' | undefined {
  const mode = readScalar(field, diagnostics)
  if (mode === undefined || mode === 'host') return mode
  return mode === 'private'
    ? undefined
    : reportNoEffect(field, 'tasks share no namespaces with each other; only `host` is supported', diagnostics)
}

function readRestart(field: YamlField, diagnostics: Diagnostics): RestartPolicy | undefined {
  const text = readScalar(field, diagnostics)
  if (text === undefined) return undefined
  if (text === 'always' || text === 'unless-stopped') return { when: 'any' }
  if (text === 'no' || text === 'false') return { when: 'none' }
  const [found, attempts] = /^on-failure(?::(\d{1,9}))?$/.exec(text) ?? []
  if (found === undefined) return reportUnexpected(field, 'no, always, unless-stopped or on-failure[:ATTEMPTS]', diagnostics)
  return { when: 'on-failure', ...(attempts !== undefined && { attemptsMax: Number(attempts) }) }
}
