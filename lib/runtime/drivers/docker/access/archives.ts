/** Copies files out of and into a running container. Source: Docker Engine API, ContainerArchive and PutContainerArchive. */
import { posix } from 'node:path'
import { addAbortSignal, Readable } from 'node:stream'
import type Dockerode from 'dockerode'
import type { PathStat } from '../../../../model/tasks/task-io.js'
import { checkedTar } from '../../../files/copy/checked-tar.js'
import { EntryRules } from '../../../files/copy/entry-rules.js'
import type { UnitFiles } from '../../driver.js'
import { type Engine, ignoreStatuses } from '../engine.js'

/** The type bits of Go's `fs.FileMode`. */
const goMode = { directory: 2 ** 31, link: 2 ** 27 }
const kernelMounts = ['/dev', '/proc', '/sys']

export function containerFiles(engine: Engine, inspected: Dockerode.ContainerInspectInfo): UnitFiles {
  const { Id, Mounts, HostConfig } = inspected
  const url = `/containers/${Id}/archive`
  const mounts = [
    ...[...kernelMounts, ...Object.keys(HostConfig.Tmpfs ?? {})].map((Destination) => ({ Destination, Type: 'tmpfs', RW: true })),
    ...Mounts,
  ].sort((a, b) => b.Destination.length - a.Destination.length)
  /**
   * The mount that contains the path. Throws for a tmpfs, because the engine would read or write the directory underneath it and
   * report success.
   */
  const mountOf = (path: string) => {
    const mount = mounts.find(({ Destination }) => `${posix.resolve(path)}/`.startsWith(`${posix.resolve(Destination)}/`))
    if (mount?.Type !== 'tmpfs') return mount
    throw new Error(`${mount.Destination} is in memory, where the engine cannot copy files; use exec with cat or tar`)
  }
  const stat: UnitFiles['stat'] = async (path, signal) => {
    const isMounted = mountOf(path) !== undefined
    const response = await engine.stream('HEAD', url, { query: { path }, signal }).catch(ignoreStatuses(404))
    if (response === undefined) return { type: 'missing', isMounted }
    const header = String(response.resume().headers['x-docker-container-path-stat'])
    const { mode, linkTarget } = JSON.parse(Buffer.from(header, 'base64').toString()) as { mode: number; linkTarget: string }
    const type: PathStat['type'] = mode & goMode.link ? 'link' : mode & goMode.directory ? 'directory' : 'file'
    return { type, isMounted, ...(type === 'link' && { linkTarget }) }
  }
  return {
    stat,
    async *read(path, signal) {
      if ((await stat(path, signal)).type === 'missing') throw new Error(`${path} does not exist`)
      // The engine ends the response as usual if it fails halfway.
      yield* checkedTar(addAbortSignal(signal, await engine.stream('GET', url, { query: { path }, signal })))
    },
    async write(dir, archive, signal) {
      // The engine refuses these without reading the upload, so its response may be lost to a broken pipe.
      if ((await stat(`${dir}/.`, signal)).type !== 'directory') throw new Error(`${dir} is not a directory`)
      if (!(mountOf(dir)?.RW ?? !HostConfig.ReadonlyRootfs)) throw new Error(`${dir} is read-only`)
      const rules = new EntryRules()
      const file = Readable.from(
        checkedTar(archive, (entry) => void mountOf(posix.join(dir, ...rules.add(entry)))),
        { objectMode: false },
      )
      const query = { path: dir, noOverwriteDirNonDir: true }
      try {
        await engine.call('PUT', url, { query, file, signal, timeoutMs: Number.POSITIVE_INFINITY })
      } catch (error) {
        throw file.errored ?? error
      } finally {
        file.destroy()
      }
    },
  }
}
