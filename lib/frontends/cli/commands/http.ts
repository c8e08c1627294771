/**
 * CLI commands for HTTP traffic. `skein why` traces a URL to a task and names the step that fails. `skein service hold` makes the
 * proxies briefly delay new requests to a service, and `skein service release` lets them through again.
 */

import type { Command } from 'commander'
import { holdMsMax } from '../../../model/traffic/http-route.js'
import type { Hold } from '../../../protocol/contract/routes.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { duration } from '../flags.js'
import { addExamples } from '../help/examples.js'
import { durationText } from '../print/print.js'
import type { CliSession } from '../session.js'

export function addWhyCommand(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein why https://shop.example.com/cart'])
  const command = program
    .command('why <url>')
    .description('troubleshoot a URL: trace it to a task and report the first step that fails')
  addSharedOptions(command.option('--address <ip>', 'use this address for the host instead of resolving it through DNS')).action(
    withSession(explainUrl),
  )
}

export function addHoldCommands(service: Command, withSession: WithSession): void {
  const command = service.command('hold <service>').description('hold new requests to a service for up to 30 s')
  addSharedOptions(command.option('--for <duration>', 'how long to hold requests (default 30s)', duration)).action(
    withSession(hold),
  )
  addSharedOptions(service.command('release <service>').description('release held requests early')).action(withSession(release))
}

async function explainUrl(session: CliSession, url: string, { address }: { readonly address?: string }): Promise<ExitCode> {
  const response = await (await session.cluster()).why(url, { ...session.call, ...(address !== undefined && { address }) })
  const { steps, broken } = response
  if (response.stale === true) session.output.printStale()
  const lines = steps.map(
    ({ step, state, text, unknown }) => `${(unknown ? 'unknown' : state).padEnd(9)}${step.padEnd(16)}${text}`,
  )
  const end = steps.at(-1)?.step === 'option' ? 'the route responds to the request itself' : 'the request reaches a task'
  const unchecked = steps.flatMap(({ step, unknown }) => (unknown ? step : [])).join(', ')
  const unbroken = unchecked === '' ? end : `no step is known to be broken; not checked: ${unchecked}`
  const errors = steps.at(-1)?.step === 'answer' ? ', but recent requests have failed' : ''
  const summary = broken === undefined ? unbroken + errors : `first broken step: ${broken.step}`
  session.output.value(response, [...lines, summary], broken?.step ?? 'ok')
  return broken === undefined ? exitCodes.done : exitCodes.failed
}

async function hold(session: CliSession, ref: string, { for: forMs = holdMsMax }: { readonly for?: number }): Promise<ExitCode> {
  const held = await (await session.cluster()).services.hold(ref, { ...session.call, forMs })
  return show(session, held, `is held for ${durationText(forMs)}, or until \`skein service release ${held.service}\``)
}

async function release(session: CliSession, ref: string): Promise<ExitCode> {
  return show(session, await (await session.cluster()).services.release(ref, session.call), 'is released')
}

function show({ output }: CliSession, held: Hold, message: string): ExitCode {
  output.value(held, `${held.service} ${message}`, held.service)
  if (held.unconfirmed.length === 0) return exitCodes.done
  output.print(`these nodes did not confirm: ${held.unconfirmed.join(', ')}`)
  return exitCodes.failed
}
