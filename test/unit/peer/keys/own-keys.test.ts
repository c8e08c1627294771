/**
 * Tests `OwnKeys`, which holds a peer's key pair, certificate and trusted roots, and saves them in its data directory.
 * `certified` installs a renewed certificate, which is held back from other peers until it is on disk.
 */
import { mkdirSync, rmdirSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { TestAuthority } from '../../../../lib/lab/testing/test-authority.js'
import { OwnKeys } from '../../../../lib/peer/keys/own-keys.js'
import type { RenewResponse } from '../../../../lib/protocol/contract/peers/join.js'
import { KeyStore, makeKeyPair, type OwnCertificate } from '../../../../lib/protocol/security/index.js'
import { SetClock } from '../../base/set-clock.js'

const authority = await TestAuthority.make()

function responseOf(certificate: Uint8Array, version: number): RenewResponse {
  const { trust } = authority
  return { certificate, trust, role: 'worker', raftId: undefined, dataKey: undefined, was: 'worker', version }
}

/** The keys of a worker whose new certificate could not be saved. Writes fail until `clear` is called. */
async function withUnsavedCertificate(t: Test) {
  const dir = t.testdir()
  const clock = new SetClock({ wallStartMs: Date.now() })
  const { trust } = authority
  const stored = { keys: await makeKeyPair(), certificate: undefined, trust, dataKey: undefined, founding: undefined }
  const own = new OwnKeys(stored, new KeyStore(dir), clock)
  await own.save()
  own.start()
  const { certificate, keys } = authority.credentials('worker', 'worker000001').state.own as OwnCertificate
  // A directory at the temporary file's path makes every save fail.
  const inTheWay = join(dir, 'keys.json.tmp')
  mkdirSync(inTheWay)
  const response = responseOf(certificate, 1)
  let presentedCount = 0
  const onPresented = (): void => {
    presentedCount++
  }
  await t.rejects(own.certified(keys, response, onPresented), { code: 'ERR_SKEIN_DIR_UNUSABLE' })
  const onDisk = async (): Promise<boolean> => {
    const found = (await new KeyStore(dir).read(undefined))?.certificate
    return found !== undefined && Buffer.compare(found, certificate) === 0
  }
  return { own, clock, onDisk, clear: () => rmdirSync(inTheWay), timesPresented: () => presentedCount }
}

t.test('keys that could not be saved are saved as soon as there is space', async (t) => {
  const { own, clock, onDisk, clear, timesPresented } = await withUnsavedCertificate(t)
  t.notOk(await onDisk())
  t.ok(own.isHeldBack)
  t.same([own.credentials.certificate, timesPresented()], [undefined, 0], 'not presented before it is saved')
  clear()
  while (!(await onDisk())) {
    clock.advance(1_000)
    await new Promise((resolve) => setImmediate(resolve))
  }
  await own.stop()
  t.notOk(own.isHeldBack)
  t.equal(own.credentials.role, 'worker')
  t.equal(timesPresented(), 1)
})

t.test('unsaved keys are saved when the peer stops', async (t) => {
  const { own, onDisk, clear } = await withUnsavedCertificate(t)
  clear()
  await own.stop()
  t.ok(await onDisk())
})

t.test('a worker refuses a removed node and names the remedy', async (t) => {
  const stored = {
    keys: await makeKeyPair(),
    certificate: undefined,
    trust: authority.trust,
    dataKey: undefined,
    founding: undefined,
  }
  const own = new OwnKeys({ ...stored, removed: ['gone'] }, undefined, new SetClock({ wallStartMs: 0 }))
  t.match(own.admit('gone'), { code: 'ERR_SKEIN_REMOVED', message: /removed .*; join again with an empty directory/ })
  t.equal(own.admit('other'), undefined)
})

t.test('a delayed renewal answer does not undo a newer root update', async (t) => {
  const { trust } = authority
  const own = new OwnKeys(
    { keys: await makeKeyPair(), certificate: undefined, trust, dataKey: undefined, founding: undefined },
    undefined,
    new SetClock({ wallStartMs: Date.now() }),
  )
  const later = { ...trust, crosses: [new Uint8Array(3)] }
  // An update of the trusted roots arrives with version 11. A renewal may replace them only if its version is not older.
  t.ok(own.learn({ trust: later, removed: [], demoted: [], called: [], keyring: undefined, version: 11 }))
  const { certificate, keys } = authority.credentials('worker', 'worker000001').state.own as OwnCertificate
  const response = responseOf(certificate, 10)
  await own.certified(keys, response)
  t.same(own.credentials.state.trust, later)
  t.same(own.certificate, certificate)
  await own.certified(keys, { ...response, version: 12 })
  t.same(own.credentials.state.trust, trust)
})

t.test('stop waits for the pending write, so that another process can use the directory', async (t) => {
  const { trust } = authority
  const stored = { keys: await makeKeyPair(), certificate: undefined, trust, dataKey: undefined, founding: undefined }
  let written = 0
  const write = async (): Promise<void> => {
    await new Promise((resolve) => setTimeout(resolve, 20))
    written++
  }
  const own = new OwnKeys(stored, { seals: false, write } as unknown as KeyStore, new SetClock({ wallStartMs: Date.now() }))
  void own.save()
  await own.stop()
  t.equal(written, 1)
})
