/**
 * `skein dashboard`: serves the web dashboard from the CLI's process. It prints a single-use sign-in link, and a new one each
 * time a link is used.
 */

import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { checkDashboardOptions, type DashboardOptions } from '../../../model/dashboard-options.js'
import { allNamespaces } from '../../../model/tenants/namespace.js'
import type { Call } from '../../../protocol/contract/call.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { collectValues, hostPort } from '../flags.js'
import { addExamples } from '../help/examples.js'
import type { CliSession } from '../session.js'

export function addDashboardCommand(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein dashboard --read-only'])
  addSharedOptions(program.command('dashboard').description('serve the web dashboard until interrupted'))
    .option('--listen <host:port>', 'address to listen on (default 127.0.0.1:0, a free port)', hostPort)
    .option('--read-only', 'disable changes, even with an operator’s key')
    .option(
      '--tls-cert <file>',
      'serve HTTPS with this certificate chain (PEM), so that users can sign in with access keys from other hosts',
    )
    .option('--tls-key <file>', 'TLS private key (PEM; default: read from the certificate file)')
    .option(
      '--trusted-proxy <range>',
      'trust this proxy address or range to report that a request used TLS; may be repeated',
      collectValues,
    )
    .action(withSession(serve))
}

interface Flags {
  readonly listen?: string
  readonly readOnly?: true
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly trustedProxy?: readonly string[]
}

async function serve(session: CliSession, flags: Flags): Promise<ExitCode> {
  const { deps, output, signal } = session
  const { serveDashboard } = await import('../../../features/web/dashboard/server.js')
  const trustedProxies = flags.trustedProxy?.flatMap((list) => list.split(','))
  const options = checkDashboardOptions({ listen: flags.listen, tls: await readTls(deps.cwd, flags), trustedProxies })
  const cluster = await session.cluster({ discover: true })
  const access = !flags.readOnly && (await mayOperate(cluster, session.call)) ? 'operate' : 'read'
  const printLink = (message: string): void => {
    const url = server.link(access)
    if (output.options.format === 'table') output.value({ url, access }, `${message}: ${url}`, url)
    else deps.stdout.write(`${JSON.stringify({ url, access })}\n`)
  }
  const server = await serveDashboard({
    cluster: cluster.namespace(session.namespace ?? allNamespaces),
    namespace: session.namespace === allNamespaces ? undefined : session.namespace,
    clock: deps.clock,
    ...options,
    connect: (url, o) => session.connect(url, o),
    isReadOnly: flags.readOnly,
    onLinkSpent: () => printLink('next link'),
  })
  if (!options.tls && !trustedProxies && !/^(127\.|\[::1\])/.test(server.address))
    deps.stderr.write(
      `warning: ${server.address} serves unencrypted HTTP, so it accepts no access key; prefer --tls-cert, a TLS proxy or an SSH tunnel\n`,
    )
  printLink(`${access === 'read' ? 'read-only' : 'operator’s'} dashboard, the link works once`)
  if (!signal.aborted) await once(signal, 'abort')
  await server.stop()
  return exitCodes.done
}

async function readTls(cwd: string, { tlsCert, tlsKey = tlsCert }: Flags): Promise<DashboardOptions['tls']> {
  if (tlsKey === undefined) return undefined
  if (tlsCert === undefined) throw new SkeinError('ERR_SKEIN_INVALID_OPTION', '--tls-key needs --tls-cert', { option: 'tls-key' })
  const read = (option: string, file: string): Promise<Buffer> =>
    readFile(resolve(cwd, file)).catch((cause: unknown) => {
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `--${option}: ${messageOf(cause)}`, { option }, { cause })
    })
  return { cert: await read('tls-cert', tlsCert), key: await read('tls-key', tlsKey) }
}

/**
 * Probes with a read that only operators may make. The result only selects the kind of link; the cluster still authorises each
 * change.
 */
async function mayOperate(cluster: Cluster, call: Call): Promise<boolean> {
  try {
    await cluster.secrets.list({ name: 'dashboard' }, call)
    return true
  } catch (error) {
    // A call is authorized before it needs a quorum.
    return isSkeinError(error, 'ERR_SKEIN_NO_QUORUM')
  }
}
