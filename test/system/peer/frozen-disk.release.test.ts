/** Freezes the file system of an embedded peer, so that each of its writes blocks a thread of the app's pool. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { Disks, diskSkipReason } from '../../cluster/chaos/disk.js'
import { eventually } from '../../support/cluster.js'

const program = fileURLToPath(new URL('./frozen-disk-app.js', import.meta.url))
const responseMsMax = 20_000

t.test(
  'an app still reads files and looks up hosts while the disk of its peer hangs',
  { skip: diskSkipReason() ?? false },
  async (t) => {
    const root = t.testdir()
    const disks = await Disks.open(root)
    await disks.add('data')
    const env = { ...process.env, UV_THREADPOOL_SIZE: '4' }
    const app = spawn(...disks.command(process.execPath, [program, `${root}/data/peer`]), {
      env,
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    const exited = once(app, 'exit')
    const lines = createInterface({ input: app.stdout })[Symbol.asyncIterator]()
    const ask = async (): Promise<string | undefined> => {
      app.stdin.write('\n')
      return (await Promise.race([lines.next(), sleep(responseMsMax, undefined, { ref: false })]))?.value
    }
    try {
      t.equal((await lines.next()).value, 'ready')
      execFileSync(...disks.command('fsfreeze', ['--freeze', `${root}/data`]))
      try {
        // Writes pile up until the peer reports the stall.
        const problems = await eventually('the app reports the stall, or does not respond', async () => {
          const response = (await ask()) ?? 'no response'
          return /no writes|no response/.test(response) && response
        })
        t.match(problems, /The disk of app takes no writes/, 'the app has answered throughout')
      } finally {
        execFileSync(...disks.command('fsfreeze', ['--unfreeze', `${root}/data`]))
      }
    } finally {
      app.stdin.end()
      t.same(await exited, [0, null], 'the peer stops once the disk has recovered')
      await disks.close()
    }
  },
)
