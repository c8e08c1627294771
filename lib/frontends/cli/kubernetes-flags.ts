/** The flags of `skein up` that make the peer run its tasks as pods. */
import { type Command, Option } from 'commander'
import { SkeinError } from '../../base/errors.js'
import type { PeerOptions } from '../../peer/options.js'
import { cpus, memoryBytes } from './flags.js'

export interface KubernetesFlags {
  readonly kubernetes?: true
  readonly cpus?: number
  readonly memory?: number
  readonly allowPrivileged?: boolean
}

export function addKubernetesFlags(command: Command): Command {
  const kubernetes = new Option('--kubernetes', 'run all tasks as Kubernetes pods; the peer must itself run in a pod (preview)')
  return command
    .optionsGroup('Kubernetes:')
    .addOption(kubernetes.conflicts(['addressPool', 'credentialHelper']))
    .option('--cpus <number>', 'total CPUs that this node offers to pods', cpus)
    .option('--memory <size>', 'total memory that this node offers to pods', memoryBytes)
    .optionsGroup('Options:')
}

/**
 * Undefined without `--kubernetes`. The peer gets no process driver: a process could read the token of the pod's account, and
 * would not find the CPU and memory that the node offers.
 */
export async function kubernetesOptions(
  flags: KubernetesFlags & { readonly docker?: string | false },
): Promise<Pick<PeerOptions, 'drivers'> | undefined> {
  const { kubernetes, cpus, memory } = flags
  if (!kubernetes) {
    if (cpus === undefined && memory === undefined) return undefined
    throw rejection(cpus === undefined ? '--memory' : '--cpus', 'needs --kubernetes; any other node offers what its host has')
  }
  if (typeof flags.docker === 'string') throw rejection('--docker', 'cannot be used with --kubernetes; start a peer for each')
  if (cpus === undefined || !memory)
    throw rejection('--kubernetes', 'needs the total capacity that pods may reserve, such as --cpus 8 --memory 16G')
  const { kubernetesDriver } = await import('../../runtime/drivers/kubernetes/index.js')
  return { drivers: [kubernetesDriver({ cpus, memoryBytes: memory, allowPrivileged: flags.allowPrivileged })] }
}

function rejection(option: string, message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option} ${message}`, { option })
}
