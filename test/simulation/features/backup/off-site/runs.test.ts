/**
 * Tests writing, opening and verifying off-site backups ("runs") in an in-memory object store. A backup consists of a head,
 * numbered encrypted objects and a manifest. `write` takes one from a fake manager, where each volume is its bytes or a generator
 * of the manager's messages.
 */

import { randomBytes } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import t from 'tap'
import { isSkeinError, SkeinError } from '../../../../../lib/base/errors.js'
import { headName } from '../../../../../lib/features/backup/off-site/layout.js'
import {
  type BackupRunHeader,
  headLine,
  objectBytes,
  parseHeadLine,
} from '../../../../../lib/features/backup/off-site/manifest.js'
import { listRuns, openRun, verifyRun } from '../../../../../lib/features/backup/off-site/read-run.js'
import { type ObjectStore, targetFault } from '../../../../../lib/features/backup/off-site/target.js'
import {
  bindingOf,
  groupOf,
  key,
  leaderIsLost,
  memoryTarget,
  state,
  write,
} from '../../../../unit/features/backup/off-site/support.js'

const [rows, uploads] = [Buffer.from('plain rows of the shop'), Buffer.from('plain uploads of shops')]
const volumes = { 'the-rows': rows, 'the-uploads': uploads }
/** One object more than the reader has buffers. */
const large = randomBytes(3 * objectBytes + 5)
const statesOf = async (target: ObjectStore) => (await listRuns(target)).map(({ state }) => state)

async function contentsOf(target: ObjectStore, run?: string): Promise<Record<string, Buffer>> {
  const { manifest, volume } = await openRun(target, { key, run })
  return Object.fromEntries(await Promise.all(manifest.volumes.map(async (each) => [each.name, await buffer(volume(each))])))
}

t.test('a backup returns its bytes at every size, and the target sees neither data nor names', async (t) => {
  const target = memoryTarget()
  const all = { ...volumes, empty: Buffer.alloc(0), exact: large.subarray(0, objectBytes), large }
  const { sizeBytes } = await write(target, { volumes: all })
  const read = await contentsOf(target)
  for (const [name, bytes] of Object.entries(all)) t.ok(read[name]?.equals(bytes), name)
  t.same(await buffer((await openRun(target, { key })).state()), Buffer.from(state))
  t.match(await verifyRun(target, { key }), { sizeBytes, volumes: Object.keys(all) })
  const seen = [...target.objects].map(([name, bytes]) => name + bytes.toString('latin1', 0, 5_000)).join()
  t.notMatch(seen, /plain |the-(rows|uploads|node|service)/)
  t.match([...target.objects.keys()].at(-1), /\/manifest-9$/, 'the manifest comes last')
})

t.test('volumes are compressed', async (t) => {
  const target = memoryTarget()
  const table = Buffer.alloc(3_000_000, 'a row of the table; ')
  const { manifest, sizeBytes } = await write(target, { volumes: { table } })
  t.match(String(target.objects.get(`runs/${manifest.run}/head`)), 'skein run 2 ')
  t.ok(sizeBytes < table.length / 10)
  for (const { name } of await listRuns(target)) t.ok((await contentsOf(target, name)).table?.equals(table))
})

t.test('a missing, changed, truncated, swapped or foreign object is reported, with no fallback to an older backup', async (t) => {
  const full = memoryTarget()
  const [older, newer] = [(await write(full, { volumes })).manifest.run, (await write(full, { volumes })).manifest.run]
  const keys = [...full.objects.keys()].filter((name) => name.includes(newer))
  const corruptions = {
    missing: () => undefined,
    changed: (bytes: Buffer, at: number) => bytes.map((byte, index) => (index === at % bytes.length ? byte ^ 1 : byte)),
    cut: (bytes: Buffer, at: number) => bytes.subarray(0, at % bytes.length),
    longer: (bytes: Buffer) => Buffer.concat([bytes, Buffer.of(0)]),
    swapped: (_: Buffer, at: number, name: string) => full.objects.get(keys.filter((each) => each !== name)[at % 4] ?? ''),
    foreign: (_: Buffer, _at: number, name: string) => full.objects.get(name.replace(newer, older)),
  }
  const cases = [fc.constantFrom(...keys), fc.constantFrom(...Object.values(corruptions)), fc.nat(1_000)] as const
  const property = fc.property(...cases, async (name, harm, at) => {
    const target = memoryTarget(new Map(full.objects))
    const harmed = harm(target.objects.get(name) as Buffer, at, name)
    fc.pre(harmed !== undefined || !name.includes('manifest'))
    if (harmed === undefined) target.objects.delete(name)
    else target.objects.set(name, Buffer.from(harmed))
    const error = await verifyRun(target, { key }).catch((error: unknown) => error)
    const isRejected = await openRun(target, { key }).then(
      () => false,
      (error) => isSkeinError(error, 'ERR_SKEIN_CORRUPT'),
    )
    const isNamed = isSkeinError(error, 'ERR_SKEIN_CORRUPT') && error.detail.file === `memory:/${name}`
    await verifyRun(target, { key, run: older })
    return isNamed && isRejected && (await statesOf(target)).join() === 'damaged,complete'
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 300 }))
})

t.test('a repaired backup verifies again, and one without a manifest is never used', async (t) => {
  const target = memoryTarget()
  const [older, newer] = [(await write(target, { volumes })).manifest.run, (await write(target, { volumes })).manifest.run]
  const [name, bytes] = [`runs/${newer}/00000002`, target.objects.get(`runs/${newer}/00000002`) as Buffer]
  target.objects.delete(name)
  t.same(await statesOf(target), ['damaged', 'complete'], 'the listing shows a loss')
  await t.rejects(verifyRun(target, { key }), /00000002 \(a part of the-rows\) is missing/)
  target.objects.set(name, bytes)
  await verifyRun(target, { key })
  t.same(await statesOf(target), ['complete', 'complete'])
  target.objects.delete(`runs/${newer}/manifest-3`)
  t.match(await verifyRun(target, { key }), { name: older, warnings: [`the newer backup ${newer} is unfinished`] })
  await t.rejects(openRun(target, { key, run: newer }), /has no manifest/)
})

t.test('a wrong key does not mark a backup as damaged, and a newer format or feature level gets its own error', async (t) => {
  const target = memoryTarget()
  await t.rejects(verifyRun(target, { key }), { code: 'ERR_SKEIN_NOT_FOUND' })
  const name = `runs/${(await write(target)).manifest.run}/head`
  await t.rejects(verifyRun(target, { key: { ...key, key: Buffer.alloc(32) } }), { code: 'ERR_SKEIN_LOCKED' })
  const line = String(target.objects.get(name))
  const ofLaterLevel = headLine({ ...(parseHeadLine(line, '') as BackupRunHeader), level: 99, release: '9.0.0' })
  for (const [head, message] of [
    [line.replace('run 2', 'run 3'), /a newer release wrote/],
    [ofLaterLevel, /skein 9\.0\.0 wrote/],
  ] as const) {
    target.objects.set(name, Buffer.from(head))
    await t.rejects(verifyRun(target, { key }), message)
  }
  t.same(await statesOf(target), ['complete'])
})

t.test('an interrupted stream is read again, and the objects of earlier attempts are deleted', async (t) => {
  const target = memoryTarget()
  let attempts = 0
  function* breaking() {
    if (++attempts === 3) return yield* groupOf('db', rows)
    yield* [...groupOf('db', large)].slice(0, 20)
    if (attempts === 1) throw leaderIsLost()
  }
  await write(target, { volumes: { db: breaking } })
  t.same(await contentsOf(target), { db: rows })
  t.equal(target.objects.size, 4)
})

t.test('an unreadable volume makes the backup incomplete, and its whole group is reported missing', async (t) => {
  const target = memoryTarget()
  const complete = (await write(target, { volumes })).manifest.run
  let attempts = 0
  function* down() {
    attempts++
    yield { type: 'group', bindings: ['a', 'b'].map(bindingOf) } as const
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'h2 is down', { what: 'transfer' })
  }
  const { run } = (await write(target, { volumes: { a: down, b: down, c: rows } })).manifest
  t.equal(attempts, 1)
  t.same(await statesOf(target), ['incomplete', 'complete'])
  t.match(await openRun(target, { key }), { name: complete, passedOver: [{ name: run }] })
  await t.rejects(verifyRun(target, { key, run }), /it lacks a \(h2 is down\), b \(h2 is down\)/)
  t.same(await contentsOf(target, run), { c: rows })
  target.objects.set(`runs/${run}/manifest-2`, target.objects.get(`runs/${run}/manifest-2-incomplete`) as Buffer)
  target.objects.delete(`runs/${run}/manifest-2-incomplete`)
  await t.rejects(openRun(target, { key }), { code: 'ERR_SKEIN_CORRUPT' }, 'another name does not make it complete')
})

t.test('a volume created while the state is read is saved, and a removed one is reported', async (t) => {
  const { manifest } = await write(memoryTarget(), { before: ['old'], volumes: { new: rows } })
  t.match(manifest, { volumes: [{ name: 'new' }], withoutData: ['old'], warnings: ['old was removed during the backup'] })
  t.same(manifest.missing, [])
})

t.test('a failed backup leaves the target as it was', async (t) => {
  const target = memoryTarget()
  await write(target, { volumes })
  const before = [...target.objects.keys()]
  const stop = new AbortController()
  const faults: readonly (readonly [RegExp, (name: string) => unknown])[] = [
    [/it is full/, (name) => name.endsWith('03') && Promise.reject(targetFault('memory:', 'it is full'))],
    [/it is full/, (name) => name.includes('manifest') && Promise.reject(targetFault('memory:', 'it is full'))],
    [/00000002 has 1 bytes, but \d+ were uploaded/, (name) => name.endsWith('02') && target.objects.set(name, Buffer.of(1))],
    [/manifest-3 has 1 bytes/, (name) => name.includes('manifest') && target.objects.set(name, Buffer.of(1))],
    [/00000001 has vanished/, (name) => name.endsWith('03') && target.objects.delete(name.replace(/3$/, '1'))],
  ]
  for (const [expected, fault] of faults) {
    const put: ObjectStore['put'] = async (name, parts) => void (await target.put(name, parts).then(() => fault(name)))
    await t.rejects(write({ ...target, put }, { volumes }), expected)
    t.same([...target.objects.keys()], before)
  }
  function* aborting() {
    stop.abort()
    yield* []
  }
  await t.rejects(write(target, { volumes: { aborting }, signal: stop.signal }), { code: 'ERR_SKEIN_ABORTED' })
  t.same([...target.objects.keys()], before)
})

t.test('a slow target applies backpressure to the reader', async (t) => {
  const target = memoryTarget()
  let [running, most] = [0, 0]
  const uploads = new EventEmitter()
  const overlapped = once(uploads, 'overlap')
  const put: ObjectStore['put'] = async (name, parts) => {
    most = Math.max(most, ++running)
    if (running === 2) uploads.emit('overlap')
    // The head is written before any other object, so nothing can overlap it.
    if (!name.endsWith(headName)) await overlapped
    // No event shows that a third upload does not start. A slow machine can only miss one, and cannot fail the test.
    await sleep(100)
    running--
    await target.put(name, parts)
  }
  await write({ ...target, put }, { volumes: Object.fromEntries([...'abcdefgh'].map((name) => [name, rows])) })
  t.equal(most, 2)
})

t.test('if clusters share a prefix, the key or the chain of restores selects the backup, or else the caller must', async (t) => {
  const target = memoryTarget()
  const [a, b, c] = ['a', 'b', 'c'].map((letter) => letter.repeat(12)) as [string, string, string]
  // `origin` is the cluster from whose backup this one was restored.
  await write(target, { cluster: a })
  const restored = (await write(target, { cluster: b, origin: a })).manifest.run
  await write(target, { cluster: c, key: { ...key, key: Buffer.alloc(32, 3) } })
  t.equal((await openRun(target, { key })).name, restored)
  const other = (await write(target, { cluster: c })).manifest.run
  await t.rejects(openRun(target, { key }), { code: 'ERR_SKEIN_AMBIGUOUS', detail: { candidates: [other, restored] } })
})

t.test('a clone is not treated as the successor of a cluster that still writes backups', async (t) => {
  const target = memoryTarget()
  const [shop, clone] = [{ cluster: 'a'.repeat(12) }, { cluster: 'b'.repeat(12), origin: 'a'.repeat(12) }]
  await write(target, clone)
  const candidates = [(await write(target, shop)).manifest.run, (await write(target, clone)).manifest.run].reverse()
  await t.rejects(openRun(target, { key }), { code: 'ERR_SKEIN_AMBIGUOUS', detail: { candidates } })
})

t.test("using the old cluster's backup gives a warning if its successor has only incomplete backups", async (t) => {
  const target = memoryTarget()
  const { run: name, cluster: origin } = (await write(target, { volumes })).manifest
  const down = () => {
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'h2 is down', { what: 'transfer' })
  }
  const { run } = (await write(target, { cluster: 'b'.repeat(12), origin, volumes: { ...volumes, down } })).manifest
  t.match(await verifyRun(target, { key }), { name, warnings: [`the newer backup ${run} is incomplete`] })
})

t.test('a backup that is removed during verification is not marked as damaged', async (t) => {
  for (const before of ['head', 'manifest-3', '00000002']) {
    const target = memoryTarget()
    await write(target, { volumes })
    const get: ObjectStore['get'] = (name) => {
      if (name.endsWith(before)) target.objects.clear()
      return target.get(name)
    }
    await t.rejects(verifyRun({ ...target, get }, { key }), { code: 'ERR_SKEIN_NOT_FOUND' })
    t.same(await statesOf(target), [], 'no damage marker is left in the target')
  }
})
