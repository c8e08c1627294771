/**
 * Private disks for the chaos test's simulated hosts ("machines"), so that it can fill a disk or simulate a power cut. Needs root
 * on Linux.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { Namespace } from './namespace.js'

/** Enough for a machine's files during a run; only what is written takes memory. */
const sizeBytes = 512 * 2 ** 20

/** Why machines cannot have disks of their own here; undefined when they can. */
export function diskSkipReason(): string | undefined {
  if (process.platform !== 'linux') return `disks in files need Linux, this is ${process.platform}`
  if (process.getuid?.() !== 0) return 'disks in files need root'
  if (spawnSync('mkfs.ext4', ['-V'], { stdio: 'ignore' }).error !== undefined)
    return 'disks in files need the command mkfs.ext4 (e2fsprogs)'
  // The mount disappears with its namespace.
  const script = `mount -t tmpfs none /mnt && cd /mnt && truncate -s 8M probe && mkfs.ext4 -q probe && mkdir at && mount -o loop probe at`
  const { status, stderr } = spawnSync('unshare', ['-m', 'sh', '-c', script], { encoding: 'utf8' })
  return status === 0 ? undefined : `disks in files are not allowed here: ${stderr.trim().split('\n')[0]}`
}

/**
 * One disk per machine: an ext4 image, mounted in a private namespace. The image holds only what the kernel has flushed, so a
 * copy of it is the state after a power cut. The disks disappear when this process exits.
 */
export class Disks {
  readonly #mounts: Namespace
  readonly #root: string

  private constructor(mounts: Namespace, root: string) {
    this.#mounts = mounts
    this.#root = root
  }

  /** @param root An empty directory; the disk NAME is mounted at `root/NAME`. */
  static async open(root: string): Promise<Disks> {
    const mounts = await Namespace.open('mounts')
    await run(mounts, 'mkdir -p "$1/.images" && mount -t tmpfs -o size=90% none "$1/.images"', [root])
    return new Disks(mounts, root)
  }

  async add(name: string): Promise<Disk> {
    const disk = new Disk(this.#mounts, `${this.#root}/${name}`, `${this.#root}/.images/${name}`)
    await disk.format()
    return disk
  }

  /** Wraps a command line so that it runs in the mount namespace that contains the disks. */
  command(file: string, args: readonly string[]): readonly [file: string, args: readonly string[]] {
    return this.#mounts.command(file, args)
  }

  async close(): Promise<void> {
    await this.#mounts.close()
  }
}

export class Disk {
  readonly #mounts: Namespace
  readonly #mountPoint: string
  readonly #image: string
  /** Serializes changes, because a full-disk fault may end during a power cut. */
  #last: Promise<unknown> = Promise.resolve()

  constructor(mounts: Namespace, mountPoint: string, image: string) {
    this.#mounts = mounts
    this.#mountPoint = mountPoint
    this.#image = image
  }

  /** Creates an empty file system. No process may be using the disk. */
  async format(): Promise<void> {
    const make = `truncate -s ${sizeBytes} "$2" && mkfs.ext4 -q -m 0 "$2" && mkdir -p "$1" && ${mount}`
    await this.#run(`${unmount} && rm -f "$2" && ${make}`)
  }

  /** Fills the disk until `restBytes` are free. */
  async fill(restBytes: number): Promise<void> {
    // Query the free space, because sparse files and metadata make it hard to compute.
    const free = 'df -B1 --output=avail "$1" | tail -1'
    await this.#run(
      `room=$(($(${free}) - $3)); [ "$room" -le 0 ] || fallocate -l "$room" "$1/filling" || head -c "$room" /dev/zero >"$1/filling" || true`,
      [String(restBytes)],
    )
  }

  /** Synced, because a later power cut would otherwise fill the disk again, for good. */
  async free(): Promise<void> {
    await this.#run('rm -f "$1/filling" && sync "$1"')
  }

  /** Discards unflushed writes. The machine's processes must have exited. */
  async loseUnsynced(): Promise<void> {
    await this.#run(`cp --sparse=always "$2" "$2.cut" && ${unmount} && mv "$2.cut" "$2" && ${mount}`)
  }

  /** Runs a shell script with the mount point as `$1`, the image as `$2`, and then `args`. */
  async #run(script: string, args: readonly string[] = []): Promise<void> {
    const done = this.#last.then(() => run(this.#mounts, script, [this.#mountPoint, this.#image, ...args]))
    this.#last = done.catch(() => undefined)
    await done
  }
}

/** A long commit interval means the journal is flushed almost only on fsync, so a power cut loses more. */
const mount = 'mount -o loop,commit=300 "$2" "$1"'
/** Retries, because the kernel releases a killed process's files shortly after it exits. */
const unmount =
  'for turn in $(seq 100); do mountpoint -q "$1" || break; umount "$1" 2>/dev/null || sleep 0.05; done; ! mountpoint -q "$1"'

/** `$1` is the first of the arguments. */
async function run(mounts: Namespace, script: string, args: readonly string[]): Promise<void> {
  const child = spawn(...mounts.command('sh', ['-c', script, 'sh', ...args]), { stdio: ['ignore', 'ignore', 'pipe'] })
  const output: Buffer[] = []
  child.stderr.on('data', (part: Buffer) => output.push(part))
  const [code] = (await once(child, 'close')) as [number | null]
  if (code !== 0) throw new Error(`${script} failed: ${Buffer.concat(output).toString().trim()}`)
}
