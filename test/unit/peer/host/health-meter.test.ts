/**
 * Tests `HealthMeter`, which samples a node's health: the time that Raft log syncs take, free disk space, whether UDP works, and
 * when its certificate expires.
 */
import t from 'tap'
import { HealthMeter } from '../../../../lib/peer/host/health-meter.js'
import { freeDiskBytes } from '../../../../lib/peer/host/system-info.js'

t.test('the meter reports recent log sync times only while there is a log', async (t) => {
  // The log's cumulative sync statistics, in seconds. `syncMs` is a moving average that gives new writes a weight of 0.3.
  let syncs: { count: number; sum: number; max: number } | undefined = { count: 0, sum: 0, max: 0 }
  const health = new HealthMeter({
    writeAgeMs: () => 0,
    diskFreeBytes: async () => undefined,
    syncSeconds: () => syncs,
    datagrams: () => undefined,
    certificate: () => undefined,
  })
  t.same(health.sample(), {}, 'nothing was written')
  syncs = { count: 10, sum: 0.02, max: 0.01 }
  t.equal(health.sample().syncMs, 2)
  t.equal(health.sample().syncMs, 2, 'no write since')
  syncs = { count: 11, sum: 1.02, max: 1 }
  t.equal(health.sample().syncMs, 302, 'one slow write counts for three tenths')
  syncs = { count: 1, sum: 0.002, max: 0.002 }
  t.ok((health.sample().syncMs ?? 0) < 302, 'a log that was opened anew counts from its beginning')
  syncs = undefined
  t.same(health.sample(), {}, 'a demoted manager has no log')
})

t.test('a hung disk is queried once and blocks nothing', async (t) => {
  const readings: PromiseWithResolvers<number | undefined>[] = []
  const health = new HealthMeter({
    writeAgeMs: () => 0,
    diskFreeBytes: () => {
      const reading = Promise.withResolvers<number | undefined>()
      readings.push(reading)
      return reading.promise
    },
    syncSeconds: () => undefined,
    datagrams: () => false,
    certificate: () => ({ notAfterMs: 5 }),
  })
  t.same(health.sample(), { datagrams: false, certificateEndsMs: 5 })
  for (let count = 0; count < 8; count++) health.sample()
  t.equal(readings.length, 1)
  readings[0]?.resolve(7)
  await readings[0]?.promise
  t.equal(health.sample().diskFreeBytes, 7)
  t.equal(readings.length, 1, 'only every fifth sample queries the disk')
  health.sample()
  t.equal(readings.length, 2)
})

t.test('freeDiskBytes returns the free space of a directory, and undefined for a missing path', async (t) => {
  const dir = t.testdir()
  t.ok(((await freeDiskBytes(dir)) ?? -1) >= 0)
  t.equal(await freeDiskBytes(`${dir}/gone`), undefined)
})
