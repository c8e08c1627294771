import { resolve } from 'node:path'
import { SkeinError } from '../../../base/errors.js'
import type { RequiredDefined } from '../../../base/required-defined.js'
import { optionAdvice } from '../../../base/values/unknown-options.js'
import { parseSubnet, type Subnet } from '../../../model/traffic/subnet.js'
import { lineBytesMax } from '../line-splitter.js'
import { sharedMemory } from '../process/task-files.js'
import { defaultPools, subnetSize } from './network/subnets.js'
import { defaultSocket, engineHostIn, findEngineSocket } from './socket.js'

/** Which engine `dockerDriver` uses, and what it allows containers on this node. */
export interface DockerDriverOptions {
  /** The engine's Unix socket. Default: the one in DOCKER_HOST, or else the first usual socket that exists, or the Docker context's. */
  readonly socket?: string | undefined
  /** Whether this node runs containers with `container.privileged`. Default false. */
  readonly allowPrivileged?: boolean | undefined
  /** Whether this node runs the containers of namespaces even if it cannot write their firewall rules. Default false. */
  readonly allowUnisolated?: boolean | undefined
  /** IPv4 ranges from /8 to /22. Each network takes a /22. Default: 10.208.0.0/12, then 198.18.0.0/15. */
  readonly addressPools?: readonly string[] | undefined
  /** By registry, the credential helper for pulls and pushes of the namespace `default`: `ecr-login` runs `docker-credential-ecr-login`. */
  readonly credentialHelpers?: Readonly<Record<string, string>> | undefined
  /** A tmpfs for secrets and configs, which the engine sees at the same path. Default /dev/shm. */
  readonly secretsDir?: string | undefined
  /** The directory for logs of ended tasks. Default: inside the peer's directory, or else memory. */
  readonly dir?: string | undefined
  /** Bytes of one log file of a task, from 32 KiB. Default 25 MiB in the engine, and 1 MiB once the task has ended. */
  readonly logBytesMax?: number | undefined
  /** Log files kept per task. Default 2. */
  readonly logFilesMax?: number | undefined
}

export interface DockerSettings extends RequiredDefined<Omit<DockerDriverOptions, 'addressPools' | 'dir'>> {
  readonly pools: readonly Subnet[]
  readonly dir: string | undefined
  readonly endedLogBytesMax: number
}

type Rule = readonly [expected: string, holds: (value: unknown) => boolean]

const path: Rule = ['a path', (value) => typeof value === 'string' && value !== '']
const integerFrom = (least: number): Rule => [
  `a whole number from ${least}`,
  (value) => Number.isSafeInteger(value) && Number(value) >= least,
]
const rules: Readonly<Record<keyof DockerDriverOptions, Rule>> = {
  socket: ['the path of a Unix socket on this machine', (value) => path[1](value) && !/^(?!unix:)\w+:\/\//.test(String(value))],
  allowPrivileged: ['true or false', (value) => typeof value === 'boolean'],
  allowUnisolated: ['true or false', (value) => typeof value === 'boolean'],
  addressPools: [
    'a list of IPv4 ranges from /8 to /22',
    (value) => Array.isArray(value) && value.length > 0 && value.every(isPool),
  ],
  credentialHelpers: [
    'hosts of registries, each with the name of a helper such as ecr-login',
    (value) => typeof value === 'object' && value !== null && !Array.isArray(value) && Object.entries(value).every(isHelper),
  ],
  secretsDir: path,
  dir: path,
  logBytesMax: integerFrom(2 * lineBytesMax),
  logFilesMax: integerFrom(1),
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function resolveDockerOptions(options: DockerDriverOptions): DockerSettings {
  // A remote DOCKER_HOST is refused below. Falling back to the local engine would be a surprise.
  const socket = options.socket ?? findEngineSocket() ?? engineHostIn(process.env) ?? defaultSocket
  for (const [option, got] of Object.entries({ ...options, socket })) {
    const rule = Object.hasOwn(rules, option) ? rules[option as keyof DockerDriverOptions] : undefined
    if (got === undefined || rule?.[1](got)) continue
    const problem = rule
      ? `expected ${rule[0]}, got ${String(got)}`
      : `unknown option; ${optionAdvice(option, Object.keys(rules))}`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `dockerDriver: ${option}: ${problem}`, { option, got })
  }
  return {
    socket: resolve(socket.replace(/^unix:\/\//, '')),
    allowPrivileged: options.allowPrivileged ?? false,
    allowUnisolated: options.allowUnisolated ?? false,
    pools: (options.addressPools ?? defaultPools).flatMap((pool) => parseSubnet(pool) ?? []),
    credentialHelpers: options.credentialHelpers ?? {},
    secretsDir: resolve(options.secretsDir ?? sharedMemory),
    dir: options.dir,
    // The engine's log files must hold a burst of output until the peer has copied it.
    logBytesMax: options.logBytesMax ?? 25 * 1024 ** 2,
    endedLogBytesMax: options.logBytesMax ?? 1024 ** 2,
    logFilesMax: options.logFilesMax ?? 2,
  }
}

function isHelper([registry, name]: readonly [string, unknown]): boolean {
  return /^[a-z0-9][-a-z0-9.]{0,252}(?::\d{1,5})?$/i.test(registry) && typeof name === 'string' && /^\w[-\w.]{0,63}$/.test(name)
}

function isPool(text: unknown): boolean {
  const size = typeof text === 'string' ? (parseSubnet(text)?.size ?? 0) : 0
  return size >= subnetSize && size <= 2 ** 24
}
