/**
 * The process driver writes a task's secrets and configs to /dev/shm. This tests the error and the cleanup when they do not fit,
 * in a mount namespace whose /dev/shm has 1 MiB.
 */
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { sharedMemory } from '../../../../../lib/runtime/drivers/process/task-files.js'

const canMount = spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'tmpfs', sharedMemory]).status === 0

t.test(
  'secrets and configs that a small /dev/shm has no room for are refused with both sizes',
  { skip: !canMount && 'needs root and the right to mount a tmpfs' },
  async (t) => {
    const module = new URL('../../../../../lib/runtime/drivers/process/task-files.js', import.meta.url).href
    const program = `
    import { existsSync } from 'node:fs'
    const { TaskFiles } = await import(${JSON.stringify(module)})
    const files = new TaskFiles('00000000-0000-0000-0000-000000000000', undefined)
    const configs = new Map([['a', new Uint8Array(900_000)], ['b', new Uint8Array(900_000)]])
    try { files.write('web.1.1', { secrets: new Map(), configs }) } catch (error) { console.log(error.message) }
    console.log(existsSync(files.dirOf('web.1.1', 'configs')))
    await files.close()`
    const inSmallMemory = 'mount -t tmpfs -o size=1m tmpfs /dev/shm && exec "$0" --input-type=module -e "$1"'
    const { stdout } = spawnSync('unshare', ['--mount', 'sh', '-c', inSmallMemory, process.execPath, program], {
      encoding: 'utf8',
    })
    const [message, isLeft] = stdout.split('\n')
    t.match(message, /take 1\.7 MiB, and \/dev\/shm has room for 1\.0 MiB; .*--shm-size/)
    t.equal(isLeft, 'false', 'what was written of them is gone')
  },
)
