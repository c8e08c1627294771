/** Tests that skein works inside an app's tests that use fake timers. Jest and Vitest use Sinon's implementation. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'

t.setTimeout(240_000)
const load = `
  const { createPeer } = await import('${new URL('../../../npm/index.js', import.meta.url).href}')
  const { createQueue } = await import('${new URL('../../../npm/queue.js', import.meta.url).href}')`
const work = `
  const queue = createQueue(peer, 'q')
  queue.work(({ data }) => peer.locks.with('a', () => data))
  console.log(await (await queue.add('done', { delayMs: 20 })).result())
  await peer.stop()`

async function run(program: string): Promise<string> {
  return (await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { timeout: 100_000 })).stdout
}

t.test('Sinon fake timers may be installed before skein is imported', async (t) => {
  const output = await run(`
    import fakes from '${import.meta.resolve('@sinonjs/fake-timers')}'
    fakes.install({ toFake: Object.keys(fakes.timers).filter((name) => name !== 'nextTick') })
    ${load}
    const peer = await createPeer()
    ${work}`)
  t.equal(output, 'done\n')
})

t.test('node:test mock timers cause a clear error if enabled before the import, and are harmless if enabled later', async (t) => {
  const output = await run(`
    import { mock } from 'node:test'
    mock.timers.enable()
    ${load}
    await createPeer().catch((error) => console.log(error.code, error.message))
    mock.timers.reset()
    const peer = await createPeer()
    mock.timers.enable()
    ${work}`)
  t.match(output, /^ERR_SKEIN_PRECONDITION fake timers .* import skein first.*\ndone\n/)
})
