import type { Command } from 'commander'
import { isSkeinError, messageOf } from '../../base/errors.js'
import { findHosts } from '../../client/doctor/hosts.js'
import { findSafety } from '../../client/doctor/safety.js'
import { findServices } from '../../client/doctor/services.js'
import type { Finding } from '../../contract/doctor.js'
import type { HostReport, Node } from '../../contract/nodes.js'
import { uncheckedHost } from '../../drivers/engine-store.js'
import { engineDriverOf } from '../../model/driver-status.js'
import { type Act, addSharedOptions } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { printable, type Tone } from '../print.js'
import type { Session } from '../session.js'

export function addDoctorCommand(program: Command, act: Act): void {
  const words = 'whether a peer may be stopped now, for an upgrade or for good; exits 1 when not'
  addSharedOptions(program.command('doctor [node]').description(`${words}. Without a node: any one manager`))
    .option(
      '--host',
      'only test rights, firewall and names for containers, and exit 1 on a warning; without a peer, on this machine',
    )
    .action(
      act((session, ref: string | undefined, flags: { readonly host?: true }) =>
        (flags.host ? examineHosts : examine)(session, ref),
      ),
    )
}

async function examine(session: Session, ref: string | undefined): Promise<ExitCode> {
  const { call, output, world } = session
  const cluster = await session.cluster()
  // Run the calls concurrently: without a leader, each of them waits for an election.
  const [next, { items, stale }, authority, services] = await Promise.all([
    ref === undefined ? undefined : cluster.nodes.get(ref, call),
    cluster.nodes.list(call),
    cluster.ca.show(call),
    findServices(cluster, call),
  ])
  const hosts = findHosts(await hostReports(session, next === undefined ? items : [next], stale, next?.id))
  // Ask for the status last. It never waits, and counts the managers that are reachable by now.
  const status = await cluster.clusterStatus(call)
  const nodes = items.map((node) => (node.id === next?.id ? next : node)) // a very long list omits some details of each node
  const nowMs = world.clock.wallMs()
  const findings = [...findSafety({ status, nodes, isStale: stale, authority, next: next?.id, nowMs }), ...hosts, ...services]
  const safe = findings.every(({ state }) => state !== 'stop')
  output.value({ safe, findings }, linesOf(findings), safe ? 'safe' : 'unsafe')
  return safe ? exitCodes.done : exitCodes.failed
}

/** A host that cannot be checked is only a warning, like its other findings. */
async function hostReports(
  session: Session,
  nodes: readonly Node[],
  isStale: boolean,
  node?: string,
): Promise<readonly HostReport[]> {
  const hosts = nodes.filter((each) => each.state === 'ready' && engineDriverOf(each) !== undefined)
  const unchecked = (why: string, remedy: string): readonly HostReport[] =>
    hosts.map(({ id, name }) => ({ node: id, nodeName: name, problems: uncheckedHost(why, remedy) }))
  if (hosts.length === 0 || isStale) return unchecked('the cluster has no quorum', 'ask again')
  return await (await session.cluster()).nodes.checkHosts({ ...session.call, ...(node && { node }) }).catch((error: unknown) => {
    if (isSkeinError(error, 'ERR_SKEIN_UNKNOWN_METHOD')) return unchecked('a manager runs an older release', 'upgrade it')
    return unchecked(messageOf(error), 'ask again')
  })
}

async function examineHosts(session: Session, ref: string | undefined): Promise<ExitCode> {
  const { call, output, options } = session
  const cluster = await session.cluster().catch((error: unknown) => {
    const isAlone =
      isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION') && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT'
    if (!isAlone || ref !== undefined || options.dir !== undefined) throw error
    return undefined
  })
  const findings = findHosts(
    await (cluster?.nodes.checkHosts({ ...call, ...(ref && { node: ref }) }) ?? checkThisMachine(session)),
  )
  const fit = findings.every(({ state }) => state === 'fine')
  output.value({ fit, findings }, findings.length > 0 ? linesOf(findings) : 'no ready node has an engine', fit ? 'fit' : 'unfit')
  return fit ? exitCodes.done : exitCodes.failed
}

/** Runs a peer without a directory for the time of the check. */
async function checkThisMachine({ world, output, call, signal }: Session): Promise<readonly HostReport[]> {
  output.say('no peer runs here, so this machine is checked with the rights of this command')
  const { dockerDriver } = await import('../../drivers/index.js')
  const peer = await world.createPeer({ name: 'localhost', listen: '127.0.0.1:0', drivers: [dockerDriver()], signal })
  return await peer.nodes.checkHosts(call).finally(() => peer.stop())
}

function linesOf(findings: readonly Finding[]) {
  return findings.map((finding) => ({ sign: signs[finding.state], tone: tones[finding.state], text: lineOf(finding) }))
}

const signs = { fine: '✔', watch: '○', stop: '✖' } as const
const tones = { fine: 'good', watch: 'waiting', stop: 'bad' } as const satisfies Record<Finding['state'], Tone>
/** As long as the longest name of a check. */
const nameWidth = 'certificates'.length

function lineOf({ check, text, remedy }: Finding): string {
  return printable(`${check.padEnd(nameWidth)}  ${text}${remedy === undefined ? '' : `: ${remedy}`}`)
}
