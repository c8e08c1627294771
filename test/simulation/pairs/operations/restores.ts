/**
 * Operations for the pairwise tests that replace a volume's data from a snapshot (a copy) or an imported archive. The simulated
 * cluster models a volume's content as one number.
 *
 * `transfer` wraps a volume call as a command. `operator.give` issues a command, `run` also waits for it, and `insist` retries a
 * call until it succeeds. `follow` runs the overlapping operation (`meanwhile`) while a command is in progress.
 */
import { isFinalPhase } from '../../../../lib/model/data/transfer.js'
import type { SpareCopy, TransferCall, VolumeTransfer } from '../../../../lib/protocol/contract/data/transfers.js'
import { archiveOf } from '../../drill/simulated/uploads.js'
import type { IssuedCommand } from '../simulation/operator.js'
import { names } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import { follow, type Operation } from './operation.js'
import { transfer } from './relocations.js'

export const restores = {
  restore: {
    methods: ['volumes.restore'],
    shape: 'named-volume',
    async play(sim, meanwhile) {
      await sim.operator.run({ label: 'copy', ...transfer(sim, (call) => sim.cluster.volumes.copy(names.volume, call)) })
      await follow(sim, await restoreNewest(sim, 'copy'), meanwhile)
    },
  },
  import: {
    methods: ['volumes.upload', 'volumes.feed'],
    shape: 'named-volume',
    play: async (sim, meanwhile) => follow(sim, await importArchive(sim), meanwhile),
  },
  /** Restores the `undo` snapshot, which holds the data that the import replaced. */
  'undo-import': {
    methods: ['volumes.restore'],
    shape: 'named-volume',
    async play(sim, meanwhile) {
      await waitBriefly(sim, await importArchive(sim))
      await follow(sim, await restoreNewest(sim, 'undo'), meanwhile)
    },
  },
  'cancel-import': {
    methods: ['volumes.cancel'],
    shape: 'named-volume',
    async play(sim, meanwhile) {
      const {
        operator,
        cluster: { volumes },
      } = sim
      const { isAccepted, ended } = await importArchive(sim)
      // The import may have finished already, and the cancellation would then hit a scheduled snapshot.
      const imports = async () =>
        (await operator.insist(() => volumes.transfers())).items.filter(
          ({ kind, phase }) => kind === 'restore' && !isFinalPhase(phase),
        )
      // Wait until the import has reached the step (leg) in which it writes the volume.
      if (isAccepted) await sim.within(timeoutMs, async () => (await imports()).some(({ leg }) => leg === 'write'))
      const isOpen = isAccepted && (await imports()).length > 0
      if (isOpen) sim.ledger.cancelledAtMs = sim.time.nowMs
      const cancelled = isOpen && operator.run({ label: 'cancel', write: () => volumes.cancel(names.volume) })
      await meanwhile()
      await Promise.all([cancelled, ended])
    },
  },
} satisfies Record<string, Operation>

/** Limits the waits, because the enclosing operation may block the task until this operation has ended. */
const timeoutMs = 20_000

function waitBriefly(sim: PairSimulation, { ended }: IssuedCommand): Promise<unknown> {
  return Promise.race([ended, sim.sleep(timeoutMs)])
}

function importArchive(sim: PairSimulation): Promise<IssuedCommand> {
  const content = sim.serial()
  return replaceData(sim, 'import', content, (call) =>
    sim.cluster.volumes.import(names.volume, archiveOf(content), { ...call, force: true }),
  )
}

async function restoreNewest(sim: PairSimulation, kind: SpareCopy['kind']): Promise<IssuedCommand> {
  const { volumes } = sim.cluster
  const copy = (await sim.operator.insist(() => volumes.copies())).items.find(
    (each) => each.kind === kind && each.volumes.includes(names.volume),
  )?.id
  const [content] = contentsOf(sim, `skein-copy-${copy}`)
  if (content === undefined) return { isAccepted: false, ended: Promise.resolve(undefined) }
  return await replaceData(sim, `restore the ${kind}`, content, (call) =>
    volumes.restore(names.volume, { ...call, copy, force: true }),
  )
}

/**
 * Issues a restore or import. If it reports success, the volume must hold `content`, unless a container has already started on
 * it: that rewrites the content, and removes it from `restored`.
 */
function replaceData(
  sim: PairSimulation,
  label: string,
  content: number,
  run: (call: TransferCall) => Promise<VolumeTransfer>,
): Promise<IssuedCommand> {
  const { restored } = sim.checker.data
  restored.add(content)
  sim.ledger.replacedDataAtMs = sim.time.nowMs
  const contradiction = () =>
    restored.has(content) && !contentsOf(sim, names.volume).includes(content) ? { text: 'the volume has other data' } : undefined
  return sim.operator.give({ label, replacesTasks: true, ...transfer(sim, run), contradiction })
}

function contentsOf({ hosts }: PairSimulation, volume: string): readonly number[] {
  return hosts.flatMap(({ engine }) => engine.data.get(volume)?.content ?? [])
}
