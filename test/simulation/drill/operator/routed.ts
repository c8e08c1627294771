/**
 * A step of the drill (the chaos test of examples/shop): runs an extra global service on a routed network, which gives each
 * container an IP address that is reachable from other hosts. After the step's fault, its containers on all hosts must be able to
 * ping each other. `operator.waitUntil` polls until its callback returns undefined, and fails the drill on a timeout.
 */
import { exec, nameOf, runningOn } from '../checkers/containers.js'
import type { Operator } from './operator.js'

const commands = {
  network: 'network create members --routed',
  service: 'service create --name members --image nginx:1.28-alpine --mode global --network members',
}

/** Creates the network and the service. Returns the check and clean-up to run once the fault is repaired. */
export async function runRoutedService(operator: Operator): Promise<() => Promise<void>> {
  for (const [kind, command] of Object.entries(commands))
    await operator.waitUntil(`the ${kind} of the members exists`, async () => {
      const { code, stderr } = await operator.skein(command.split(' '))
      return code === 0 || (await operator.read(kind, 'inspect', 'members')) ? undefined : stderr
    })
  return async () => {
    await operator.waitUntil('the members reach each other', () => findUnreachable(operator))
    await operator.insist(['service', 'rm', 'members'])
    await operator.insist(['network', 'rm', 'members'])
  }
}

async function findUnreachable({ site: { hosts } }: Operator): Promise<string | undefined> {
  const members = (await runningOn(hosts)).filter(({ service }) => service === 'members')
  const addresses = new Set(await Promise.all(members.map(async (each) => (await exec(each, 'hostname', '-i'))?.trim() ?? '')))
  if (addresses.size !== hosts.length) return `${members.length} members have the addresses ${[...addresses].join(', ')}`
  for (const member of members)
    for (const address of addresses)
      if (!(await exec(member, 'ping', '-c1', '-W2', address))?.includes(' 0% packet loss'))
        return `${nameOf(member)} does not reach ${address}`
  return undefined
}
