import type { Command } from 'commander'
import { type Act, addSharedOptions } from '../command.js'
import { type Finding, findSafety } from '../doctor.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { printable, type Tone } from '../print.js'
import type { Session } from '../session.js'

export function addDoctorCommand(program: Command, act: Act): void {
  const words = 'whether a peer may be stopped now, for an upgrade or for good; exits 1 when not'
  addSharedOptions(program.command('doctor [node]').description(`${words}. Without a node: any one manager`)).action(act(examine))
}

async function examine(session: Session, ref: string | undefined): Promise<ExitCode> {
  const { call, output, world } = session
  const cluster = await session.cluster()
  // Run the calls concurrently: without a leader, each of them waits for an election.
  const [next, { items, stale }, authority] = await Promise.all([
    ref === undefined ? undefined : cluster.nodes.get(ref, call),
    cluster.nodes.list(call),
    cluster.ca.show(call),
  ])
  // Ask for the status last. It never waits, and counts the managers that are reachable by now.
  const status = await cluster.clusterStatus(call)
  const nodes = items.map((node) => (node.id === next?.id ? next : node)) // a very long list omits some details of each node
  const nowMs = world.clock.wallMs()
  const findings = findSafety({ status, nodes, isStale: stale, authority, next: next?.id, nowMs })
  const safe = findings.every(({ state }) => state !== 'stop')
  const lines = findings.map((finding) => ({ sign: signs[finding.state], tone: tones[finding.state], text: lineOf(finding) }))
  output.value({ safe, findings }, lines, safe ? 'safe' : 'unsafe')
  return safe ? exitCodes.done : exitCodes.failed
}

const signs = { fine: '✔', watch: '○', stop: '✖' } as const
const tones = { fine: 'good', watch: 'waiting', stop: 'bad' } as const satisfies Record<Finding['state'], Tone>
/** As long as the longest name of a check. */
const nameWidth = 'certificates'.length

function lineOf({ check, text, remedy }: Finding): string {
  return printable(`${check.padEnd(nameWidth)}  ${text}${remedy === undefined ? '' : `: ${remedy}`}`)
}
