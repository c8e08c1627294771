/**
 * The progress output for disaster recovery ("rebuild"), which `skein up --restore` and `skein server add --restore` share.
 * Also implements `skein rehearsal`, which manages a test restore.
 */

import type { Command } from 'commander'
import { isSkeinError } from '../../../../base/errors.js'
import { commandText } from '../../../../base/text/command-text.js'
import { shellName } from '../../../../model/data/volume.js'
import { resolveDependency } from '../../../../model/spec/order.js'
import { qualifiedName } from '../../../../model/tenants/namespace.js'
import { withNamespaceFlag } from '../../../../model/tenants/namespace-flag.js'
import type { RebuildEvent, VolumePlacement } from '../../../../protocol/contract/data/rebuild.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import type { CliDeps } from '../../deps.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { addExamples } from '../../help/examples.js'
import { amountText } from '../../print/transfer-progress.js'
import type { CliSession } from '../../session.js'
import { hasEnded } from '../compose/deployed.js'
import { showWait, type WaitFlags } from '../services/service-wait.js'

const progressEveryMs = 5_000

/** @param context The test cluster's context, if it has one. */
export function cautionOf(isRehearsal: boolean, context?: string): string {
  const command = `skein rehearsal start SERVICE${context === undefined ? '' : ` --context ${context}`}`
  return isRehearsal
    ? `this is a test restore: services, schedules, ACME and the webhook stay paused; \`${command}\` starts one service, which then runs its queue jobs and cron jobs with its real secrets`
    : 'the old cluster must be stopped, or both run its services and schedules; --rehearse runs a test restore alongside it'
}

/** Turns the steps of a rebuild into lines. */
export function rebuildPrinter({ clock }: CliDeps, print: (line: string) => void): (event: RebuildEvent) => void {
  const nameOf = (volume: VolumePlacement): string => qualifiedName(volume, volume.name)
  let printedAtMs = clock.now()
  return (event) => {
    if (event.type === 'bytes' && clock.now() - printedAtMs < progressEveryMs) return
    printedAtMs = clock.now()
    if (event.type === 'bytes') print(`${nameOf(event.volume)}:${amountText(event.doneBytes, event.totalBytes)}`)
    if (event.type === 'restored')
      print(`✔ ${nameOf(event.volume)}: ${event.volume.isKept ? 'kept as it is' : 'restored'} on ${event.volume.to}`)
    if (event.type === 'failed') print(`✘ ${nameOf(event.volume)} is not restored, and its tasks wait: ${event.error.message}`)
    if (event.type === 'failed' && isSkeinError(event.error, 'ERR_SKEIN_CORRUPT')) {
      // The data directory is already bootstrapped, so `--restore` with another backup would be refused.
      const command = `skein volume restore ${shellName(event.volume.name)} --from URL --run RUN`
      print(`  restore it from another backup with ${withNamespaceFlag(command, event.volume.namespace)}`)
    }
    if (event.type !== 'plan') return
    // A plan maps each stack and volume from its node in the old cluster to its new node. `to` is absent while it waits for one.
    const stacks = (event.stacks ?? []).map((each) => ({ ...each, name: `stack ${each.name}` }))
    for (const each of [...stacks, ...event.volumes])
      print(`${nameOf(each)}: ${each.from} → ${each.to ?? `waits: ${withNamespaceFlag(each.why ?? '', each.namespace)}`}`)
    for (const each of event.unmet) {
      // The tasks cannot start yet, so a command that waited for them would fail.
      const hint = withNamespaceFlag(
        commandText(['skein', 'service', 'update', each.service, '--detach', '--constraint-rm', each.constraint]),
        each.namespace,
      )
      print(`${qualifiedName(each, each.service)}: no node meets ${each.constraint}; add or label such a node, or run ${hint}`)
    }
  }
}

export function addRehearsalCommands(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein rehearsal start shop_db', 'skein rehearsal end'])
  const group = program.command('rehearsal').description('manage a test restore (a cluster restored with --rehearse)')
  addSharedOptions(
    group
      .command('start <service...>')
      .description('start the given services so that you can check their data, and wait until they run'),
  )
    .option('-d, --detach', 'exit immediately instead of waiting for the services to run')
    .action(withSession(start))
  addSharedOptions(
    group
      .command('end')
      .description('finish the test restore and start all services, schedules, ACME and the webhook; stop the old cluster first'),
  ).action(withSession(end))
}

async function start(session: CliSession, services: readonly string[], { detach }: WaitFlags): Promise<ExitCode> {
  const { rebuild } = await session.cluster()
  let lastPrinted = ''
  const onWarning = (text: string): void => {
    if (text !== lastPrinted) session.output.warn(text)
    lastPrinted = text
  }
  for (const service of services) await rebuild.start(service, { ...session.call, onWarning })
  const isRunning = !detach && (await awaitStarted(session, services))
  session.output.value({ services }, `✔ ${isRunning ? 'started' : 'may run now'}: ${services.join(', ')}`, services)
  return exitCodes.done
}

/** Resolves with false instead of waiting for a dependency that only another `rehearsal start` can start. */
async function awaitStarted(session: CliSession, refs: readonly string[]): Promise<boolean> {
  const { services } = await session.cluster()
  const started = await Promise.all(refs.map((ref) => services.get(ref, session.call)))
  const needed = started.flatMap(({ spec }) => spec.dependsOn?.map((each) => resolveDependency(each).service) ?? [])
  const idle = (await services.list({}, session.call)).items
    .filter((each) => needed.includes(each.name) && each.running === 0 && !hasEnded(each))
    .flatMap(({ id, name }) => (started.some((each) => each.id === id) ? [] : name))
  if (idle.length > 0)
    session.output.warn(`not waiting, because a dependency does not run; use skein rehearsal start ${idle.join(' ')}`)
  else await showWait(session, started, 'deploy')
  return idle.length === 0
}

async function end(session: CliSession): Promise<ExitCode> {
  await (await session.cluster()).rebuild.endRehearsal(session.call)
  const message = '✔ the test restore is finished; any off-site backup schedule stays paused until `skein backups resume`'
  session.output.value({ isRehearsal: false }, message, [])
  return exitCodes.done
}
