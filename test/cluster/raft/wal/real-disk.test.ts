// Tests the locking and creation of a Raft log directory with real file systems and processes, which a simulated disk cannot
// cover.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { makeDirs } from '../../../../lib/raft/wal/files.js'
import { RaftDisk } from '../../../../lib/raft/wal/index.js'

const owner = { clusterId: 'c1u2s3t4e5r6', nodeId: 7 }
const modulePath = new URL('../../../../lib/raft/wal/index.js', import.meta.url).href

async function tempDir(t: Test): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'skein-disk-'))
  t.teardown(() => rm(dir, { recursive: true, force: true }))
  return dir
}

/**
 * Spawns a process that opens the directory and prints `held` or the error code. On success it holds the lock until it is killed.
 */
function spawnLockHolder(t: Test, dir: string, prelude = '') {
  const code = `${prelude}
    const { RaftDisk } = await import(${JSON.stringify(modulePath)})
    try {
      const { disk } = await RaftDisk.open({ dir: ${JSON.stringify(dir)}, ...${JSON.stringify(owner)} })
      await disk.append([{ hardState: { term: 3, vote: 2, commit: 0 } }])
      process.stdout.write('held')
      setInterval(() => {}, 1000)
    } catch (error) {
      process.stdout.write(error.code)
    }`
  const child = spawn(process.execPath, ['--input-type=module', '-e', code], { stdio: ['pipe', 'pipe', 'inherit'] })
  t.teardown(() => child.kill('SIGKILL'))
  return { child, output: once(child.stdout, 'data').then(([data]) => String(data)) }
}

t.test('two processes on one raft directory: the second is refused, until the first is gone, even by SIGKILL', async (t) => {
  const dir = await tempDir(t)
  const first = spawnLockHolder(t, dir)
  t.equal(await first.output, 'held')
  const before = await readdir(join(dir, 'log'))
  await writeFile(join(dir, 'snapshots', 'being-written.tmp'), 'by the first')
  await t.rejects(RaftDisk.open({ dir, ...owner }), { code: 'ERR_SKEIN_DIR_IN_USE', message: /stop it first/, detail: { dir } })
  t.equal(await spawnLockHolder(t, dir).output, 'ERR_SKEIN_DIR_IN_USE', 'also to a third process')
  t.same(await readdir(join(dir, 'log')), before)
  t.ok((await readdir(join(dir, 'snapshots'))).includes('being-written.tmp'), 'nothing of the first was touched')
  first.child.kill('SIGKILL')
  await once(first.child, 'exit')
  const { disk, contents } = await RaftDisk.open({ dir, ...owner })
  t.match(contents.hardState, { term: 3, vote: 2 })
  await t.rejects(RaftDisk.open({ dir, ...owner }), { code: 'ERR_SKEIN_DIR_IN_USE' }, 'nor twice in one process')
  t.equal(await spawnLockHolder(t, dir).output, 'ERR_SKEIN_DIR_IN_USE', 'that refusal has not released the lock')
  await disk.close()
  await disk.close()
  await (await RaftDisk.open({ dir, ...owner })).disk.close()
})

t.test('a process that the holder has started inherits its lock file, and can open the directory after it', async (t) => {
  const dir = await tempDir(t)
  const { disk } = await RaftDisk.open({ dir, ...owner })
  const successor = spawnLockHolder(t, dir, "await new Promise((resolve) => process.stdin.once('data', resolve))")
  await disk.close()
  successor.child.stdin.write('go')
  t.equal(await successor.output, 'held')
})

t.test('a lock that a power cut corrupted is recreated', async (t) => {
  const dir = await tempDir(t)
  await (await RaftDisk.open({ dir, ...owner })).disk.close()
  // The lock is an empty LevelDB database. Corrupt its metadata files.
  await writeFile(join(dir, 'lock', 'CURRENT'), '')
  for (const name of await readdir(join(dir, 'lock')))
    if (name.startsWith('MANIFEST')) await writeFile(join(dir, 'lock', name), 'x')
  await (await RaftDisk.open({ dir, ...owner })).disk.close()
})

t.test('a refused log leaves the directory unlocked', async (t) => {
  const dir = await tempDir(t)
  await (await RaftDisk.open({ dir, ...owner })).disk.close()
  await t.rejects(RaftDisk.open({ dir, ...owner, nodeId: 8 }), { code: 'ERR_SKEIN_DIR_UNUSABLE' })
  await (await RaftDisk.open({ dir, ...owner })).disk.close()
})

t.test(
  'a directory that nobody can make is refused, and does not hang',
  { skip: process.platform !== 'linux' && 'needs /proc' },
  async (t) => {
    for (const dir of ['/proc/skein/raft', '/dev/null/raft']) {
      await t.rejects(RaftDisk.open({ dir, ...owner }), { code: 'ERR_SKEIN_DIR_UNUSABLE' }, dir)
    }
    const dir = await tempDir(t)
    await writeFile(join(dir, 'file'), '')
    await t.rejects(RaftDisk.open({ dir: join(dir, 'file'), ...owner }), { code: 'ERR_SKEIN_DIR_UNUSABLE' })
  },
)

t.test('the parent of each new directory is synced', async (t) => {
  const root = await tempDir(t)
  const synced: string[] = []
  const sync = async (dir: string): Promise<void> => void synced.push(dir)
  await makeDirs(join(root, 'a', 'b', 'c'), sync)
  t.same(synced, [root, join(root, 'a'), join(root, 'a', 'b')])
  await makeDirs(join(root, 'a', 'b', 'c'), sync)
  t.equal(synced.length, 3, 'one that is there is not made again')
})
