/**
 * The base layer of the stand-in images, which the drill (the fault-injection test) builds from this machine's programs in place
 * of Docker Hub's. It has busybox, the users, and a `run-as` script to switch user.
 */
import { type Files, run, script } from './layer.js'
import type { ImageSettings } from './registry.js'

export interface StandIn {
  /** The files of this machine whose shared libraries the image needs. */
  readonly programs: readonly string[]
  readonly files: Files
  readonly settings: ImageSettings
}

export const searchPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
export const busybox = '/bin/busybox'
/** busybox's own setpriv cannot change the user. */
export const setpriv = '/usr/bin/setpriv'

/** The ids that the public Alpine images use. */
const users = Object.entries({ root: 0, postgres: 70, nginx: 101, redis: 999, node: 1000, nobody: 65534 })

export async function baseFiles(): Promise<Files> {
  const commands = (await run(busybox, ['--list'])).stdout.trim().split('\n')
  return {
    ...Object.fromEntries(commands.map((command) => [`/bin/${command}`, { link: 'busybox' }])),
    [busybox]: { copy: busybox },
    [setpriv]: { copy: setpriv },
    '/usr/local/bin/run-as': script(`user=$1\nshift\nexec ${setpriv} --reuid "$user" --regid "$user" --clear-groups "$@"\n`),
    '/etc/passwd': { text: users.map(([name, id]) => `${name}:x:${id}:${id}::/:/bin/sh\n`).join('') },
    '/etc/group': { text: users.map(([name, id]) => `${name}:x:${id}:\n`).join('') },
    '/etc/nsswitch.conf': { text: 'passwd: files\ngroup: files\nhosts: files dns\n' },
    '/run': { directoryMode: 0o755 },
    '/var/run': { link: '../run' },
    '/tmp': { directoryMode: 0o1777 },
  }
}

/** The paths of the shared libraries that the programs load. */
export async function librariesOf(programs: readonly string[]): Promise<string[]> {
  const { stdout } = await run('ldd', programs)
  return [...new Set(stdout.match(/\/\S+(?= \(0x)/g))]
}
