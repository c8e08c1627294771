/** The flags of `skein up` that concern the Docker engine. */
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { Command } from 'commander'
import { SkeinError } from '../../base/errors.js'
import { needsWsl } from '../../base/windows.js'
import type { PeerOptions } from '../../peer/options.js'
import type { CliDeps } from './deps.js'

export interface EngineFlags {
  readonly docker?: string | false
  readonly allowPrivileged?: boolean
  readonly allowUnisolated?: boolean
  readonly addressPool?: readonly string[]
  readonly credentialHelper?: readonly string[]
  readonly keepTasks?: boolean
}

export function addEngineFlags(command: Command): Command {
  return command
    .optionsGroup('Containers:')
    .option('--docker <socket>', 'Docker socket (default: DOCKER_HOST, or a standard location if one exists)')
    .option('--no-docker', 'do not run containers, even if Docker is available')
    .option('--allow-privileged', 'allow privileged containers on this node')
    .option('--allow-unisolated', "run namespaces' containers even if this node cannot write their firewall rules")
    .option(
      '--address-pool <range>',
      'address pool for networks, such as 10.208.0.0/12; may be repeated',
      (pool, pools: string[] = []) => [...pools, pool],
    )
    .option(
      '--credential-helper <registry=name>',
      'get registry credentials from docker-credential-NAME; may be repeated',
      (helper, helpers: string[] = []) => [...helpers, helper],
    )
    .option(
      '--keep-tasks',
      'leave containers and their proxy running when this peer stops; the cluster waits 60 s for it to restart',
    )
    .optionsGroup('Options:')
}

/** Adds the docker driver to the default drivers if this host has an engine. */
export async function engineOptions(deps: CliDeps, flags: EngineFlags, dir: string): Promise<Pick<PeerOptions, 'drivers'>> {
  const { allowPrivileged = false, addressPool: addressPools, credentialHelper } = flags
  const socket = flags.docker ?? deps.findEngine?.()
  if (socket === undefined || socket === false) {
    if (process.platform === 'win32') deps.stderr.write(`note: ${needsWsl('running containers and processes')}\n`)
    if (!allowPrivileged && addressPools === undefined && credentialHelper === undefined) return {}
    const option = allowPrivileged ? '--allow-privileged' : addressPools ? '--address-pool' : '--credential-helper'
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option} needs a Docker engine; name its socket with --docker`, { option })
  }
  const helpers = credentialHelper?.map(helperOf)
  for (const helper of helpers ?? []) warnOfMissingHelper(deps, helper)
  const [{ dockerDriver }, { defaultDrivers }] = await Promise.all([
    import('../../runtime/drivers/index.js'),
    import('../../peer/options.js'),
  ])
  return {
    drivers: [
      ...defaultDrivers(dir),
      dockerDriver({
        socket,
        allowPrivileged,
        ...(flags.allowUnisolated && { allowUnisolated: true }),
        ...(addressPools && { addressPools }),
        ...(helpers && { credentialHelpers: Object.fromEntries(helpers) }),
      }),
    ],
  }
}

/** `--no-docker` silences this. Windows has a note of its own, because it runs no processes either. */
export function warnIfNoEngine(deps: CliDeps, flags: EngineFlags): void {
  if (process.platform === 'win32' || (flags.docker ?? deps.findEngine?.()) !== undefined) return
  deps.stdout.write('  found no Docker, so this node runs processes but no containers; --docker SOCKET names an engine\n')
}

/** Records the engine's socket in the data directory. `skein down` needs it to remove containers that were left running. */
export async function rememberEngine(deps: CliDeps, flags: EngineFlags, dir: string): Promise<void> {
  const socket = flags.docker ?? deps.findEngine?.()
  if (typeof socket === 'string') await (await import('../../peer/offline/down.js')).recordEngine(dir, socket)
}

/** Warns at start-up, because a missing helper might otherwise go unnoticed until a failover makes this node pull an image. */
function warnOfMissingHelper({ env, stderr }: CliDeps, [registry, name]: readonly [string, string]): void {
  const program = `docker-credential-${name}`
  if (!(env.PATH ?? '').split(delimiter).some((dir) => existsSync(join(dir, program))))
    stderr.write(`warning: ${program} is not on the PATH; this node cannot pull from ${registry} until you install it\n`)
}

function helperOf(input: string): readonly [string, string] {
  const [, registry, name] = /^([^=]+)=(?:docker-credential-)?(.+)$/.exec(input) ?? []
  if (registry !== undefined && name !== undefined) return [registry, name]
  const message = `--credential-helper: expected REGISTRY=NAME, such as 123.dkr.ecr.eu-west-1.amazonaws.com=ecr-login, got ${input}`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: '--credential-helper', got: input })
}
