/** Tests a custom driver that several peers share, and one that returns malformed results. A "unit" is its handle for one task. */
import t, { type Test } from 'tap'
import type { Peer } from '../../../lib/index.js'
import { firstTask, toyDriver, toySpec } from '../callbacks/drivers.js'
import { all } from '../callbacks/table.js'
import { createPeer, eventually, pass, startPeer } from '../support.js'

t.setTimeout(120_000)

t.test('a shared driver is closed only after its last peer, and keeps the logs of the others', async (t) => {
  const calls: string[] = []
  const log = { logs: () => [], remove: () => void calls.push('remove a log') }
  const { driver, running } = toyDriver(undefined, () => ({
    close: () => void calls.push('close'),
    kept: () => new Map([...running].map((task) => [task, log])),
  }))
  const first = await startPeer(t, { drivers: [driver] })
  await first.services.create(toySpec, { wait: true })
  const second = await startPeer(t, { drivers: [driver], join: await first.invite('worker') })
  await pass(5_000)
  await second.stop()
  t.same(calls, [])
  await first.stop()
  t.same(calls, ['close', 'close'], 'once for each peer, for a driver that counts them')
})

t.test('a peer that a driver has refused does not close it', async (t) => {
  let [peers, closes] = [0, 0]
  const attach = () => {
    if (++peers > 1) throw new Error('taken')
  }
  const { driver } = toyDriver(undefined, () => ({ attach, close: () => void closes++ }))
  const first = await startPeer(t, { drivers: [driver] })
  await t.rejects(createPeer({ drivers: [driver] }), { message: /taken/ })
  t.equal(closes, 0)
  await first.stop()
  t.equal(closes, 1)
})

/** Runs a task on a worker, and reads its log from the manager, before and after the node has stored the lines. */
async function readLines(t: Test, lines: readonly unknown[]) {
  const warnings: string[] = []
  t.capture(process, 'emitWarning', (warning: unknown) => void warnings.push(String(warning)))
  const manager: Peer = await startPeer(t, { drivers: [] })
  await startPeer(t, { drivers: [toyDriver(() => ({ logs: () => lines })).driver], join: await manager.invite('worker') })
  await manager.services.create(toySpec, { wait: true })
  const read = async () => (await all(manager.services.logs('web'))).map(({ stream, text }) => `${stream} ${text}`)
  const shown = await read()
  await pass(60_000)
  t.same(await read(), shown, 'a later read has the same lines')
  return { shown, warnings }
}

const malformed: readonly (readonly [field: string, change: (at: Date) => object, shown?: string])[] = [
  ['at', (at) => ({ at: at.getTime() })],
  ['at', (at) => ({ at: Math.ceil(at.getTime() / 1_000) })],
  ['at', (at) => ({ at: at.toISOString() })],
  ['at', () => ({ at: undefined })],
  ['at', () => ({ at: 1_234.5 })],
  ['at', () => ({ at: new Date(Number.NaN) })],
  ['stream', () => ({ stream: undefined })],
  ['stream', () => ({ stream: 'err' }), 'stderr bad'],
  ['text', () => ({ text: Buffer.from('bad') })],
  ['text', () => ({ text: 7 }), 'stdout 7'],
  ['bytes', () => ({ bytes: 3 })],
]
for (const [field, change, expected = 'stdout bad'] of malformed)
  t.test(`a line with ${change} is shown, with one warning`, async (t) => {
    const at = new Date(Math.floor(Date.now() / 1_000) * 1_000)
    const good = { stream: 'stdout', at, text: 'good', continues: false }
    const bad = { ...good, text: 'bad', ...change(at) }
    const { shown, warnings } = await readLines(t, [good, bad, bad, good])
    t.same(shown.toSorted(), ['stdout good', 'stdout good', expected, expected].sort())
    t.match(warnings, [new RegExp(`^driver toy: unit.logs: ${field}: expected`)])
    t.equal(warnings.length, 1)
  })

t.test('a text in place of a line is shown, and a missing line is skipped', async (t) => {
  const { shown, warnings } = await readLines(t, ['one', null, 'two'])
  t.same(shown, ['stdout one', 'stdout two'])
  t.match(warnings, [/expected each line as \{ stream, at, text \}/])
  t.equal(warnings.length, 1)
})

for (const [end, exitCode, why] of [
  [{ code: null, signal: 'SIGTERM' }, 143, /SIGTERM/],
  [{ code: null }, 1, /code is null.*128/],
] as const)
  t.test(`a wait that gives ${JSON.stringify(end)} explains the failure`, async (t) => {
    const peer = await startPeer(t, { drivers: [toyDriver(() => ({ wait: () => end })).driver] })
    await peer.services.create(toySpec)
    await eventually('it fails', async () => (await firstTask(peer))?.observed === 'failed')
    t.match(await firstTask(peer), { exitCode, why })
  })
