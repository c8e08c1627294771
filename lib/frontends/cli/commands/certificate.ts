/** `skein certificate ls` and `skein certificate renew`. */

import type { Command } from 'commander'
import type { Certificate } from '../../../protocol/contract/routes.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import type { Column } from '../print/print.js'
import type { CliSession } from '../session.js'

export function addCertificateCommands(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein certificate ls', 'skein certificate renew shop.example.com'])
  const certificate = program.command('certificate').description('manage TLS certificates for HTTP routes')
  const add = (usage: string, description: string): Command =>
    addSharedOptions(certificate.command(usage).description(description))
  add('ls', 'list certificates with their state and expiry date').addOption(allNamespacesOption()).action(withSession(list))
  add('renew <host>', 'renew a certificate through ACME now, and wait until it is issued')
    .option('-d, --detach', 'exit immediately instead of waiting for completion')
    .action(withSession(renew))
}

const day = (at: Date | undefined): string => at?.toISOString().slice(0, 10) ?? '-'

const columns: readonly Column<Certificate>[] = [
  { head: 'HOST', text: ({ host }) => host },
  { head: 'SERVICE', text: ({ service }) => service },
  { head: 'SOURCE', text: ({ source }) => source },
  { head: 'STATE', text: ({ state, renewing, serial }) => (renewing && serial ? `${state}, renewing` : state) },
  { head: 'EXPIRES', text: ({ notAfter }) => day(notAfter) },
  { head: 'RENEWS', text: ({ renewsAt }) => day(renewsAt) },
  { head: 'ISSUER', text: ({ issuer = '-' }) => issuer },
  { head: 'PROBLEM', text: ({ problem = '' }) => problem },
]

async function list(session: CliSession): Promise<ExitCode> {
  session.output.list(await (await session.cluster()).certificates.list(session.call), columns, ({ host }) => host)
  return exitCodes.done
}

async function renew(session: CliSession, host: string, { detach = false }: { readonly detach?: boolean }): Promise<ExitCode> {
  const renewed = await (await session.cluster()).certificates.renew(host, { ...session.call, wait: !detach })
  const status = detach ? 'is being ordered; see skein certificate ls' : `is renewed, and valid until ${day(renewed.notAfter)}`
  session.output.value(renewed, `the certificate for ${renewed.host} ${status}`, renewed.host)
  return exitCodes.done
}
