/**
 * Operations for the pairwise tests that move tasks or volume data between simulated hosts. `operator.give` issues a command, and
 * `follow` runs the overlapping operation (`meanwhile`) while that command is in progress. The `ledger` and `outages` record what
 * was done, so that the checkers can tolerate its unavoidable effects.
 */

import { isSkeinError } from '../../../../lib/base/errors.js'
import { isFinalPhase } from '../../../../lib/model/data/transfer.js'
import type { TransferCall, VolumeTransfer } from '../../../../lib/protocol/contract/data/transfers.js'
import { type HostName, hostAfter } from '../../drill/steps.js'
import { names } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import { awaitRecovery } from './faults.js'
import { follow, type Operation } from './operation.js'

/** Another operation may delay a drain until its timeout, and an open stream for 30 s more. */
const drainMsMax = 90_000

export const relocations = {
  drain: {
    methods: ['nodes.availability'],
    async play(sim, meanwhile) {
      const {
        operator,
        outages,
        cluster,
        firstHost: { name, engine },
      } = sim
      const end = outages.begin(name, 'drain')
      // The checkers tolerate a stranded task or data that stays behind only after the cluster has refused the drain.
      const write = () =>
        cluster.nodes.drain(name).catch((error: unknown) => {
          if (!isSkeinError(error, 'ERR_SKEIN_PRECONDITION') || !/^(?:stranded|data-left)$/.test(error.detail.reason ?? ''))
            throw error
          outages.forced.add(name)
          return cluster.nodes.drain(name, { force: true })
        })
      const issued = await operator.give({ label: `drain ${name}`, replacesTasks: true, write })
      await follow(sim, issued, meanwhile)
      await sim.within(10_000, () => engine.containers.size === 0)
      // An overlapping drain of the same host reactivates it when it finishes, which ends this drain too.
      const isOver = async (): Promise<boolean> =>
        !sim.running().some((each) => engine.containers.has(each)) ||
        (await operator.insist(() => cluster.nodes.get(name))).availability !== 'drain'
      if (!(await sim.within(sim.ledger.hasOverlap ? drainMsMax : 0, isOver)))
        sim.checker.finds({ promise: 'due', text: `a task stays on the drained host ${name}` })
      sim.record(`$ activate ${name}`)
      await operator.insist(() => cluster.nodes.activate(name))
      end()
    },
  },
  /** Moves all volumes away from the host of the service's first task. */
  evacuate: {
    methods: ['volumes.evacuate'],
    shape: 'image-volume',
    async play(sim, meanwhile) {
      const { operator, ledger, terminal, firstHost } = sim
      ledger.replacedDataAtMs = sim.time.nowMs
      const head = () => ({ requestId: `evacuate${sim.serial()}`, deadlineMs: 60_000 })
      const write = () => terminal.caller.call('volumes.evacuate', { node: firstHost.name }, head())
      const isMoving = async () =>
        (await operator.insist(() => sim.cluster.volumes.transfers())).items.some(({ phase }) => !isFinalPhase(phase))
      const wait = () => sim.within(drainMsMax, async () => !(await isMoving()))
      await follow(
        sim,
        await operator.give({ label: `move the volumes of ${firstHost.name}`, replacesTasks: true, write, wait }),
        meanwhile,
      )
    },
  },
  'shut-down': {
    methods: ['nodes.shutdown'],
    async play(sim, meanwhile) {
      const { ledger, setting, hosts, firstHost: host } = sim
      // Only one host reboots at a time, because a second would break the quorum.
      if (ledger.rebooting !== undefined || hosts.some(({ peer }) => !peer?.isServing)) return await meanwhile()
      const reboot = async (): Promise<void> => {
        sim.record(`$ reboot ${host.name}`)
        ledger.rebooting = host.name
        ledger.changedTasksAtMs = sim.time.nowMs
        const end = sim.outages.begin(host.name, 'reboot')
        // A task that a scale-down has removed still runs for a moment.
        const view = host.peer?.manager.store.view()
        const serving = sim.serving().filter(({ task }) => view?.taskById(task)?.desired === 'running')
        // Downtime is unavoidable if the task must wait for its volume, or if no other task serves.
        ledger.replacesLoneTask ||= setting.shape === 'named-volume' || serving.length <= 1
        await host.peer?.drainForShutdown()
        // `stopPeer` and `cutPower` each return the function that undoes them.
        const allowPeer = await host.stopPeer('stop-tasks')
        const boot = host.cutPower()
        allowPeer()
        await sim.sleep(3_000)
        boot()
        await awaitRecovery(sim)
        end()
        ledger.rebooting = undefined
      }
      await Promise.all([reboot(), sim.sleep(100).then(meanwhile)])
    },
  },
  /** The set-up `crowd` starts all tasks on one host, so there is something to rebalance. */
  rebalance: {
    methods: ['services.rebalance'],
    needs: ['crowd'],
    async play(sim, meanwhile) {
      const write = () => sim.cluster.services.rebalance(names.service)
      await follow(sim, await sim.operator.give({ label: 'rebalance', write }), meanwhile)
    },
  },
  move: {
    methods: ['volumes.move'],
    shape: 'named-volume',
    async play(sim, meanwhile) {
      const to = hostAfter(sim.hosts.find(({ engine }) => engine.data.has(names.volume))?.name)
      sim.ledger.replacedDataAtMs = sim.time.nowMs
      const command = transfer(sim, (call) => sim.cluster.volumes.move(names.volume, to, call))
      await follow(
        sim,
        await sim.operator.give({ label: `move to ${to}`, target: to, replacesTasks: true, ...command }),
        meanwhile,
      )
    },
  },
  /** Takes a snapshot of the volume. */
  copy: {
    methods: ['volumes.copy'],
    shape: 'named-volume',
    async play(sim, meanwhile) {
      const { ended } = await sim.operator.give({
        label: 'copy',
        ...transfer(sim, (call) => sim.cluster.volumes.copy(names.volume, call)),
      })
      await meanwhile()
      await ended
    },
  },
} satisfies Record<string, Operation>

export interface StartedTransfer {
  readonly ended: Promise<unknown>
  readonly to: string
}

/** Wraps a volume move, snapshot or restore as an operator command, which counts as acknowledged at its first progress event. */
export function transfer(sim: PairSimulation, run: (call: TransferCall) => Promise<VolumeTransfer>) {
  return {
    async write(): Promise<StartedTransfer> {
      const begun = Promise.withResolvers<VolumeTransfer>()
      const ended = run({ wait: true, onProgress: begun.resolve })
      return { ended, to: (await Promise.race([begun.promise, ended])).to }
    },
    wait: ({ ended }: StartedTransfer) => ended,
    // Called after a reported success. Returns evidence to the contrary, if there is any.
    contradiction: ({ to }: StartedTransfer) =>
      sim.host(to as HostName).engine.data.size > 0 ? undefined : { text: `${to} has no data` },
  }
}
