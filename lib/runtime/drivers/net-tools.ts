/** Runs the programs that configure the host's network, such as `ip`, `iptables` and `wg`. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'

/** Another program may hold the lock of iptables for a while. */
const timeoutMs = 30_000

/** An ordinary user's PATH lacks the folders of these programs. */
export function netToolsEnv(): NodeJS.ProcessEnv {
  return { PATH: `${process.env.PATH ?? '/usr/bin:/bin'}:/usr/sbin:/sbin` }
}

export function hasDevice(device: string): boolean {
  return existsSync(`/proc/sys/net/ipv4/conf/${device}`)
}

export function savedRules(): Promise<string> {
  return runNetTool('iptables-save', [])
}

export function restoreRules(script: string): Promise<string> {
  return runNetTool('iptables-restore', ['--noflush', '--wait'], script)
}

/** Resolves with the program's output. An error includes a hint where one is known. */
export function runNetTool(program: string, args: readonly string[], input = ''): Promise<string> {
  const options = { env: netToolsEnv(), cwd: '/', timeout: timeoutMs, maxBuffer: 64 * 1024 ** 2 }
  const packages = program === 'wg' ? 'wireguard-tools' : 'iproute2 and iptables'
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      if (error === null) resolve(stdout)
      else if (error.code === 'ENOENT') reject(new Error(`${program} is missing; install ${packages}`))
      else if (/not permitted|permission denied/i.test(stderr))
        reject(new Error('the peer may not configure the network; run it as root, or with CAP_NET_ADMIN'))
      else reject(new Error(`${program} failed: ${stderr.trim() || error.message}`))
    })
    // A program that exits early closes its input, and its exit code tells why.
    child.stdin?.on('error', () => undefined).end(input)
  })
}
