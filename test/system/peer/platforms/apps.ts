/**
 * Test scenarios for emulated platforms, such as Windows under Wine. A `Platform` runs Node in a project that has skein
 * installed, and a `Run` is one such process.
 */
import type { Test } from 'tap'
import { blocks, page } from '../../../support/documents.js'
import { eventually } from '../../../support/engine.js'
import type { Platform, Run } from './platforms.js'

/** Runs three instances of the app in docs/start/queue.md, kills one, and restarts it. */
export async function testQueueApp(t: Test, platform: Platform): Promise<void> {
  platform.write({ 'app.mjs': blocks(page('start/queue'), 'js')[0] ?? '' })
  const { output: token } = await platform.skein('token', 'new')
  const env = { SKEIN_JOIN: `skein://${token}@127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003` }
  const all: Run[] = []
  t.teardown(() => Promise.all(all.map((run) => run.kill())))
  const start = (port: number): Run => {
    const run = platform.node(['app.mjs', String(port)], env)
    all.push(run)
    return run
  }
  const mailsOf = (run: Run): number[] => [...run.output().matchAll(/sends mail (\d+)/g)].map(([, mail]) => Number(mail))
  const sendNewMails = async (...runs: readonly Run[]): Promise<void> => {
    const last = Math.max(0, ...all.flatMap(mailsOf))
    const haveSent = (): boolean => {
      const crashed = runs.find((run) => run.hasExited())
      if (crashed !== undefined) throw new Error(crashed.output())
      return runs.every((run) => mailsOf(run).some((mail) => mail > last + 1))
    }
    await eventually(`${runs.length} instances send new mails`, haveSent, 300_000)
  }
  const [first, second, third] = [start(7001), start(7002), start(7003)]
  await t.resolves(sendNewMails(first, second, third), 'three instances share the jobs')
  await first.kill()
  await t.resolves(sendNewMails(second, third), 'two carry on')
  await t.resolves(sendNewMails(start(7001), second, third), 'the killed instance restarts from its directory')
}

/**
 * Starts a peer twice on one directory, in the main thread and then in a worker thread. Checks that the directory is locked and
 * that its data persists.
 * @param system The expected `platform/arch`.
 */
export async function testRestart(t: Test, platform: Platform, system: string, dir = '.skein/single'): Promise<void> {
  platform.write({
    'single.mjs': `import { createPeer } from 'skein'
const seen = [process.platform + '/' + process.arch]
for (const thread of [false, true]) {
  const options = { dir: process.argv[2], listen: '127.0.0.1:0' }
  const peer = await createPeer({ ...options, thread })
  seen.push(await peer.kv.increment('starts'))
  if (!thread) seen.push(await createPeer(options).catch((error) => error.code))
  await peer.stop()
}
console.log(seen.join(' '))`,
  })
  const run = platform.node(['single.mjs', dir])
  t.teardown(() => run.kill())
  t.match(await run.done, { code: 0, output: `${system} 1 ERR_SKEIN_DIR_IN_USE 2` }, dir)
}
