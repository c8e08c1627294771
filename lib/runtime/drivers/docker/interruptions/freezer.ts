/** Thaws a container's cgroup without the engine, whose unpause hangs if a starting command was frozen with the container. */
import { writeFileSync } from 'node:fs'
import { readSmallFile } from '../../small-file.js'

export interface Freezer {
  readonly file: string
  /** The value that thaws it. */
  readonly thawed: string
}

/** Undefined unless the process is visible from here, and belongs to the container. */
export function freezerOf(
  container: string,
  pid: number,
  cgroups = readSmallFile(`/proc/${pid}/cgroup`) ?? '',
): Freezer | undefined {
  // A container that manages cgroups has its processes in a child of its own cgroup.
  const pathIn = (line: RegExp): string | undefined => {
    const names = line.exec(cgroups)?.[1]?.split('/') ?? []
    const own = names.findIndex((name) => name.includes(container))
    return own < 0 || names.includes('..') ? undefined : names.slice(0, own + 1).join('/')
  }
  const [v1, v2] = [pathIn(/^\d+:freezer:(.*)$/m), pathIn(/^0::(.*)$/m)]
  if (v1 !== undefined) return { file: `/sys/fs/cgroup/freezer${v1}/freezer.state`, thawed: 'THAWED' }
  return v2 === undefined ? undefined : { file: `/sys/fs/cgroup${v2}/cgroup.freeze`, thawed: '0' }
}

/** Returns false if the peer is not permitted to, or the container has ended. */
export function thaw({ file, thawed }: Freezer): boolean {
  try {
    writeFileSync(file, thawed, { flag: 'r+' })
    return true
  } catch {
    return false
  }
}
