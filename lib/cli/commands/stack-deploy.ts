/** `skein stack deploy` and `skein deploy`: compare a stack with its files, and carry out the difference. */

import { withImagesBuilt } from '../../client/stacks/images.js'
import { removeOutdated } from '../../client/stacks/payloads.js'
import { type PreparedDeploy, type PrepareFlags, prepareDeploy } from '../../client/stacks/prepare.js'
import { StackServices } from '../../client/stacks/service-writer.js'
import { addressesOf, addressLines } from '../../client/waiting/addresses.js'
import { reserveData, sayImageVolumes } from '../../client/waiting/image-volumes.js'
import { ServiceOutcomes } from '../../client/waiting/service-outcomes.js'
import { sayUnreachableNames } from '../../client/waiting/unreachable-names.js'
import type { Stack } from '../../compose/loaded-stack.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import type { Session } from '../session.js'
import { confirm } from './stack-confirm.js'
import { type FileFlags, readStackFiles } from './stack-files.js'
import { refuseChangedStack } from './stack-plan.js'

export interface DeployFlags extends FileFlags, PrepareFlags {
  readonly detach?: boolean
  /** Shows the changes first, and asks unless `yes` is set. */
  readonly isConfirming?: boolean
  readonly yes?: boolean
  /** The version that `stack plan` has printed. */
  readonly ifVersion?: number
}

/** The fields of the JSON answer, each with the line that is printed for a name in it. */
const steps = {
  networksCreated: '+ network % created',
  secretsCreated: '+ secret % created',
  secretsUpdated: '~ secret % updated',
  configsCreated: '+ config % created',
  configsUpdated: '~ config % updated',
  created: '+ % created',
  updated: '~ % updated',
  unchanged: '= % unchanged',
  removed: '- % removed',
  secretsRemoved: '- secret % removed',
  configsRemoved: '- config % removed',
}
const kinds = ['secret', 'config'] as const

type Done = Record<keyof typeof steps, string[]>

export async function deploy(session: Session, name: string | undefined, flags: DeployFlags): Promise<ExitCode> {
  return await deployStack(session, await readStackFiles(session, name, flags), flags)
}

export async function deployStack(session: Session, given: Stack, flags: DeployFlags): Promise<ExitCode> {
  let prepared = await prepareDeploy(session, given, flags)
  refuseChangedStack(prepared, flags.ifVersion)
  if (flags.isConfirming && !(await confirm(session, prepared, flags))) {
    session.output.say('nothing was changed')
    return exitCodes.failed
  }
  const { builds } = prepared.stack
  // Builds can take minutes, so the cluster is read again afterwards.
  if (builds.length > 0) prepared = await prepareDeploy(session, await withImagesBuilt(session, { ...given, builds }), flags)
  refuseChangedStack(prepared, flags.ifVersion)
  await reserveData(session, prepared.stack.services)
  const done = Object.fromEntries(Object.keys(steps).map((step) => [step, [] as string[]])) as Done
  const { name: stack, notHonoured, warnings } = prepared.stack
  const outcomes = new ServiceOutcomes(session)
  const facts = () => ({ stack, ...done, notHonoured, warnings })
  const lines = await outcomes.reporting(() => carryOut(session, prepared, flags, { outcomes, done }), facts)
  const converged = outcomes.services.every((service) => outcomes.outcomeOf(service.name) !== undefined)
  session.output.value({ ...facts(), converged, services: outcomes.entries() }, [...doneLines(done), ...lines], stack)
  return exitCodes.done
}

/** Resolves with the lines that follow the list of changes. */
async function carryOut(
  session: Session,
  prepared: PreparedDeploy,
  { detach = false }: DeployFlags,
  { outcomes, done }: { readonly outcomes: ServiceOutcomes; readonly done: Done },
): Promise<readonly string[]> {
  await guarded(session, done, () => writeDefinitions(session, prepared, done))
  const lines: string[] = []
  try {
    const writer = new StackServices(session, prepared, outcomes, done)
    lines.push(...(await writer.deploy(detach, (writes) => guarded(session, done, writes))))
  } finally {
    // This note may explain a failure, and must not replace its error.
    await sayUnreachableNames(session, outcomes.services).catch(() => undefined)
    await sayImageVolumes(session, outcomes.services).catch(() => undefined)
  }
  const { services } = outcomes
  for (const kind of kinds) done[`${kind}sRemoved`].push(...(await removeOutdated(session, kind, prepared[`${kind}s`], services)))
  for (const service of services) lines.push(...addressLines(service.name, await addressesOf(session, service)))
  return lines
}

/** Says how far the deploy got if a write fails. */
async function guarded(session: Session, done: Done, writes: () => Promise<void>): Promise<void> {
  try {
    await writes()
  } catch (error) {
    const sofar = doneLines({ ...done, unchanged: [] }).join(', ') || 'nothing'
    session.output.say(`the deploy stopped half way; confirmed so far: ${sofar}; the same command goes on from here`)
    throw error
  }
}

async function writeDefinitions(session: Session, prepared: PreparedDeploy, done: Done): Promise<void> {
  const cluster = await session.cluster()
  for (const network of prepared.networks) {
    await cluster.networks.create(network, session.call)
    done.networksCreated.push(network.name)
  }
  for (const kind of kinds) {
    for (const payload of prepared[`${kind}s`].create) {
      await cluster[`${kind}s`].create(payload, session.call)
      done[`${kind}sCreated`].push(payload.name)
    }
    for (const { current, labels } of prepared[`${kind}s`].relabel) {
      await cluster[`${kind}s`].update(current.id, { labels }, session.call)
      done[`${kind}sUpdated`].push(current.name)
    }
  }
}

function doneLines(done: Done): readonly string[] {
  return Object.entries(steps).flatMap(([step, line]) => done[step as keyof Done].map((name) => line.replace('%', name)))
}
