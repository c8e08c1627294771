/**
 * Tests that commands which are encrypted (sealed) as one batch behave as if each had been encrypted alone. Each command still
 * has its own Raft entry, and the entries after the first are continuations that cannot be decrypted (opened) without it.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import { encode } from '../../../../../lib/base/wire/codec.js'
import { EncryptedMachine } from '../../../../../lib/control/manager/replica/encrypted-machine.js'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import { LogSealing, makeSealKey, RecordSealer } from '../../../../../lib/protocol/security/index.js'
import { encodeCommand } from '../../../../../lib/protocol/store/command-codec.js'
import { Store } from '../../../../../lib/protocol/store/store.js'
import { put } from '../../../protocol/store/harness.js'
import { Cluster, voters } from '../../../raft/runner/cluster.js'

const sealing = { cluster: 'cluster00001', dataKey: makeSealKey() }
const corrupt = { code: 'ERR_SKEIN_CORRUPT' }

t.test('each entry decrypts to its own command, wherever new leaders truncate the batches', async (t) => {
  // One batch for each leader: its commands, and how many of their entries stay in the log when the next leader takes over.
  const batches = fc.array(fc.tuple(fc.array(fc.jsonValue().map(encode), { minLength: 1 }), fc.nat(12)))
  const property = fc.property(batches, (all) => {
    const [leader, follower] = [new LogSealing(sealing), new LogSealing(sealing)]
    let index = 0
    return all.every(([commands, retained], term) => {
      const isFree = !follower.isMidBatch(++index) // a leader's first entry is empty
      const opens = (entry: Uint8Array, at: number): boolean => {
        index++
        const isSame = [leader, follower].every((log) => Buffer.compare(log.open(entry, index, term), commands[at]!) === 0)
        return isSame && follower.isMidBatch(index) === at < commands.length - 1
      }
      return isFree && leader.sealBatch(commands).slice(0, retained).every(opens)
    })
  })
  await t.resolves(fc.assert(property, { seed: 1 }))
})

t.test('a damaged batch, and a continuation that does not follow its batch, are refused', async (t) => {
  const [first, next] = new LogSealing(sealing).sealBatch(['first secret', 'second secret'].map(encode)) as [Buffer, Buffer]
  t.notOk(first.includes('secret'))
  const log = new LogSealing(sealing)
  for (const [at, byte] of first.entries()) if (at > 0) t.throws(() => log.open(first.with(at, byte ^ 1), 1, 1), corrupt)
  t.throws(() => log.open(next, 2, 1), corrupt, 'without the first entry')
  log.open(first, 1, 1)
  t.throws(() => log.open(next, 3, 1), corrupt, 'after a gap')
  t.throws(() => log.open(next, 2, 2), corrupt, 'in another term')
  log.open(next, 2, 1)
  t.throws(() => log.open(next, 3, 1), corrupt, 'past the end')
})

t.test('a snapshot waits for the end of a batch, so that a restart finds every command', async (t) => {
  const cluster = await Cluster.create()
  t.teardown(() => cluster.end())
  const start = async () => {
    const store = await Store.open({ clock: new ManualClock(), random: seededRandom(1) })
    const stateMachine = new EncryptedMachine(store, new LogSealing(sealing), new RecordSealer('snapshots', sealing))
    const { runner } = await cluster.start(1, { stateMachine, bootstrap: voters(1) })
    await cluster.leader()
    return { store, runner }
  }
  const keys = ['a', 'b', 'c']
  const commands = keys.map((key) => encodeCommand({ requestId: key, atMs: 1, by: 'client', ops: [put(key, key)] }))
  const [first, ...rest] = new LogSealing(sealing).sealBatch(commands)
  const { store, runner } = await start()
  await runner.propose(first as Uint8Array)
  t.equal(store.view().key('b'), undefined, 'a command takes effect only with its own entry')
  const taken = runner.snapshot()
  for (const entry of rest) await runner.propose(entry)
  t.equal(await taken, store.view().key('c')?.version)
  await cluster.kill(1)
  const found = [...(await start()).store.view().keys('')]
  t.same(found, [...store.view().keys('')])
})
