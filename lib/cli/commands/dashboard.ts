import { once } from 'node:events'
import type { Command } from 'commander'
import { isSkeinError } from '../../base/errors.js'
import type { Call } from '../../contract/call.js'
import type { Cluster } from '../../contract/cluster.js'
import { allNamespaces } from '../../model/namespace.js'
import { type Act, addSharedOptions } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { hostPort } from '../flags.js'
import type { Session } from '../session.js'

export function addDashboardCommand(program: Command, act: Act): void {
  addSharedOptions(program.command('dashboard').description('show the cluster in a browser, live, until interrupted'))
    .option('--listen <host:port>', 'where to serve the page (default 127.0.0.1:0, a free port)', hostPort)
    .option('--read-only', 'allow no changes, even with an operator’s key')
    .action(act(serve))
}

async function serve(session: Session, flags: { readonly listen?: string; readonly readOnly?: true }): Promise<ExitCode> {
  const { world, output, signal } = session
  const { serveDashboard } = await import('../../web/dashboard/server.js')
  const cluster = await session.cluster({ discover: true })
  const access = !flags.readOnly && (await mayOperate(cluster, session.call)) ? 'operate' : 'read'
  const printLink = (words: string): void => {
    const url = server.link(access)
    if (output.options.format === 'table') output.value({ url, access }, `${words}: ${url}`, url)
    else world.stdout.write(`${JSON.stringify({ url, access })}\n`)
  }
  const server = await serveDashboard({
    cluster: cluster.namespace(session.namespace ?? allNamespaces),
    clock: world.clock,
    listen: flags.listen,
    onLinkSpent: () => printLink('next link'),
  })
  if (!/^(127\.|\[::1\])/.test(server.address))
    world.stderr.write(`warning: ${server.address} serves unencrypted HTTP; prefer an SSH tunnel or a TLS proxy\n`)
  printLink(`${access === 'read' ? 'read-only' : 'operator’s'} dashboard, the link works once`)
  if (!signal.aborted) await once(signal, 'abort')
  await server.stop()
  return exitCodes.done
}

/** Tries a read that only operators may make. The answer only decides about buttons: the cluster authorizes each change. */
async function mayOperate(cluster: Cluster, call: Call): Promise<boolean> {
  try {
    await cluster.secrets.list({ name: 'dashboard' }, call)
    return true
  } catch (error) {
    // A call is authorized before it needs a quorum.
    return isSkeinError(error, 'ERR_SKEIN_NO_QUORUM')
  }
}
