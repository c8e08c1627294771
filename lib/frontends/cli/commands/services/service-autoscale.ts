/** `skein service autoscale`: shows, changes or ends the autoscaling of a service. */
import type { Command, OptionValues } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import type { ServiceSpec } from '../../../../model/spec/service.js'
import type { Service } from '../../../../protocol/contract/service-state.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { autoscalePrefix, autoscaleSettings } from '../../service-spec/autoscale-settings.js'
import { changeSpec, valueAt } from '../../service-spec/change.js'
import { addAutoscaleOptions, autoscaleChangesFrom } from '../../service-spec/options.js'
import type { FlagContext } from '../../service-spec/setting.js'
import type { CliSession } from '../../session.js'
import { type WaitFlags, waitFor } from './service-wait.js'

export function addAutoscaleCommand(service: Command, withSession: WithSession, context: FlagContext): void {
  const command = service
    .command('autoscale <service>')
    .description('configure autoscaling; without options, show the last scaling decision')
  addAutoscaleOptions(command, context)
    .option('--off', 'disable autoscaling and keep the current number of replicas')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
  addSharedOptions(command).action(withSession(autoscale))
}

async function autoscale(session: CliSession, ref: string, options: OptionValues & WaitFlags): Promise<ExitCode> {
  const changes = autoscaleChangesFrom(options)
  if (options.off && changes.length > 0)
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', '--off disables autoscaling and cannot be combined with other flags', {
      option: 'off',
    })
  const { services } = await session.cluster()
  if (!options.off && changes.length === 0) {
    const service = await services.get(ref, session.call)
    session.output.value(service, [settingsText(service), ...decisionLines(service)], service.id)
    return exitCodes.done
  }
  const change = (spec: ServiceSpec): ServiceSpec => {
    const { autoscale: _ended, ...withoutAutoscale } = spec
    const { mode: _replaced, ...withoutMode } = spec
    if (options.off) return withoutAutoscale
    // Autoscaling replaces a fixed replica count, so a `mode` that sets one is dropped.
    return changeSpec(spec.mode?.replicas === undefined ? spec : withoutMode, changes)
  }
  const service = await services.update(ref, change, session.call)
  if (!session.output.options.quiet) session.output.print(settingsText(service))
  return waitFor(session, [service], options, 'scale')
}

function settingsText({ name, spec }: Service): string {
  if (spec.autoscale === undefined) return `autoscaling is off for ${name}`
  const input = autoscaleSettings.flatMap(({ flag, path, show }) => {
    const value = valueAt(spec, path)
    return value === undefined ? [] : `${flag.slice(autoscalePrefix.length)} ${show(value)}`
  })
  return `autoscaling is on for ${name}: ${input.join(', ')}`
}

function decisionLines({ running, desired, asleep, scaling }: Service): readonly string[] {
  if (scaling === undefined) return []
  const { changedAt, reason, obstacle } = scaling
  const count = asleep ? 'asleep' : `${running}/${desired} replicas`
  return [`${count} since ${changedAt.toISOString()}: ${reason}`, ...(obstacle ? [obstacle.text] : [])]
}
