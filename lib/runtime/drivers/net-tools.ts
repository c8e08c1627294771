/** Runs the programs that configure the host's network, such as `ip`, `iptables` and `wg`. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type OwnChain, type RunTool, readSaved, unreadableTables } from './own-chains.js'

/** Another program may hold the lock of iptables for a while. */
const timeoutMs = 30_000

/** An ordinary user's PATH lacks the folders of these programs. */
export function netToolsEnv(): NodeJS.ProcessEnv {
  return { PATH: `${process.env.PATH ?? '/usr/bin:/bin'}:/usr/sbin:/sbin` }
}

/** Says which of the programs is not installed, if any. */
export function missingNetTool(programs: readonly string[], path = netToolsEnv().PATH ?? ''): string | undefined {
  const missing = programs.find((program) => !path.split(':').some((dir) => existsSync(join(dir, program))))
  return missing && missingText(missing)
}

export function hasDevice(device: string): boolean {
  return existsSync(`/proc/sys/net/ipv4/conf/${device}`)
}

/** The host's iptables rules. @param chains Those that the caller needs even if their table cannot be printed. */
export function savedRules(chains: readonly OwnChain[]): Promise<string> {
  const run: RunTool = (program, args, tolerated) =>
    runNetTool(program, args).catch((error: Error & { exitCode?: number }) =>
      error.exitCode !== undefined && tolerated.includes(error.exitCode) ? error.exitCode : Promise.reject(error),
    )
  return readSaved(run, chains)
}

/** @param saved The rules from which the script was made. */
export async function restoreRules(script: string, saved: string): Promise<void> {
  await runNetTool('iptables-restore', ['--noflush', '--wait'], script).catch((cause: Error) => {
    const table = unreadableTables(saved).find((each) => script.includes(`*${each}\n`))
    if (table === undefined) throw cause
    const hint = `another program's nftables rule in the table ${table} is unreadable for iptables (nft list table ip ${table})`
    throw new Error(`${hint}: ${cause.message}`, { cause })
  })
}

/** Resolves with the program's output. An error includes a hint where one is known. */
export function runNetTool(program: string, args: readonly string[], input = ''): Promise<string> {
  const options = { env: netToolsEnv(), cwd: '/', timeout: timeoutMs, maxBuffer: 64 * 1024 ** 2 }
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      if (error === null) resolve(stdout)
      else if (error.code === 'ENOENT') reject(new Error(missingText(program)))
      else if (/not permitted|permission denied/i.test(stderr)) reject(new Error(deniedText(stderr)))
      else {
        const why = (stderr.trim() || error.message.trim()).replaceAll('\n', '; ')
        reject(Object.assign(new Error(`${program} failed: ${why}`), { exitCode: error.code }))
      }
    })
    // A program that exits early closes its input, and its exit code tells why.
    child.stdin?.on('error', () => undefined).end(input)
  })
}

function missingText(program: string): string {
  return `${program} is missing; install ${program === 'wg' ? 'wireguard-tools' : 'iproute2 and iptables'}`
}

/** The legacy backend of iptables uses files that only root may open, whatever capabilities the peer has. */
function deniedText(stderr: string): string {
  const remedy = /\(legacy\)|ip_tables_names|xtables\.lock/.test(stderr)
    ? 'iptables-legacy needs root, so run update-alternatives --set iptables /usr/sbin/iptables-nft and reboot, or run the peer as root'
    : 'run it as root, or with CAP_NET_ADMIN'
  return `the peer may not configure the network; ${remedy}`
}
