/** `stacks.deploy`: compares a stack with what the cluster has, and carries out the difference. */
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { invalidOption } from '../../contract/call-options.js'
import type { DeployOptions, DeployResult, StackEvent, StackSource } from '../../contract/stacks.js'
import type { ServiceSpec } from '../../model/service.js'
import { addressesOf } from '../waiting/addresses.js'
import { warnOfImageVolumes } from '../waiting/image-volumes.js'
import { noteUnreachableNames } from '../waiting/unreachable-names.js'
import { refuseNonFlags, Workflow, type WorkflowWorld } from '../workflow.js'
import { DeployRecord } from './deploy-record.js'
import { withImagesBuilt } from './images.js'
import { removeOutdated } from './payloads.js'
import { diffOf, versionOf } from './plan.js'
import { type PreparedDeploy, prepareDeploy } from './prepare.js'
import { ServiceWriter } from './service-writer.js'
import { loadSource } from './source.js'

const kinds = ['secret', 'config'] as const

export async function deployStack(
  world: WorkflowWorld,
  source: StackSource,
  o: DeployOptions | undefined,
): Promise<DeployResult> {
  const flow = new Workflow<StackEvent>(world, 'stacks.deploy', o, ['prune', 'build', 'wait', 'ifVersion', 'confirm'])
  const { prune = false, build = true, wait = true, ifVersion, confirm } = o ?? {}
  refuseNonFlags(flow.name, { prune, build, wait })
  if (ifVersion !== undefined && !Number.isInteger(ifVersion))
    throw invalidOption('ifVersion', `${flow.name}: ifVersion: expected the version of a plan`, ifVersion)
  if (confirm !== undefined && typeof confirm !== 'function')
    throw invalidOption('confirm', `${flow.name}: confirm: expected a function`, undefined)
  const given = await loadSource(flow, source)
  let prepared = await prepareDeploy(flow, given, { prune, build })
  refuseChangedStack(prepared, ifVersion)
  if (confirm !== undefined && (await flow.within(confirm(diffOf(prepared)))) !== true)
    throw new SkeinError('ERR_SKEIN_ABORTED', `the deploy of ${given.name} was not confirmed; nothing was changed`, {
      what: 'confirm',
    })
  const { builds } = prepared.stack
  // Builds can take minutes, so the cluster is read again afterwards.
  if (builds.length > 0) prepared = await prepareDeploy(flow, await withImagesBuilt(flow, { ...given, builds }), { prune, build })
  refuseChangedStack(prepared, ifVersion)
  flow.throwIfOver()
  await reserveData(flow, prepared.stack.services)
  const record = new DeployRecord(flow, prepared.stack)
  try {
    await carryOut(flow, prepared, record, { wait })
  } catch (error) {
    flow.emit({ type: 'failed', error, result: record.result() })
    throw error
  }
  return record.result()
}

/** @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT if a service of the stack was written since the plan was made */
function refuseChangedStack(prepared: PreparedDeploy, expected: number | undefined): void {
  const version = versionOf(prepared)
  if (expected === undefined || expected === version) return
  const words = `stack ${prepared.stack.name} has changed since the plan of version ${expected}; plan again; nothing was changed`
  throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', words, { expected, current: { id: prepared.stack.name, version } })
}

/** Runs before the first write, so that a volume that is on several nodes stops the whole deploy. */
async function reserveData(flow: Workflow, specs: readonly ServiceSpec[]): Promise<void> {
  const mounting = specs.filter(({ task }) => task.mounts?.some(({ type }) => type !== 'tmpfs'))
  if (mounting.length === 0) return
  try {
    await flow.cluster.volumes.reserve(mounting, flow.call)
  } catch (error) {
    // Managers of release 0.4.0 bind each volume with its first task.
    if (!isSkeinError(error, 'ERR_SKEIN_UNKNOWN_METHOD')) throw error
  }
}

async function carryOut(
  flow: Workflow<StackEvent>,
  prepared: PreparedDeploy,
  record: DeployRecord,
  o: { readonly wait: boolean },
): Promise<void> {
  await record.writing(() => writeDefinitions(flow, prepared, record))
  try {
    await new ServiceWriter(flow, prepared, record).deploy(o)
  } finally {
    // These remarks may explain a failure, and must not replace its error.
    await noteUnreachableNames(flow, record.outcomes.services).catch(() => undefined)
    await warnOfImageVolumes(flow, record.outcomes.services).catch(() => undefined)
  }
  const { services } = record.outcomes
  for (const kind of kinds)
    for (const name of await removeOutdated(flow, kind, prepared[`${kind}s`], services)) record.add(kind, 'remove', name)
  for (const service of services) record.addresses.set(service.name, await addressesOf(flow, service))
}

async function writeDefinitions(flow: Workflow, prepared: PreparedDeploy, record: DeployRecord): Promise<void> {
  const { cluster } = flow
  for (const network of prepared.networks) {
    await cluster.networks.create(network, flow.call)
    record.add('network', 'create', network.name)
  }
  for (const kind of kinds) {
    for (const payload of prepared[`${kind}s`].create) {
      await cluster[`${kind}s`].create(payload, flow.call)
      record.add(kind, 'create', payload.name)
    }
    for (const { current, labels } of prepared[`${kind}s`].relabel) {
      await cluster[`${kind}s`].update(current.id, { labels }, flow.call)
      record.add(kind, 'update', current.name)
    }
  }
}
