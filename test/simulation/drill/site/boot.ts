/**
 * One boot of a host in the drill (the chaos test): Linux network, mount, host name and process namespaces that end together. The
 * host's "cable" is a veth pair to the `lab` bridge, which all hosts share.
 */
import { type ChildProcessWithoutNullStreams, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { labAddress } from '../../../support/lab.js'
import { signalChildren } from '../../../support/processes.js'

export interface Hardware {
  readonly name: string
  /** The last byte of its addresses. */
  readonly number: number
  /** A directory whose `lib` becomes /var/lib, and whose `srv` becomes /srv. */
  readonly disk: string
  /** A directory that becomes /run/software. */
  readonly software: string
}

export interface Output {
  /** -1 if a signal ended the program. */
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export interface RunOptions {
  readonly env?: Readonly<Record<string, string>>
  readonly cwd?: string
  readonly input?: string
}

const mounts = `set -e
hostname "$1"
mount --bind "$2/lib" /var/lib
mount --bind "$2/srv" /srv
mount -t tmpfs -o mode=755 run /mnt
mkdir -m 1777 /mnt/software /mnt/tmp
mount --rbind "$3" /mnt/software
mount --no-mtab --move /mnt /run
mount -t tmpfs shm /dev/shm
mkdir -m 1777 /run/wireguard
[ ! -d /dev/net ] || { mount -t tmpfs net /dev/net; mknod -m 666 /dev/net/tun c 10 200; }
[ ! -d /etc/docker ] || mount -t tmpfs docker /etc/docker
echo "nameserver ${labAddress}" > /run/resolv.conf
mount --bind /run/resolv.conf /etc/resolv.conf
echo booted
exec tini -- sleep infinity`

const variables = { PATH: `/run/software/bin:${process.env.PATH}`, HOME: '/run/tmp', TMPDIR: '/run/tmp' }

/** The kernel removes a dead namespace's interfaces some time later, so no name is used twice. */
let cables = 0

export class Boot {
  readonly #holder: ChildProcessWithoutNullStreams
  readonly #cable = `cable${++cables}`

  private constructor(holder: ChildProcessWithoutNullStreams) {
    this.#holder = holder
  }

  /** The cable is not plugged in yet. */
  static async begin({ name, number, disk, software }: Hardware): Promise<Boot> {
    const namespaces = ['--net', '--mount', '--uts', '--pid', '--fork', '--kill-child', '--mount-proc']
    const holder = spawn('unshare', [...namespaces, 'sh', '-c', mounts, 'sh', name, disk, software], { env: variables })
    const [first] = await Promise.race([once(holder.stdout, 'data'), once(holder.stderr, 'data')])
    if (String(first).trim() !== 'booted') throw new Error(`${name} did not boot: ${first}`)
    const boot = new Boot(holder)
    ip(`link add ${boot.#cable} up type veth peer name eth0 address 02:00:00:00:00:0${number} netns ${holder.pid}`)
    const inside = [
      'link set lo up',
      `addr add 10.99.0.${number}/24 dev eth0`,
      'link set eth0 up',
      `route add default via ${labAddress}`,
    ]
    await boot.run(['ip', '-batch', '-'], { input: inside.join('\n') })
    return boot
  }

  /** Where the drill's own process finds a file of the host. */
  pathOf(path: string): string {
    return `/proc/${this.#holder.pid}/root${path}`
  }

  plugIn(): void {
    ip(`link set ${this.#cable} master lab`)
  }

  unplug(): void {
    ip(`link set ${this.#cable} nomaster`)
  }

  /** The returned process is `nsenter`, which passes no signal on. The program is its only child. */
  spawn(command: readonly string[], { env, cwd = '/' }: RunOptions = {}): ChildProcessWithoutNullStreams {
    const { pid } = this.#holder
    const enter = [`--target=${pid}`, '--net', '--mount', '--uts', `--pid=/proc/${pid}/ns/pid_for_children`]
    const child = spawn('nsenter', [...enter, 'env', `--chdir=${cwd}`, ...command], { env: { ...variables, ...env } })
    // A program may end without reading its input.
    child.stdin.on('error', () => undefined)
    return child
  }

  async run(command: readonly string[], options: RunOptions = {}): Promise<Output> {
    const child = this.spawn(command, options)
    child.stdin.end(options.input)
    const [stdout, stderr, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
    return { code: (code as number | null) ?? -1, stdout, stderr }
  }

  /** Kills every process at once. The cable goes first, because a machine without power closes no connection. */
  async end(): Promise<void> {
    this.unplug()
    const ended = once(this.#holder, 'exit')
    signalChildren(this.#holder, 'SIGKILL')
    await ended
  }
}

function ip(commandLine: string): void {
  execFileSync('ip', commandLine.split(' '))
}
