/** Operations that replace the data of the volume. */
import { isFinalPhase } from '../../../lib/model/data/transfer.js'
import type { SpareCopy, TransferCall, VolumeTransfer } from '../../../lib/protocol/contract/data/transfers.js'
import { archiveOf } from '../../drill/simulated/uploads.js'
import type { Given } from '../world/operator.js'
import { names } from '../world/shapes.js'
import type { World } from '../world/world.js'
import { follow, type Operation } from './operation.js'
import { transfer } from './places.js'

export const restores = {
  restore: {
    verbs: ['volumes.restore'],
    shape: 'named-volume',
    async play(world, meanwhile) {
      await world.operator.run({ words: 'copy', ...transfer(world, (call) => world.cluster.volumes.copy(names.volume, call)) })
      await follow(world, await restoreNewest(world, 'copy'), meanwhile)
    },
  },
  import: {
    verbs: ['volumes.upload', 'volumes.feed'],
    shape: 'named-volume',
    play: async (world, meanwhile) => follow(world, await importArchive(world), meanwhile),
  },
  'undo-import': {
    verbs: ['volumes.restore'],
    shape: 'named-volume',
    async play(world, meanwhile) {
      await waitBriefly(world, await importArchive(world))
      await follow(world, await restoreNewest(world, 'undo'), meanwhile)
    },
  },
  'cancel-import': {
    verbs: ['volumes.cancel'],
    shape: 'named-volume',
    async play(world, meanwhile) {
      const {
        operator,
        cluster: { volumes },
      } = world
      const { isAccepted, ended } = await importArchive(world)
      // The import may be over already, and a cancellation would then hit a scheduled copy.
      const imports = async () =>
        (await operator.insist(() => volumes.transfers())).items.filter(
          ({ kind, phase }) => kind === 'restore' && !isFinalPhase(phase),
        )
      if (isAccepted) await world.within(patienceMs, async () => (await imports()).some(({ leg }) => leg === 'write'))
      const isOpen = isAccepted && (await imports()).length > 0
      if (isOpen) world.ledger.cancelledAtMs = world.time.nowMs
      const cancelled = isOpen && operator.run({ words: 'cancel', write: () => volumes.cancel(names.volume) })
      await meanwhile()
      await Promise.all([cancelled, ended])
    },
  },
} satisfies Record<string, Operation>

/** An enclosing operation may hold the task up until this operation has ended. */
const patienceMs = 20_000

function waitBriefly(world: World, { ended }: Given): Promise<unknown> {
  return Promise.race([ended, world.sleep(patienceMs)])
}

function importArchive(world: World): Promise<Given> {
  const content = world.serial()
  return replace(world, 'import', content, (call) =>
    world.cluster.volumes.import(names.volume, archiveOf(content), { ...call, force: true }),
  )
}

async function restoreNewest(world: World, kind: SpareCopy['kind']): Promise<Given> {
  const { volumes } = world.cluster
  const copy = (await world.operator.insist(() => volumes.copies())).items.find(
    (each) => each.kind === kind && each.volumes.includes(names.volume),
  )?.id
  const [content] = contentsOf(world, `skein-copy-${copy}`)
  if (content === undefined) return { isAccepted: false, ended: Promise.resolve(undefined) }
  return await replace(world, `restore the ${kind}`, content, (call) =>
    volumes.restore(names.volume, { ...call, copy, force: true }),
  )
}

function replace(
  world: World,
  words: string,
  content: number,
  run: (call: TransferCall) => Promise<VolumeTransfer>,
): Promise<Given> {
  const { restored } = world.judge.data
  restored.add(content)
  world.ledger.replacedDataAtMs = world.time.nowMs
  const doubt = () =>
    restored.has(content) && !contentsOf(world, names.volume).includes(content)
      ? { text: 'the volume has other data' }
      : undefined
  return world.operator.give({ words, replacesTasks: true, ...transfer(world, run), doubt })
}

function contentsOf({ hosts }: World, volume: string): readonly number[] {
  return hosts.flatMap(({ engine }) => engine.data.get(volume)?.content ?? [])
}
