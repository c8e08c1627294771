/**
 * Docker drops what a command's pipes still hold two seconds after it exits. Tests on a real engine that a reader which pauses
 * still gets all output of `exec` and `run`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { createPeer, dockerDriver, type JobStreams } from '../../../../../lib/index.js'
import { enterLab } from '../../../../support/engine.js'

/** Runs the rest of the file in a sandbox of Linux namespaces. */
const lab = await enterLab()
const timeout = 600_000
t.setTimeout(timeout)
const engine = await lab.startEngine()
await engine.importBusybox()
const peer = await createPeer({ dir: lab.dir(), drivers: [dockerDriver({ socket: engine.socket })] })
t.teardown(() => peer.stop())
const task = { image: 'busybox', command: ['sleep', '999'], stopGraceMs: 0 }
await peer.services.create({ name: 'box', task, update: { monitorMs: 0 } }, { wait: true })

// Only a command whose output just exceeds all buffers exits with bytes in its pipe, so the sizes lie close together.
const sizes = Array.from({ length: 16 }, (_, step) => 1.6e6 + step * 1e5)
const ways = {
  exec: (command: string[], streams: JobStreams) => peer.tasks.exec('box', command, streams),
  run: async (command: string[], streams: JobStreams) => await (await peer.services.run('box', command, streams)).wait(),
}

for (const [name, start] of Object.entries(ways))
  t.test(`${name} delivers the end of the output`, { timeout }, async (t) => {
    const read = async (size: number) => {
      let bytes = 0
      let paused: Promise<void> | undefined
      await start(['head', '-c', String(size), '/dev/zero'], {
        onOutput(_stream, data) {
          bytes += data.length
          paused ??= sleep(15_000)
          return paused
        },
      })
      return bytes
    }
    t.strictSame(await Promise.all(sizes.map(read)), sizes)
  })
