/** The disk of a host in the drill (the chaos test): a tmpfs that can be filled or wiped, and that survives the host's reboots. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, statfsSync } from 'node:fs'
import { join } from 'node:path'

/** Above the 2 GiB at which `skein doctor` warns. Only what is written takes memory. */
const sizeBytes = 6 * 1024 ** 3

export class Disk {
  readonly dir: string

  constructor(dir: string) {
    this.dir = dir
    mkdirSync(dir, { recursive: true })
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${sizeBytes},mode=755`, 'disk', dir])
    this.wipe()
  }

  wipe(): void {
    for (const part of ['lib', 'srv']) {
      rmSync(join(this.dir, part), { recursive: true, force: true })
      mkdirSync(join(this.dir, part))
    }
  }

  /** The disk shrinks first, so that the file that fills it is small. */
  fill(): void {
    this.leave(64 * 1024 ** 2)
    // dd ends with an error when no space is left.
    spawnSync('dd', ['if=/dev/zero', `of=${this.dir}/filler`, 'bs=1M', 'oflag=append', 'conv=notrunc'])
  }

  /** Shrinks the disk so that only `freeBytes` are free, until `freeUpSpace` is called. */
  leave(freeBytes: number): void {
    const { blocks, bfree, bsize } = statfsSync(this.dir)
    this.#resize((blocks - bfree) * bsize + freeBytes)
  }

  freeUpSpace(): void {
    this.#resize(sizeBytes)
    rmSync(join(this.dir, 'filler'), { force: true })
  }

  #resize(bytes: number): void {
    execFileSync('mount', ['-o', `remount,size=${bytes}`, this.dir])
  }
}
