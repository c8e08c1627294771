/**
 * Tests one-off commands with attached input, output and a terminal, as in `docker run -it`, and the logs of a stack. The tasks
 * are real processes.
 */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { inlineDriver, type JobRunOptions, processDriver } from '../../../../lib/index.js'
import { offersTerminals } from '../../../../lib/runtime/drivers/process/terminal.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

t.jobs = 4
const peer = await startPeer(t, {
  dir: freshDir(t),
  drivers: [processDriver(), inlineDriver({ functions: { nothing: async () => {} } })],
})

async function run(script: string, { onOutput, ...o }: JobRunOptions = {}) {
  const chunks = { stdout: [] as Uint8Array[], stderr: [] as Uint8Array[] }
  const take: JobRunOptions['onOutput'] = (stream, data) => {
    chunks[stream].push(data)
    return onOutput?.(stream, data)
  }
  const job = await peer.jobs.run({ task: { command: ['sh', '-c', script] } }, { ...o, onOutput: take })
  const { exitCode } = await job.wait()
  return { exitCode, stdout: Buffer.concat(chunks.stdout), stderr: Buffer.concat(chunks.stderr).toString() }
}

t.test('input and output pass byte for byte, and the exit code is that of the command', async (t) => {
  const data = randomBytes(1_000_000)
  const { stdout, ...rest } = await run('printf early >&2; cat; exit 5', { input: Readable.from([data]) })
  t.ok(stdout.equals(data))
  t.strictSame(rest, { exitCode: 5, stderr: 'early' })
  t.equal((await run('cat')).exitCode, 0, 'without input, stdin is empty')
  t.equal((await run('true', { input: Readable.from([data]) })).exitCode, 0, 'a command need not read its input')
})

t.test('a reader that pauses beyond the exit loses nothing', async (t) => {
  // The pause outlasts the two seconds for which the driver keeps the pipes of a command that has exited.
  const sizes = [1.2e6, 1.4e6, 1.6e6, 1.8e6]
  const read = async (size: number) => {
    let paused: Promise<void> | undefined
    return (await run(`head -c ${size} /dev/zero`, { onOutput: () => (paused ??= sleep(3_000)) })).stdout.length
  }
  t.strictSame(await Promise.all(sizes.map(read)), sizes)
})

t.test('without onOutput, the run yields lines', async (t) => {
  const events = []
  for await (const event of peer.jobs.run({ task: { command: ['cat'] } }, { input: Readable.from(['a\nb']) })) events.push(event)
  t.match(events, [{ text: 'a' }, { text: 'b' }, { type: 'exit', exitCode: 0 }])
})

t.test('an error in the input stream is not treated as end of input, and the job is removed', async (t) => {
  const [marker, input] = [join(freshDir(t), 'whole'), new PassThrough()]
  input.write('half')
  const script = `trap '' TERM; cat; : >${marker}`
  await t.rejects(run(script, { input, onOutput: () => void input.destroy(new Error('disk error')) }), /disk error/)
  t.notOk(existsSync(marker))
  t.notMatch(JSON.stringify(await peer.services.list()), marker)
})

t.test('a prompt is answered on a terminal', { skip: !offersTerminals() && 'needs script' }, async (t) => {
  const input = new PassThrough()
  const onOutput = (_: string, data: Uint8Array) => Buffer.from(data).includes('Name:') && input.write('Ada\r')
  const script = 'stty size; printf Name:; read x; echo hello $x; exit 3'
  const { exitCode, stdout } = await run(script, { input, onOutput, terminal: { columns: 90, rows: 30 } })
  t.equal(exitCode, 3)
  t.match(stdout.toString(), /30 90.*hello Ada/s)
})

t.test('unsupported attach and copy requests are rejected with the reason', async (t) => {
  const onOutput = () => {}
  const inline = await peer.jobs.run({ task: { driver: 'inline', command: ['nothing'] } }, { onOutput })
  t.match(await inline.wait(), { exitCode: 1, why: /inline driver passes no input/ })
  const task = { command: ['sleep', '999'] }
  await t.rejects(peer.jobs.run({ task, mode: { job: { completions: 2 } } }, { onOutput }), /has one task/)
  await t.rejects(peer.jobs.run({ task, restart: { when: 'on-failure' } }, { onOutput }), /is not retried/)
  await peer.services.create({ name: 'plain', task, update: { monitorMs: 0 } }, { wait: true })
  await t.rejects(peer.tasks.statPath('plain', '/'), /process driver cannot copy files/)
})

const deploy = { update_config: { monitor: '0s' } }
const talks = (text: string) => ({ command: ['sh', '-c', `echo ${text}; exec sleep 999`], deploy })

// `stacks.run` corresponds to `docker compose run`.
t.test('stacks.run deploys only the dependencies that are missing or stopped', async (t) => {
  const source = (db: object) => ({
    name: 'shop',
    text: JSON.stringify({
      services: { db, other: talks('other'), web: { command: 'echo own', profiles: ['tools'], depends_on: ['db'] } },
    }),
  })
  const first = async (...call: Parameters<typeof peer.stacks.run>) => {
    for await (const event of peer.stacks.run(...call)) return event
    return undefined
  }
  t.match(await first(source(talks('one')), 'web', ['echo', 'alone'], { dependencies: false }), { text: 'alone' })
  await t.rejects(peer.services.get('shop_db'), { code: 'ERR_SKEIN_NOT_FOUND' })
  for (const text of ['one', 'two']) t.match(await first(source(talks(text)), 'web'), { text: 'own' })
  t.match((await peer.stacks.get('shop')).services, { length: 1, 0: { name: 'shop_db', specVersion: 1, running: 1 } })
  t.equal((await peer.stacks.history('shop')).items.length, 1)
  await peer.stacks.stop('shop')
  t.match(await first(source(talks('two')), 'web'), { text: 'own' })
  t.match(
    await peer.services.get('shop_db'),
    { stopped: undefined, specVersion: 2, running: 1 },
    'a stopped dependency starts with its current definition',
  )
  await peer.stacks.stop('shop')
  t.match(await first(source(talks('two')), 'db', ['echo', 'beside']), { text: 'beside' })
  t.match(await first(source(talks('two')), 'db'), { text: 'two' })
  t.ok((await peer.services.get('shop_db')).stopped, 'the service itself stays stopped')
  const lines = await Readable.from(peer.stacks.logs('shop')).toArray()
  t.match(lines.at(-1), { service: 'shop_db', text: 'two' }, 'and keeps its logs')
  await t.rejects(peer.stacks.run(source(talks('one')), 'none'), { code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test("a stack's logs have each pre-deploy command's lines once, and the services that come later", async (t) => {
  const web = (n: number) => ({ ...talks(`web${n}`), 'x-skein-pre-deploy': { command: ['echo', `migrated${n}`] } })
  const deployed = (services: object) => peer.stacks.deploy({ name: 'blog', text: JSON.stringify({ services }) })
  await deployed({ web: web(1) })
  const [over, seen] = [new AbortController(), [] as string[]]
  const following = (async () => {
    for await (const { service, text } of peer.stacks.logs('blog', { follow: true, signal: over.signal }))
      seen.push(`${service} ${text}`)
  })()
  await eventually('the first lines', async () => seen.length === 2)
  await deployed({ web: web(2), db: talks('db') })
  await eventually('the later lines', async () => seen.length >= 5)
  over.abort()
  await following
  t.strictSame(seen.sort(), ['blog_db db', 'blog_web migrated1', 'blog_web migrated2', 'blog_web web1', 'blog_web web2'])
  const lines = await Readable.from(peer.stacks.logs('blog', { services: ['web'] })).toArray()
  t.match(lines, { length: 3, 0: { text: 'web1' }, 1: { text: 'migrated2', isPreDeploy: true }, 2: { text: 'web2' } })
})
