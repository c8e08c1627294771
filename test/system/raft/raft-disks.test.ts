/** The Raft log on file systems that are full or read-only. */
import { execFileSync } from 'node:child_process'
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { isSkeinError } from '../../../lib/base/errors.js'
import { inspectLog, RaftDisk } from '../../../lib/raft/wal/index.js'

const owner = { clusterId: 'c1u2s3t4e5r6', nodeId: 7 }
const isRoot = process.getuid?.() === 0

async function tempDir(t: Test): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'skein-disk-'))
  t.teardown(() => rm(dir, { recursive: true, force: true }))
  return dir
}

/** Mounts a tmpfs of this size and returns its path, or undefined if this process may not mount one. */
async function mountTmpfs(t: Test, sizeKiB: number): Promise<string | undefined> {
  const dir = await tempDir(t)
  if (process.platform !== 'linux' || !isRoot) return undefined
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${sizeKiB}k`, 'tmpfs', dir], { stdio: 'ignore' })
  } catch {
    return undefined // root of a container may not mount
  }
  t.teardown(() => void execFileSync('umount', ['-l', dir]))
  return dir
}

/** Says why nothing was tested. */
function skip(t: Test, reason: string): void {
  t.comment(reason)
  t.pass(`skipped: ${reason}`, { skip: reason })
}

/** One Raft write: the entry at `index`, filled with a byte derived from the index, and the term, vote and commit index. */
function batch(index: number, sizeBytes: number) {
  const entry = { type: 'EntryNormal', term: 1, index, data: Buffer.alloc(sizeBytes, index % 251) } as const
  return { entries: [entry], hardState: { term: 1, vote: 2, commit: index - 1 } }
}

t.test('a write to a full disk fails, and every acknowledged entry is there once space is freed', async (t) => {
  const dir = await mountTmpfs(t, 400)
  if (dir === undefined) return skip(t, 'needs root and the right to mount a tmpfs')
  const raft = join(dir, 'raft')
  const sizes = { segmentBytes: 64 * 1024, growBytes: 16 * 1024 }
  for (const round of [1, 2, 3]) {
    const { disk, contents } = await RaftDisk.open({ dir: raft, ...owner, ...sizes })
    const ballast = join(dir, 'ballast')
    let acknowledged = contents.entries.length
    await writeFile(ballast, Buffer.alloc((160 - round * 20) * 1024))
    for (;;) {
      const error = await disk.append([batch(acknowledged + 1, 1500)]).then(
        () => undefined,
        (error: unknown) => error,
      )
      if (error === undefined) {
        acknowledged++
        continue
      }
      t.match(error, { code: 'ERR_SKEIN_STORAGE', message: /ENOSPC/ })
      break
    }
    await t.rejects(disk.append([batch(acknowledged + 1, 1)]), { code: 'ERR_SKEIN_STORAGE' }, 'it does not try again by itself')
    await disk.close()
    await rm(ballast)
    const again = await RaftDisk.open({ dir: raft, ...owner, ...sizes })
    const found = again.contents.entries
    // The append that failed may have reached the disk too.
    t.ok(
      found.length === acknowledged || found.length === acknowledged + 1,
      `${found.length} found, ${acknowledged} acknowledged`,
    )
    t.ok(
      found.every(({ index, data }, at) => index === at + 1 && Buffer.from(data).equals(Buffer.alloc(data.length, index % 251))),
    )
    await again.disk.close()
  }
})

t.test('opening a log on a disk too small for its first file fails, and leaves no segment', async (t) => {
  const dir = await mountTmpfs(t, 64)
  if (dir === undefined) return skip(t, 'needs root and the right to mount a tmpfs')
  const opened = await RaftDisk.open({ dir: join(dir, 'raft'), ...owner }).catch((error: unknown) => error)
  t.ok(
    ['ERR_SKEIN_STORAGE', 'ERR_SKEIN_DIR_UNUSABLE'].some((code) => isSkeinError(opened, code as never)),
    String(opened),
  )
  t.same((await inspectLog(join(dir, 'raft'))).segments, [])
})

t.test('a read-only directory is refused as unusable, new or with a log in it', async (t) => {
  const dir = (await mountTmpfs(t, 4096)) ?? (isRoot ? undefined : await tempDir(t))
  if (dir === undefined) return skip(t, 'root may write anywhere, and may not mount here')
  const { disk } = await RaftDisk.open({ dir: join(dir, 'raft'), ...owner })
  await disk.append([batch(1, 10)])
  await disk.close()
  if (isRoot) execFileSync('mount', ['-o', 'remount,ro', dir])
  else for (const path of ['raft/lock', 'raft/log', 'raft/snapshots', 'raft', '']) await chmod(join(dir, path), 0o500)
  t.teardown(async () => {
    if (!isRoot) for (const path of ['', 'raft', 'raft/snapshots', 'raft/log', 'raft/lock']) await chmod(join(dir, path), 0o700)
  })
  for (const path of ['raft', 'new']) {
    await t.rejects(RaftDisk.open({ dir: join(dir, path), ...owner }), {
      code: 'ERR_SKEIN_DIR_UNUSABLE',
      message: /may create, read and write/,
    })
  }
  t.equal((await inspectLog(join(dir, 'raft'))).lastIndex, 1, 'looking at it needs no right to write')
})
