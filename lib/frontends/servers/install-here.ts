/**
 * `skein server install`: installs skein on the local machine, as `server add` does over SSH. It is meant for cloud-init and
 * Ansible.
 */

import { runWithOptions } from '../../model/call-warnings.js'
import { connect } from '../../peer/client/connect.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import { parseJoinString } from '../../protocol/security/join-token.js'
import { configureServer, type InstallOptions, installSoftware, prepareInstall } from './carry-out.js'
import { isConfirmed } from './confirm.js'
import { type ServerChange, throwIfAny } from './fleet.js'
import { inspectServer } from './inspect.js'
import { checkOptionNames } from './options/names.js'
import { planServers, type ServerWork } from './plan.js'
import { hasRoutedNetwork } from './routing.js'
import { wireGuardPort } from './routing-plan.js'
import { localShell } from './ssh.js'

/** The options of `installServer`. A machine without a peer needs either `found` or `join`. */
export interface InstallServerOptions extends InstallOptions {
  /** Bootstraps a new cluster. */
  readonly found?: boolean | undefined
  /** The join string of a manager or a worker. */
  readonly join?: string | undefined
  /** Default: the host's name. */
  readonly name?: string | undefined
  /** The address at which other servers dial this one, with or without a port. */
  readonly advertise?: string | undefined
}

/**
 * Installs this skein on this machine as a unit of systemd, and returns once the peer runs. A machine that has a peer gets this
 * version and the settings. Needs root, or sudo without a password.
 * @throws ERR_SKEIN_SERVER, ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_BAD_JOIN_STRING
 */
export async function installServer(o: InstallServerOptions): Promise<ServerChange> {
  checkOptionNames('installServer', o)
  return await runWithOptions(o, 'server', installOnThisHost)
}

async function installOnThisHost(o: InstallServerOptions): Promise<ServerChange> {
  const { found = false, join } = o
  if (join !== undefined) parseJoinString(join)
  const shell = localShell(o)
  const { build, planInput } = await prepareInstall(o, { [shell.target]: { name: o.name, address: o.advertise } })
  const info = await inspectServer(shell)
  const isMember = Boolean(info.identity?.cluster)
  if (found ? join !== undefined : join === undefined && !isMember)
    throw invalidOption('join', 'join: give either --found, or a join string with --join-stdin or SKEIN_JOIN', undefined)
  const { id, isRouted = false } = join === undefined ? {} : await clusterOf(join, o)
  const cluster = found && !isMember ? undefined : { id, nodes: undefined, isRouted }
  // The Node that runs this command may be on nobody's PATH.
  const isCopyable = !Reflect.get(process.config.variables, 'node_shared')
  const nodes = [...info.nodes, ...(isCopyable ? [{ version: process.versions.node, path: process.execPath }] : [])]
  const server = { shell, info: { ...info, nodes } }
  const { works, problems, servers, notes } = planServers({
    ...planInput,
    servers: [server.info],
    cluster,
    firewall: false,
    switchesVersion: true,
    hasJoinString: id !== undefined,
  })
  throwIfAny(problems)
  const work = works[0] as ServerWork
  const summary = isMember ? `keep the node ${work.name}` : `${found ? 'bootstrap a new' : 'join the'} cluster`
  const plan = { summary, servers, notes }
  if (!(await isConfirmed(o, plan))) return { plan, isApplied: false, warnings: [] }
  await installSoftware(server, work, build, o)
  await configureServer(server, work, join === undefined ? {} : { join: join.trim() })
  const ports = `${work.address?.port} (TCP and UDP) from the other servers, and ${work.webPorts.filter(Boolean).join(' and ')} from anywhere`
  // `bootFile` is set if this run has set up WireGuard, whose port must then be open too.
  const udpPort = work.routing.bootFile && wireGuardPort(work.flags, work.address?.port)
  const closed = [
    ...(isMember ? [] : [ports]),
    ...(udpPort ? [`${udpPort} (UDP) from the other servers, for routed networks`] : []),
  ]
  return {
    plan,
    isApplied: true,
    warnings: info.ufw ? closed.map((each) => `ufw is active, and was not changed; allow port ${each}`) : [],
  }
}

/** Empty if the cluster does not respond, or no longer accepts the string. The installation goes on without it. */
async function clusterOf(join: string, { signal }: InstallOptions): Promise<{ id?: string; isRouted?: boolean }> {
  try {
    await using client = await connect(join, { signal })
    return { id: (await client.clusterStatus()).cluster, isRouted: await hasRoutedNetwork(client) }
  } catch {
    return {}
  }
}
