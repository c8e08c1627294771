/**
 * Tests the `stacks` API, which plans, deploys and removes Compose files from code. The tasks are functions that the inline
 * driver runs in this process.
 */
import '../../../support/short-watch.js'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import t from 'tap'
import { connect, inlineDriver, type Peer, type StackEvent } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

const drivers = () => [
  inlineDriver({
    functions: {
      async serve({ signal }) {
        if (!signal.aborted) await once(signal, 'abort')
      },
      async crash() {
        throw new Error('no database')
      },
    },
  }),
]
const service = (command: string, more = ''): string => `{x-skein-driver: inline, command: ${command}, ${more}}`
const names = (items: readonly { readonly name: string }[]): string[] => items.map(({ name }) => name)

t.test('a program plans, deploys, reads and removes stacks', async (t) => {
  const warnings: string[] = []
  const quiet = () => undefined
  const logger = { debug: quiet, info: quiet, error: quiet, warn: (_: object, message: string) => void warnings.push(message) }
  const peer = await startPeer(t, { drivers: drivers(), logger })
  const { stacks } = peer
  const text = `services:
  web: ${service('serve', 'secrets: [key], environment: {TAG: $TAG}, depends_on: [db]')}
  db: ${service('serve')}
secrets: {key: {file: key.txt}}`
  const source = { name: 'shop', text, env: { TAG: '1' }, files: { 'key.txt': 'hunter2' } }

  const plan = await stacks.plan(source)
  t.match(plan, { hasChanges: true, definitions: [{ kind: 'secret', action: 'create', name: 'shop_key' }] })
  t.strictSame(names(plan.services), ['shop_db', 'shop_web'])
  await t.rejects(stacks.deploy(source, { confirm: () => false }), { code: 'ERR_SKEIN_ABORTED', detail: { what: 'confirm' } })
  await t.rejects(stacks.deploy(source, { signal: AbortSignal.abort() }), { code: 'ERR_SKEIN_ABORTED' })
  const unanswered = () => new Promise<boolean>(() => undefined)
  await t.rejects(stacks.deploy(source, { confirm: unanswered, deadlineMs: 300 }), { code: 'ERR_SKEIN_TIMEOUT' })
  const giveUp = new AbortController()
  const leave = (): Promise<boolean> => {
    giveUp.abort()
    return unanswered()
  }
  await t.rejects(stacks.deploy(source, { confirm: leave, signal: giveUp.signal }), { code: 'ERR_SKEIN_ABORTED' })
  // Confirms, but blocks the event loop until after the deadline.
  const late = (): boolean => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 310) === 'timed-out'
  await t.rejects(stacks.deploy(source, { confirm: late, deadlineMs: 300 }), { code: 'ERR_SKEIN_TIMEOUT' })
  await t.rejects(
    stacks.get('shop'),
    { code: 'ERR_SKEIN_NOT_FOUND', detail: { kind: 'stack', ref: 'shop' } },
    'nothing was written',
  )

  const events: StackEvent[] = []
  const first = await stacks.deploy(source, { ifVersion: plan.version, onProgress: (event) => events.push(event) })
  t.match(first, {
    created: ['shop_db', 'shop_web'],
    converged: true,
    services: [{ state: 'converged' }, { state: 'converged' }],
  })
  t.match(events.map(({ type }) => type).join(' '), /^change submitted change change waiting (progress )+waited/)
  t.match(await stacks.list(), { items: [{ name: 'shop', running: 2, desired: 2 }] })
  t.match(await stacks.get('shop'), { services: [{ name: 'shop_db' }, { name: 'shop_web' }], secrets: [{ name: 'shop_key' }] })
  t.equal((await stacks.plan(source)).hasChanges, false)
  await t.rejects(stacks.deploy(source, { ifVersion: plan.version }), { code: 'ERR_SKEIN_VERSION_CONFLICT' })

  const cwd = t.testdir({ 'stack.yml': `name: shop\nservices: {db: ${service('serve')}}` })
  const broken = (): never => {
    throw new Error('a bug of the listener')
  }
  t.match(await stacks.deploy({ file: 'stack.yml', cwd }, { prune: true, onProgress: broken }), { removed: ['shop_web'] })
  t.match(warnings.join(), 'onProgress threw: a bug of the listener')
  await stacks.deploy(
    { name: 'shop', text: `services: {db: ${service('serve')}}` },
    { onProgress: () => Promise.reject(new Error('later')) },
  )
  t.match(warnings.join(), 'onProgress threw: later')

  const failing = service('crash', 'deploy: {restart_policy: {max_attempts: 1, delay: 1ms}}')
  const bad = { name: 'bad', text: `services: {good: ${service('serve')}, worse: ${failing}}` }
  await t.rejects(stacks.deploy(bad, { onProgress: (event) => events.push(event) }), { code: 'ERR_SKEIN_TASKS_EXHAUSTED' })
  t.match(events.at(-1), {
    type: 'failed',
    result: { converged: false, services: [{ state: 'converged' }, { state: 'failed' }] },
  })
  const unplaced = {
    name: 'late',
    text: `services: {a: ${service('serve', 'deploy: {placement: {constraints: [node.name==none]}}')}}`,
  }
  t.match(await stacks.deploy(unplaced, { wait: false }), { converged: false, services: [{ state: 'under-way' }] })
  await t.rejects(stacks.deploy(unplaced, { deadlineMs: 1_500 }), { code: 'ERR_SKEIN_NOT_CONVERGED' })

  await t.rejects(stacks.remove(['shop', 'typo']), { code: 'ERR_SKEIN_NOT_FOUND' })
  const mistakes: readonly (() => Promise<unknown>)[] = [
    () => stacks.deploy(source, { prun: true } as never),
    () => stacks.deploy(source, { prune: 'false' } as never),
    () => stacks.deploy(source, { deadlineMs: 0 }),
    () => stacks.deploy({ ...source, file: 'stack.yml' } as never),
    () => stacks.deploy({ ...source, cwd } as never),
    () => stacks.deploy({ name: 'shop', text: undefined } as never),
    () => stacks.deploy({ text } as never),
    () => stacks.deploy({ file: text }),
    () => stacks.deploy({ loaded: {} } as never),
    () => stacks.plan(text as never),
    () => stacks.list({ wait: true } as never),
    () => stacks.remove(undefined as never),
    () => peer.services.wait([{ name: 'shop_db' }] as never),
    () => peer.services.run('shop_db', []),
    () => peer.waitFor([{ type: 'removed', service: 'a' }] as never),
    () => peer.doctor({ nod: 'a' } as never),
  ]
  for (const mistake of mistakes) await t.rejects(mistake, { code: 'ERR_SKEIN_INVALID_OPTION' }, String(mistake))
  t.match(await stacks.remove(['shop', 'bad', 'late']), { removed: { length: 4 }, secretsRemoved: ['shop_key'] })
  t.strictSame([(await stacks.list()).items, (await peer.secrets.list()).items], [[], []])
})

/** A manager in a child process, so that it can be killed. */
const firstManagerScript = `
const { createPeer } = await import(process.argv[1])
const peer = await createPeer({ dir: process.argv[2], availability: 'drain' })
process.send(await peer.invite('manager'))
process.once('disconnect', () => process.exit())
`

t.test('a deploy goes on when the leader dies between two of its writes', { timeout: 180_000 }, async (t) => {
  const args = ['--input-type=module', '-e', firstManagerScript, import.meta.resolve('../../../../lib/index.js'), freshDir(t)]
  const leader = spawn(process.execPath, args, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  t.teardown(() => leader.kill('SIGKILL'))
  const [join] = (await once(leader, 'message')) as [string]
  const others = await Promise.all([2, 3].map(() => startPeer(t, { join, dir: freshDir(t), drivers: drivers() })))
  const [second] = others as [Peer, Peer]
  await eventually('three voters', async () => (await second.clusterStatus()).quorum.voters === 3)
  const client = await connect(await second.invite('manager'))
  t.teardown(() => client.stop())
  const { term } = await client.clusterStatus()
  const text = `services: {a: ${service('serve')}, b: ${service('serve', 'configs: [c]')}}\nconfigs: {c: {content: hello}}`
  const onProgress = (event: StackEvent): void => {
    if (event.type === 'change' && event.name === 'shop_a') leader.kill('SIGKILL')
  }
  const result = await client.stacks.deploy({ name: 'shop', text }, { onProgress, deadlineMs: 120_000 })
  t.match(result, { configsCreated: ['shop_c'], created: ['shop_a', 'shop_b'], converged: true })
  t.ok((await client.clusterStatus()).term > term, 'another manager leads')
  t.match(
    await client.stacks.get('shop'),
    { running: 2, services: [{ specVersion: 1 }, { specVersion: 1 }] },
    'each was written once',
  )
})
