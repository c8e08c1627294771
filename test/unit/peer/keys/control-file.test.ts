/**
 * Tests when `ControlFile` rewrites `control.json`, the file in a peer's data directory that gives local clients an address and a
 * certificate to connect with.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { TestAuthority } from '../../../../lib/lab/testing/test-authority.js'
import type { StateDir } from '../../../../lib/peer/directory/state-dir.js'
import { ControlFile } from '../../../../lib/peer/keys/control-file.js'
import { certificateLifetimes, formatKeyString, type OwnCertificate } from '../../../../lib/protocol/security/index.js'
import { SetClock } from '../../base/set-clock.js'

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000]

const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

t.test('a control file that is not yet valid is rewritten at intervals until the clock is corrected', async (t) => {
  const authority = await TestAuthority.make()
  const startMs = Date.now()
  const clock = new SetClock({ wallStartMs: startMs })
  const path = t.testdir()
  let [issued, issuerAheadMs, last] = [0, 10 * dayMs, '']
  const file = new ControlFile({
    dir: { path } as StateDir,
    clock,
    logger: silentLogger,
    isSealed: false,
    newestRoot: () => authority.trust.roots[0],
    issue: async () => {
      issued++
      const issuedMs = startMs + clock.now() + issuerAheadMs
      const { own } = authority.credentials('app', 'member000001', { issuedMs }).state
      const key = { own: own as OwnCertificate, trust: authority.trust, addresses: ['here:1'] }
      last = formatKeyString(key)
      return key
    },
  })
  await file.start()
  t.ok(existsSync(join(path, 'control.json')))
  /** Disk writes take real time. A check during a write does nothing. */
  const check = async (): Promise<void> => {
    clock.advance(5_000)
    await tick()
  }
  for (let passed = 0; passed < 10 * minuteMs; passed += 5_000) await check()
  t.ok(issued > 1 && issued <= 11, `${issued} in ten minutes`)
  issuerAheadMs = 0
  const before = issued
  while (issued === before) await check()
  for (let passed = 0; passed < hourMs; passed += 5_000) await check()
  t.equal(issued, before + 1, `and then not before half of ${certificateLifetimes.nodeMs / hourMs} hours is over`)
  while (!readFileSync(join(path, 'control.json'), 'utf8').includes(last)) await tick()
  await file.stop()
  t.notOk(existsSync(join(path, 'control.json')))
})

t.test('a new root causes an immediate rewrite, retried until a certificate from that root is issued', async (t) => {
  const [before, after] = [await TestAuthority.make(), await TestAuthority.make()]
  const clock = new SetClock({ wallStartMs: Date.now() })
  const path = t.testdir()
  let [newest, issuing, issued, last] = [before, before, 0, '']
  const file = new ControlFile({
    dir: { path } as StateDir,
    clock,
    logger: silentLogger,
    isSealed: false,
    newestRoot: () => newest.trust.roots[0],
    issue: async () => {
      issued++
      const { own } = issuing.credentials('app', 'member000001').state
      const key = { own: own as OwnCertificate, trust: issuing.trust, addresses: ['here:1'] }
      last = formatKeyString(key)
      return key
    },
  })
  const until = async (count: number): Promise<void> => {
    while (issued < count) await tick()
  }
  file.check()
  t.equal(issued, 0, 'not before it is started')
  await file.start()
  file.check()
  t.equal(issued, 1)
  newest = after
  file.check()
  await until(2)
  // No certificate from the new root is available yet.
  while (issued < 3) {
    clock.advance(5_000)
    await tick()
  }
  issuing = after
  const tried = issued
  while (issued === tried) {
    clock.advance(5_000)
    await tick()
  }
  while (!readFileSync(join(path, 'control.json'), 'utf8').includes(last)) await tick()
  const settled = issued
  for (let checks = 0; checks < 20; checks++) {
    clock.advance(5_000)
    await tick()
  }
  t.equal(issued, settled, 'no more certificates are issued after that')
  await file.stop()
})
