/**
 * `skein docker-socket`: serves the Docker Engine API for the whole cluster, so that the Docker CLI and tools such as Traefik can
 * use it. It listens on a Unix socket, or on TCP with client certificates.
 */

import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { hostname, networkInterfaces } from 'node:os'
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { messageOf, SkeinError } from '../../../base/errors.js'
import { parseHostPort } from '../../../base/host-port.js'
import { stderrLogger } from '../../../base/loggers.js'
import { commandText } from '../../../base/text/command-text.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import type { DockerApiOptions } from '../../docker-api/index.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import type { CliSession } from '../session.js'

export function addDockerSocketCommand(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein docker-socket ./docker.sock'])
  addSharedOptions(
    program.command('docker-socket').description('serve the Docker API for the whole cluster until interrupted (preview)'),
  )
    .argument('<path>', 'Unix socket to create, or tcp://host:port with --tls-cert, --tls-key and --tls-ca')
    .option('--tls-cert <file>', 'TLS certificate chain of the server (PEM)')
    .option('--tls-key <file>', 'TLS private key (PEM; default: read from the certificate file)')
    .option('--tls-ca <file>', 'CA certificate for verifying clients (PEM)')
    .option('--node <node>', 'node on this host, used to report task addresses (default: auto-detected)')
    .action(withSession(serve))
}

interface Flags {
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly tlsCa?: string
  readonly node?: string
}

async function serve(session: CliSession, path: string, flags: Flags): Promise<ExitCode> {
  const { deps, output, signal } = session
  const listenOptions = await listenOptionsOf(deps.cwd, path, flags)
  const cluster = await session.cluster({ discover: true })
  // This also fails at once for a key that may not read, and for a namespace that does not exist.
  const { items } = await cluster.nodes.list(session.call)
  const node = flags.node === undefined ? await localNode(session, items) : (await cluster.nodes.get(flags.node, session.call)).id
  const { serveDockerApi } = await import('../../docker-api/index.js')
  await using api = await serveDockerApi(cluster, {
    ...listenOptions,
    node,
    logger: stderrLogger((text) => deps.stderr.write(text)),
  })
  if (node === undefined)
    output.print(
      'warning: no node of the cluster was found on this host, so tasks are reported without addresses; for Traefik or Prometheus, run this on a node, if need be with --node',
    )
  // A client cannot connect to a wildcard address, so print the host name instead.
  const host = api.host.replace(/^tcp:\/\/(?:0\.0\.0\.0|\[::\]):/, `tcp://${hostname()}:`)
  const endpoint = `host=${host}${listenOptions.tls ? ',ca=ca.pem,cert=cert.pem,key=key.pem' : ''}`
  const command = `docker context create skein --docker ${commandText([endpoint])}`
  if (output.options.format === 'table') output.value({ host, command }, command, host)
  else deps.stdout.write(`${JSON.stringify({ host, command })}\n`)
  if (!signal.aborted) await once(signal, 'abort')
  return exitCodes.done
}

async function listenOptionsOf(
  cwd: string,
  path: string,
  { tlsCert, tlsKey = tlsCert, tlsCa }: Flags,
): Promise<DockerApiOptions> {
  const rejection = (option: string, message: string, cause?: unknown) =>
    new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option }, { cause })
  const listen = /^tcp:\/\/(.*)$/.exec(path)?.[1] ?? (/^[^/]*:\d+$/.test(path) ? path : undefined)
  if (listen === undefined) {
    if (tlsKey ?? tlsCa) throw rejection('tls-cert', 'the TLS flags need tcp://host:port in place of a path')
    if (path === '' || /^(?!unix:)\w+:\/\//.test(path))
      throw rejection('path', `expected the path of a Unix socket, or tcp://host:port; got ${JSON.stringify(path)}`)
    return { path: resolve(cwd, path.replace(/^unix:\/\//, '')) }
  }
  if (tlsCert === undefined || tlsKey === undefined || tlsCa === undefined)
    throw rejection(
      'tls-ca',
      `${path}: TCP is served only to clients with a certificate; give --tls-cert, --tls-key and --tls-ca`,
    )
  const read = (option: string, file: string): Promise<Buffer> =>
    readFile(resolve(cwd, file)).catch((cause: unknown) => {
      throw rejection(option, `--${option}: ${messageOf(cause)}`, cause)
    })
  return {
    listen,
    tls: { cert: await read('tls-cert', tlsCert), key: await read('tls-key', tlsKey), ca: await read('tls-ca', tlsCa) },
  }
}

/**
 * The id of the node on this host: that of the data directory through which the CLI connected, or else one with this host's name
 * and address.
 */
async function localNode({ dir }: CliSession, nodes: readonly Node[]): Promise<string | undefined> {
  if (dir !== undefined) return await (await import('../../../peer/offline/node-of-dir.js')).nodeOfDir(dir)
  const own = Object.values(networkInterfaces()).flatMap((addresses = []) => addresses.map(({ address }) => address))
  const node = nodes.find(({ state, address, description }) => {
    const host = parseHostPort(address)?.host ?? ''
    const isName = !/^[\d.]+$|:/.test(host)
    return state !== 'down' && description?.hostname === hostname() && (isName || own.includes(host))
  })
  return node?.id
}
