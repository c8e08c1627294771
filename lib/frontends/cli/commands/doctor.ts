/**
 * `skein doctor`: runs the cluster's diagnostic checks and prints their findings, or writes a bug report. The exit code tells
 * scripts whether the checks passed.
 */

import { open } from 'node:fs/promises'
import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { isSkeinError, messageOf, unexpectedOption } from '../../../base/errors.js'
import { inMemoryLabel } from '../../../model/nodes/in-memory.js'
import { invalidOption } from '../../../model/options.js'
import type { Diagnosis, Finding } from '../../../protocol/contract/insight/doctor.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import { printable, type TextTone } from '../print/print.js'
import type { CliSession } from '../session.js'

interface DoctorFlags {
  readonly host?: true
  readonly health?: true
  readonly report?: string
}

export function addDoctorCommand(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein doctor h2', 'skein doctor --report skein-report.json'])
  const description = 'check cluster health and whether a node can be stopped safely for an upgrade or removal; exits 1 if not'
  addSharedOptions(
    program
      .command('doctor [node]')
      .description(`${description}. If no node is given, checks whether any one manager can be stopped`),
  )
    .option(
      '--host',
      'only check host permissions, firewall and container DNS, and exit 1 on a warning; checks this machine if no peer is running',
    )
    .addOption(
      new Option(
        '--health',
        'check the cluster as it is, and exit 1 during an outage; does not ask whether a node can be stopped',
      ).conflicts(['host', 'report']),
    )
    .addOption(new Option('--report <file>', 'write diagnostic data for a bug report, without secrets').conflicts('host'))
    .action(
      withSession((session, ref: string | undefined, flags: DoctorFlags) =>
        flags.report === undefined
          ? (flags.host ? examineHosts : examine)(session, ref, flags)
          : writeReport(session, ref, flags.report),
      ),
    )
}

async function examine(session: CliSession, ref: string | undefined, { health }: DoctorFlags): Promise<ExitCode> {
  const { output } = session
  const { safe, findings } = await (await session.cluster()).doctor({ ...session.call, node: ref, ...(health && { health }) })
  output.value({ safe, findings }, linesOf(findings), safe ? 'safe' : 'unsafe')
  return safe ? exitCodes.done : exitCodes.failed
}

async function writeReport(session: CliSession, node: string | undefined, path: string): Promise<ExitCode> {
  if (path === '' || path === '-') throw unexpectedOption('report', JSON.stringify(path), 'the name of a file')
  const file = resolve(session.deps.cwd, path)
  const report = await (await session.cluster()).bugReport({ ...session.call, node })
  await writePrivate(file, `${JSON.stringify(report, undefined, 2)}\n`).catch((error: unknown) => {
    throw invalidOption('report', `cannot write the report: ${messageOf(error)}; choose another file`, path)
  })
  const { missing } = report
  const lines = [
    ...missing.map(({ what, why }) => `? not collected: ${what} (${why})`),
    `wrote ${file}; it contains names and addresses from your cluster, so read it before you share it`,
  ]
  session.output.value({ file, missing }, lines.map(printable), file)
  return exitCodes.done
}

async function writePrivate(file: string, text: string): Promise<void> {
  const handle = await open(file, 'w', 0o600)
  try {
    // An existing file would keep its mode. A device, such as /dev/stdout, must keep it.
    if ((await handle.stat()).isFile()) await handle.chmod(0o600)
    await handle.writeFile(text)
  } finally {
    await handle.close()
  }
}

async function examineHosts(session: CliSession, ref: string | undefined): Promise<ExitCode> {
  const { call, output, options } = session
  const cluster = await session.cluster().catch((error: unknown) => {
    // With no local peer to connect to, this machine is checked instead, unless the user named a node or a data directory.
    const hasNoLocalPeer =
      isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION') && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT'
    if (!hasNoLocalPeer || ref !== undefined || options.dir !== undefined) throw error
    return undefined
  })
  const { findings } = await (cluster?.doctor({ ...call, node: ref, only: 'hosts' }) ?? checkThisHost(session))
  const fit = findings.every(({ state }) => state === 'fine')
  const isUnknown = findings.length === 0
  const lines = isUnknown ? '? nothing was checked: no ready node has an engine' : [...linesOf(findings), externalPortsReminder]
  output.value({ fit, findings, ...(isUnknown && { unknown: true }) }, lines, fit ? 'fit' : 'unfit')
  return fit ? exitCodes.done : exitCodes.failed
}

/** Checks this machine by running a temporary peer without a data directory. */
async function checkThisHost({ deps, output, call, signal }: CliSession): Promise<Diagnosis> {
  output.print('no peer runs here, so this machine is checked with the rights of this command')
  const { dockerDriver } = await import('../../../runtime/drivers/index.js')
  const labels = { [inMemoryLabel]: 'true' }
  const peer = await deps.createPeer({ name: 'localhost', listen: '127.0.0.1:0', labels, drivers: [dockerDriver()], signal })
  return await peer.doctor({ ...call, only: 'hosts' }).finally(() => peer.stop())
}

function linesOf(findings: readonly Finding[]) {
  return findings.map((finding) => ({
    sign: finding.unknown && finding.state === 'watch' ? '?' : signs[finding.state],
    tone: tones[finding.state],
    text: lineOf(finding),
  }))
}

/** A host cannot test its firewall from outside, so this reminder is not a finding, and does not affect the exit code. */
const externalPortsReminder = {
  sign: '?',
  tone: 'waiting',
  text: "ports         not checked from outside; unlike Docker's, they obey ufw: run skein why URL on another machine",
} as const

/** By a finding's state. `watch` needs attention, and `stop` makes the diagnosis unsafe. */
const signs = { fine: '✔', watch: '○', stop: '✖' } as const
const tones = { fine: 'good', watch: 'waiting', stop: 'bad' } as const satisfies Record<Finding['state'], TextTone>
/** As long as the longest name of a check. */
const nameWidth = 'certificates'.length

function lineOf({ check, text, remedy }: Finding): string {
  return printable(`${check.padEnd(nameWidth)}  ${text}${remedy === undefined ? '' : `: ${remedy}`}`)
}
