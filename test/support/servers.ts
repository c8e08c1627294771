/**
 * Boots Debian test servers with real systemd, sshd, ufw and Docker, under systemd-nspawn or QEMU. The laptop stands for the
 * operator's computer: a home directory on their network, where tests run the CLI. Nothing there reaches the internet.
 */
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { install } from './installation.js'

const tool = fileURLToPath(new URL('../../../scripts/server-vm.sh', import.meta.url))
const system = process.env.SERVERS ?? '/usr/local/lib/skein-test-servers'

/** The laptop's address. Server hN is at 10.77.0.N. */
export const laptopAddress = '10.77.0.254'

export interface Outcome {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/**
 * Why the servers cannot boot here, or undefined.
 * @param path Must exist on the servers. A system that an older script has built may lack it.
 */
export function serversBlocker(path = '/'): string | undefined {
  if (process.getuid?.() !== 0) return 'needs root'
  if (!existsSync(join(system, 'root', path))) return `needs the system that scripts/server-vm.sh builds, in SERVERS or ${system}`
  return spawnSync('systemd-nspawn', ['--version']).error && 'needs systemd-nspawn'
}

export async function outcomeOf(child: ChildProcessWithoutNullStreams, input = ''): Promise<Outcome> {
  child.stdin.on('error', () => undefined).end(input) // the command may not read it
  const [stdout, stderr, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  return { code, stdout, stderr }
}

/** Boots the servers h1 to hN. They are destroyed by `stop`, or when this process exits. */
export async function bootServers(count: number, mode: 'nspawn' | 'qemu' = 'nspawn') {
  // The runner deletes a test's own temporary folder, perhaps before the servers have ended.
  const state = mkdtempSync('/var/tmp/skein-servers-')
  const [home, sshConfig] = [join(state, 'laptop'), join(state, 'ssh_config')]
  const PATH = `${home}/bin:${dirname(process.execPath)}:${process.env.PATH}`
  const env = { PATH, HOME: home, SERVERS: system, STATE: state, MODE: mode }
  // Destroys the servers once its standard input closes, which also happens if this process is killed.
  const janitor = spawn('sh', ['-c', 'cat; "$0" down; rm -rf "$STATE"', tool], { env, detached: true })
  const ended = once(janitor, 'close')
  const checked = async (args: readonly string[], input?: string): Promise<string> => {
    const { code, stdout, stderr } = await outcomeOf(spawn(tool, args, { env }), input)
    if (code !== 0) throw new Error(`${args.join(' ')} has exited with ${code}:\n${stdout}${stderr}`)
    return stdout.trim()
  }
  mkdirSync(join(home, 'bin'), { recursive: true })
  const cli = install(join(home, 'skein'))
  writeFileSync(join(home, 'bin/skein'), `#!/bin/sh\nexec node ${cli} "$@"\n`, { mode: 0o755 })
  /**
   * Starts a program on the laptop, in a process group of its own. It has `skein` on its PATH, and an empty home. After an
   * interruption, the runner finds it by its TMPDIR.
   */
  const start = (command: readonly string[], more: Readonly<Record<string, string>> = {}) =>
    spawn(tool, ['net', ...command], { env: { ...env, TMPDIR: tmpdir(), ...more }, cwd: home, detached: true })
  const servers = {
    home,
    sshConfig,
    start,
    skein: (args: readonly string[], more?: Readonly<Record<string, string>>) => outcomeOf(start(['skein', ...args], more)),
    /** Runs a script as root on hN, and returns its output. Rejects if it fails. */
    on: (n: number, script: string, input?: string) => checked(['ssh', String(n), script], input),
    copy: (n: number, file: string, to: string) => checked(['net', 'scp', '-q', '-F', sshConfig, file, `root@h${n}:${to}`]),
    up: (n: number) => checked(['up', String(n)]),
    /** Resolves once systemd has powered the server off. The disk stays for the next `up`. */
    shutDown: (n: number) => checked(['off', String(n)]),
    /** Cuts the power. The disk stays for the next `up`. */
    cut: (n: number) => checked(['cut', String(n)]),
    /** Ends the server, and deletes its disk. */
    down: (n: number) => checked(['down', String(n)]),
    async stop(): Promise<void> {
      janitor.stdin.end()
      await ended
    },
  }
  try {
    await servers.up(1) // makes the network
    await Promise.all(Array.from({ length: count - 1 }, (_, at) => servers.up(at + 2)))
  } catch (error) {
    await servers.stop()
    throw error
  }
  return servers
}

export type Servers = Awaited<ReturnType<typeof bootServers>>
