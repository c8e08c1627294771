/** Manages the ufw rules that a server's peer needs, and probes ports to detect other firewalls. */
import { execFile } from 'node:child_process'
import { connect } from 'node:net'
import { promisify } from 'node:util'
import { formatHostPort, type HostPort } from '../../base/host-port.js'
import { type Shell, type SshOptions, sshArguments } from './ssh.js'

/** The timeout of a probe, which elapses if a firewall drops the packets. It allows for TCP retransmissions after 1 s and 3 s. */
const dialSeconds = 5

/**
 * The rules that ufw lacks, as its arguments. They only allow, so they never close ssh. A port that the user has a rule for is
 * left to that rule.
 */
export function missingRules(
  present: readonly string[],
  webPorts: readonly number[],
  port: number,
  sources: readonly string[],
): string[] {
  const mention = (word: number | string) => present.filter((rule) => mentions(rule, word))
  const isOpen = mention(port).some((rule) => /^ufw allow \d+(?: |$)/.test(rule))
  const closed = sources.filter(
    (source) => !isOpen && !mention(source).some((rule) => mention(port).includes(rule) && !rule.includes(' proto ')),
  )
  return [
    ...webPorts.filter((each) => each !== 0 && mention(each).length === 0).map((each) => `allow ${each}/tcp`),
    ...(port === 0 ? [] : closed).map((source) => `allow from ${source} to any port ${port}`),
  ]
}

/** The rules for WireGuard's port that ufw lacks. */
export function missingUdpRules(present: readonly string[], port: number, sources: readonly string[]): string[] {
  const ofPort = present.filter((rule) => mentions(rule, port) && !mentions(rule, 'tcp'))
  if (ofPort.some((rule) => /^ufw allow \d/.test(rule))) return []
  return sources
    .filter((source) => !ofPort.some((rule) => mentions(rule, source)))
    .map((source) => `allow from ${source} to any port ${port} proto udp`)
}

function mentions(rule: string, word: number | string): boolean {
  return rule.split(/[ ,]|\/(?=tcp|udp)/).includes(String(word))
}

/** The addresses that skein's own rules admit to the peer's ports. */
export function admittedSources(present: readonly string[]): string[] {
  const own = /^ufw allow from (\S+) to any port \d+(?: proto udp)? comment 'skein'$/
  return [...new Set(present.flatMap((rule) => own.exec(rule)?.[1] ?? []))]
}

/** Oracle Cloud's images admit only ssh through that file, whatever the provider's firewall allows. */
export const otherFirewalls = "the provider's firewall and the host's own (ufw, nftables or /etc/iptables/rules.v4)"

export async function addRules(shell: Shell, rules: readonly string[]): Promise<void> {
  if (rules.length > 0) await shell.run('set -f; for rule; do ufw $rule comment skein; done', { args: rules })
}

/** Deletes the rules that skein has added: all of them, or those for these sources. */
export async function deleteRules(shell: Shell, present: readonly string[], sources?: readonly string[]): Promise<void> {
  const own = present.flatMap((rule) => /^ufw (allow .*) comment 'skein'$/.exec(rule)?.[1] ?? [])
  const args = own.filter((rule) => sources?.some((source) => rule.includes(` ${source} `)) ?? true)
  if (args.length > 0) await shell.run('set -f; for rule; do ufw delete $rule; done', { args })
}

/**
 * Returns the addresses that the server cannot reach. By default a refused connection counts as reachable, because the peer may
 * not be listening yet.
 */
export async function unreachableAddresses(
  shell: Shell,
  addresses: readonly HostPort[],
  { mustAccept = false } = {},
): Promise<string[]> {
  const script = `while [ $# -gt 0 ]; do
      { said=$(timeout ${dialSeconds} bash -c ': <"/dev/tcp/$0/$1"' "$1" "$2" 2>&1) || case $said in ${mustAccept ? '' : '*refused*) ;;'} *) echo "$3"; esac; } &
      shift 3
    done; wait`
  const args = addresses.flatMap((each) => [each.host, String(each.port), formatHostPort(each)])
  return args.length === 0 ? [] : (await shell.run(script, { args })).split('\n').filter(Boolean)
}

/** Dials the server's ports from this machine, and returns a warning unless all respond. */
export async function checkPublicPorts(target: string, ports: readonly number[], o: SshOptions): Promise<string[]> {
  const { stdout } = await promisify(execFile)('ssh', sshArguments(target, o, ['-G']))
  if (/^proxy(?:jump|command) /m.test(stdout))
    return [`${target}: its ports were not checked from here, because ssh uses a proxy`]
  const host = /^hostname (.*)$/m.exec(stdout)?.[1] ?? ''
  const dial = (port: number) =>
    new Promise<number[]>((resolve) => {
      const socket = connect({ host, port, timeout: dialSeconds * 1_000 })
      const end = (isOpen: boolean): void => resolve(socket.destroy() && isOpen ? [] : [port])
      socket.on('connect', () => end(true)).on('timeout', () => end(false))
      socket.on('error', ({ code }: NodeJS.ErrnoException) => end(code === 'ECONNREFUSED'))
    })
  const closed = (await Promise.all(ports.filter((port) => port !== 0).map(dial))).flat().join(' and ')
  return closed === '' ? [] : [`${target}: port ${closed} cannot be reached from here; open it in ${otherFirewalls}`]
}
