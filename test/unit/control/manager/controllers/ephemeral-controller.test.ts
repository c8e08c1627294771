/**
 * Tests the leader's controller that removes the records of ephemeral workers (those without a data directory) once they have
 * been down for `downListedMs`, a day. `silence` is how long this leader has had no contact with a node.
 */
import t from 'tap'
import { silentLogger } from '../../../../../lib/base/logger.js'
import { downListedMs, ephemeralController } from '../../../../../lib/control/manager/controllers/ephemeral-controller.js'
import type { Op } from '../../../../../lib/protocol/store/command.js'
import { found, newestLevel, openHarness } from '../../../protocol/store/harness.js'

const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** The operations that create a worker, record its certificate and mark it down. */
const worker = (id: string, isEphemeral: boolean): Op[] => [
  {
    op: 'node.create',
    id,
    name: id,
    role: 'worker',
    availability: 'active',
    labels: {},
    address: '',
    raftId: undefined,
    isEphemeral,
  },
  { op: 'node.certify', id, key: 'key', root: 'root', notAfterMs: 1 },
  { op: 'node.status', id, state: 'down', message: '' },
]

t.test('a node restored from a backup is kept, so that it gets its labels when it joins', async (t) => {
  const { store, clock, submit } = await openHarness()
  // A restored record has no certificate, so leave that operation out.
  const [create, , status] = worker('node00000001', true) as [Op, Op, Op]
  await submit(found, newestLevel, create, status)
  const controller = ephemeralController({ store, clock, logger: silentLogger, silence: () => 2 * downListedMs })
  controller.start()
  clock.advance(2 * downListedMs)
  await tick()
  t.equal([...store.view().nodes()].length, 1)
  await controller.stop()
})

t.test('ephemeral workers are forgotten a day after they went down, whatever fails meanwhile', async (t) => {
  const { store, clock, submit } = await openHarness()
  await submit(found, newestLevel, ...worker('node00000001', true), ...worker('node00000002', false))
  const names = (): string[] => [...store.view().nodes()].map(({ name }) => name)
  let failures = 1
  let silenceMs = downListedMs
  const controller = ephemeralController({
    store: {
      time: store.time,
      onChange: (listener) => store.onChange(listener),
      view: () => store.view(),
      submit: async (ops, options) => {
        if (failures-- > 0) throw new Error('no quorum')
        return await store.submit(ops, options)
      },
    },
    clock,
    logger: silentLogger,
    silence: () => silenceMs,
  })
  controller.start()
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms)
    await tick()
  }
  await pass(downListedMs - 1)
  t.equal(names().length, 2)
  silenceMs = 60_000
  await pass(600_000)
  t.equal(names().length, 2, 'the wall clock jumped: this leader heard them a minute ago')
  silenceMs = downListedMs
  await pass(600_000)
  t.equal(names().length, 2, 'the first attempt to remove it failed')
  await pass(600_000)
  t.same(names(), ['node00000002'])
  await submit(...worker('node00000003', true))
  await controller.stop()
  await pass(2 * downListedMs)
  t.equal(names().length, 2, 'a stopped controller removes nothing')
})

t.test('setting the wall clock back by a year does not keep dead workers for a year', async (t) => {
  const { store, clock, submit } = await openHarness()
  await submit(found, newestLevel, ...worker('node00000001', true))
  const correctedMs = clock.wallMs() - 365 * downListedMs
  clock.wallMs = () => correctedMs + clock.now()
  clock.advance(downListedMs)
  const controller = ephemeralController({ store, clock, logger: silentLogger, silence: () => downListedMs })
  controller.start()
  await controller.stop()
  t.same([...store.view().nodes()], [])
})
