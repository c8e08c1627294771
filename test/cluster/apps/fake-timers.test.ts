/** An app's test fakes its timers. Jest and Vitest do that with the package of Sinon. */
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

t.test('the fakes of Sinon may be on before the import', async (t) => {
  const output = await run(`
    import fakes from '${import.meta.resolve('@sinonjs/fake-timers')}'
    fakes.install({ toFake: Object.keys(fakes.timers).filter((name) => name !== 'nextTick') })
    ${load}
    const peer = await createPeer()
    ${work}`)
  t.equal(output, 'done\n')
})

t.test('the fakes of node:test are named if they hide the real timers, and are harmless afterwards', async (t) => {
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
