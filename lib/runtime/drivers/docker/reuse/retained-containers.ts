/**
 * Reuses containers in Compose mode, so that their files survive a restart, as with Docker Compose. When a task ends, its
 * container is stopped and retained on the node. The next task with the same slot (replica number) and key (the leader's digest
 * of the container's settings) claims it and starts it again. It is removed when the leader's retention list drops it. A
 * container that cannot be reused is set aside: kept and reported, but never started.
 *
 * `rules.ts` makes the decisions; this class calls the engine and saves the records.
 */

import { randomUUID } from 'node:crypto'
import type Dockerode from 'dockerode'
import { abortable } from '../../../../base/async/abort.js'
import type { RetentionUpdate } from '../../../../model/stacks/container-reuse.js'
import { formatSubnet } from '../../../../model/traffic/subnet.js'
import type { Assigned, DriverHost } from '../../driver.js'
import { type ContainerSetup, containerName, type NetworkAttachment } from '../create-body.js'
import { ownContainer, ownContainers } from '../create-container.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import { dockerLabels, ofNode, volumeLabel } from '../labels.js'
import { readVolumes, removeContainer } from '../volume-mounts.js'
import { ContainerLedger, reportedMs } from './ledger.js'
import { type ContainerRecord, RecordFile } from './records.js'
import {
  type ContainerEndReason,
  type ContainerRun,
  decideReuse,
  historyAfter,
  isFailedRun,
  mayGetKey,
  noRuns,
  recreateAdvice,
} from './rules.js'
import { ensureStopped, type InspectedContainer, logEndOf, runOf } from './stopped-container.js'

interface RetainedParts extends Pick<DriverHost, 'node' | 'dir' | 'statusChanged'> {
  readonly engine: Engine
  /** Copies a task's log, unless that was done at its end. Never rejects. */
  copyLog(task: string): Promise<void>
}

export class RetainedContainers {
  /**
   * The records and claims, in memory. Its `released(name)` returns a promise while the container is claimed, and undefined if it
   * is free.
   */
  readonly ledger: ContainerLedger
  readonly #parts: RetainedParts
  /** A peer without a directory retains nothing. */
  readonly #file: RecordFile | undefined
  /** By name, the cleanup that is under way. No task claims the container meanwhile. These never reject. */
  readonly #cleanups = new Map<string, Promise<unknown>>()
  #opened: Promise<void> | undefined
  #needsRebuild = false
  #reported = '[]'

  constructor(parts: RetainedParts) {
    this.#parts = parts
    this.ledger = new ContainerLedger(parts.node)
    this.#file = parts.dir === undefined ? undefined : new RecordFile(parts.dir)
  }

  /**
   * Loads the records. Never rejects.
   * @param tasks The tasks that may have run before the peer restarted. Their containers are kept until the leader's list
   * arrives.
   */
  async open(tasks: readonly Assigned[] = []): Promise<void> {
    this.#opened ??= this.#file?.read().then((records) => {
      this.#needsRebuild = records === undefined
      for (const record of records ?? []) this.ledger.put(record)
      this.#reported = JSON.stringify(this.ledger.setAside())
    })
    await this.#opened
    // `mayGetKey` guesses from the spec that a task is in Compose mode. Only the leader knows for certain.
    for (const task of this.#file === undefined ? [] : tasks.filter(mayGetKey))
      if (!this.ledger.all.some((each) => each.task === task.id || each.name === containerName(task)))
        this.ledger.put(newRecord(task))
  }

  /**
   * The container that has the task's log, and the time after which its lines are this task's. Undefined if the container has
   * passed to another task.
   */
  sourceOf(task: Assigned): { readonly id: string; readonly afterMs?: number | undefined } | undefined {
    const record = this.ledger.all.findLast((each) => each.task === task.id)
    if (record !== undefined) return { id: record.name, afterMs: record.previous?.logEndMs }
    return this.ledger.get(containerName(task)) ? undefined : { id: containerName(task) }
  }

  /** The container that the task started before the peer restarted, if any. */
  async findStarted(task: Assigned): Promise<InspectedContainer | undefined> {
    const name = this.sourceOf(task)?.id
    const found = name === undefined ? undefined : await ownContainer(this.#parts.engine, this.#parts.node, name)
    // `previous` describes a reused container's run under its last task. An unchanged `StartedAt` means that this task has not
    // started it.
    const isUnstarted = found?.State.Status === 'created' || found?.State.StartedAt === this.ledger.get(name)?.previous?.startedAt
    return isUnstarted ? undefined : found
  }

  /** Gives a recovered task its container. */
  adopt(task: Assigned, networks: readonly NetworkAttachment[]): void {
    const record = this.ledger.get(this.sourceOf(task)?.id)
    if (record === undefined) return
    this.ledger.put({ networks: networksOf(networks), ...record })
    this.ledger.claim(record.name)
  }

  /** Applies the leader's retention list. Returns whether `sweep` has work to do. */
  retain(update: RetentionUpdate, type: 'complete' | 'incremental'): boolean {
    if (this.#file === undefined) return false
    return this.ledger.apply(update, type, Date.now()) || (type === 'complete' && this.ledger.all.length > 0)
  }

  /**
   * Waits until the slot's container is free and stopped, and records it as the task's. Resolves with undefined if the task needs a
   * new container. Call `release` afterwards, also after a failure.
   */
  async claim(task: Assigned, setting: ContainerSetup, signal: AbortSignal): Promise<InspectedContainer | undefined> {
    const { ledger } = this
    if (this.#needsRebuild && ledger.keyOf(task)) await this.listOthers()
    for (;;) {
      signal.throwIfAborted()
      // The task is about to start, so it no longer waits for its predecessor (`isHeld`). If that one is to keep running, there
      // is no candidate.
      const record = ledger.candidateFor({ ...task, isHeld: false })
      if (record === undefined) return undefined
      const busy = ledger.released(record.name) ?? this.#cleanups.get(record.name)
      if (busy !== undefined) await abortable(busy, signal, 'start')
      else return await this.#exclusively(record.name, () => this.#take(record, task, setting))
    }
  }

  /** Records the task's container durably. Call it just before each start. */
  async beforeStart(task: Assigned, networks: readonly NetworkAttachment[]): Promise<void> {
    const [claimed, key] = [this.ledger.claimedBy(task.id), this.ledger.keyOf(task)]
    if (this.#file === undefined || !(claimed ?? key ?? mayGetKey(task))) return
    const record = claimed ?? { ...newRecord(task), ...key }
    this.ledger.put({ ...record, networks: networksOf(networks) })
    if (claimed === undefined) this.ledger.claim(record.name)
    if (record.key !== undefined) await this.#save()
  }

  /** Advice to add to the error of a failed run, if files left in the reused container may be the cause. */
  adviceOn(task: string, run: ContainerRun): string | undefined {
    const { previous, history = noRuns } = this.ledger.claimedBy(task) ?? {}
    const isSuspect = previous !== undefined && (history.hasWorked || run.ending === 'refused')
    return isSuspect && isFailedRun(history, run) ? recreateAdvice : undefined
  }

  /**
   * Ends the task's claim. The container is kept unless it is unwanted.
   * @param ending Undefined if the engine is unreachable.
   */
  async release(task: string, ending: ContainerEndReason | undefined): Promise<void> {
    const { ledger } = this
    const record = ledger.claimedBy(task)
    if (record === undefined) return
    const { name, previous, history = noRuns } = record
    ledger.release(name)
    if (ending === undefined)
      return ledger.change(name, { history: historyAfter(history, { ending: 'stopped', exitCode: 255, lastedMs: 0 }) })
    await this.#exclusively(name, async () => {
      const found = await this.#stop(name)
      // A new container that never ran is not kept. `cancelled` means that the start was not attempted, and `refused` that it
      // failed.
      const isUnused =
        previous === undefined && (found ? found.State.Status === 'created' : ending === 'cancelled' || ending === 'refused')
      if (isUnused || ledger.isUnwanted(ledger.get(name) ?? record)) return await this.#remove(name)
      // An evicted container was killed for filling the disk. The record stays, so that the next task reports the loss.
      if (ending === 'evicted') await this.#removeFromEngine(name)
      else if (found !== undefined) ledger.change(name, { history: historyAfter(history, runOf(ending, found)) })
    })
    await this.#save()
  }

  /**
   * Renames a retained container to free its name, because a manager restored from a backup has reused its task's id. False if
   * there is no such container.
   */
  async vacate(name: string): Promise<boolean> {
    await (this.ledger.released(name) ?? this.#cleanups.get(name))
    const record = this.ledger.get(name)
    if (record === undefined) return false
    const renamed = `${name}.${randomUUID().slice(0, 8)}`
    await this.#parts.engine.call('POST', `/containers/${name}/rename`, { query: { name: renamed } })
    this.ledger.delete(name)
    this.ledger.put({ ...record, name: renamed })
    return true
  }

  /** Removes the stopped containers that keep a volume from being deleted. Their slots' next tasks report the loss. */
  async freeVolume(volume: string): Promise<void> {
    if (this.ledger.all.length === 0) return
    const query = { all: true, filters: JSON.stringify({ volume: [volume] }) }
    const users = await this.#parts.engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query })
    // Ignore the containers with a `holds` label, which exist only to protect the volume from a prune.
    const names = users.flatMap(({ Names, Labels }) => (dockerLabels.holds in Labels ? [] : (Names[0]?.slice(1) ?? '')))
    const isIdle = (name: string): boolean => {
      const record = this.ledger.get(name)
      // A container that is set aside waits for the operator, who has been told that its files are kept.
      const isSetAside = record?.setAside !== undefined && !record.isDiscarded
      return record !== undefined && !isSetAside && !this.ledger.released(name)
    }
    // If any other container uses the volume, it cannot be deleted anyway.
    for (const name of names.every(isIdle) ? names : []) {
      while (this.#cleanups.has(name)) await this.#cleanups.get(name)
      if (isIdle(name)) await this.#exclusively(name, () => this.#removeFromEngine(name))
    }
  }

  /** The node's containers that are not retained. */
  async listOthers(): Promise<readonly Dockerode.ContainerInfo[]> {
    await this.open()
    const listed = await ownContainers(this.#parts.engine, this.#parts.node)
    this.#rebuild(listed)
    return listed.filter(({ Labels }) => this.ledger.get(Labels[dockerLabels.container]) === undefined)
  }

  /** Stops the unclaimed containers, and removes the unwanted ones. */
  async sweep(records = this.ledger.all): Promise<void> {
    const outcomes = await Promise.allSettled(records.map(({ name }) => this.#tidy(name)))
    await this.#save()
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  }

  /** Stops the containers that run without a task, as after `docker start`. If there are none, it makes at most one request. */
  async stopUnclaimed(isConcerned = (_container: Pick<ContainerRecord, 'name' | 'service'>) => true): Promise<void> {
    const unclaimed = this.ledger.all.filter((each) => isConcerned(each) && !this.ledger.released(each.name))
    if (unclaimed.length === 0) return
    const query = { filters: ofNode(this.#parts.node) }
    const listed = await this.#parts.engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query })
    const running = unclaimed.filter(({ name }) => listed.some(({ Names }) => Names.includes(`/${name}`)))
    if (running.length > 0) await this.sweep(running)
  }

  /**
   * Claims the container for the task. Resolves with undefined instead, and sets it aside or discards it, if it is gone
   * (`missing`), has other volumes or generic resources than the task needs (`changed`), or has failed too often in a row
   * (`failing`).
   */
  async #take(record: ContainerRecord, task: Assigned, { mounts }: ContainerSetup): Promise<InspectedContainer | undefined> {
    const { ledger } = this
    const { engine, copyLog } = this.#parts
    const { name, service, slot } = record
    const found = await ensureStopped(engine, name)
    await copyLog(record.task)
    const earlier = (reason: string) =>
      ledger.all.find((each) => each.service === service && each.slot === slot && each.setAside?.reason === reason)
    const decision = decideReuse(record, {
      volumes: found?.Mounts.flatMap(({ Name }) => Name ?? []),
      wantedVolumes: mounts.flatMap(({ Type, Source }) => (Type === 'volume' && Source ? Source : [])),
      wantedIds: task.genericIds,
      failuresMax: ledger.retentionOf(service)?.failuresMax,
      hasSetAside: earlier('failing') !== undefined,
    })
    if (decision === 'missing') ledger.delete(earlier('missing')?.name ?? '')
    if (decision === 'discard') await this.#remove(name)
    else if (decision !== 'reuse') ledger.change(name, { setAside: { reason: decision, atMs: Date.now() } })
    if (decision !== 'reuse' || found === undefined) return undefined
    const previous = { startedAt: found.State.StartedAt, logEndMs: await logEndOf(engine, found) }
    ledger.change(name, { task: task.id, taskAtMs: ledger.keyOf(task)?.taskAtMs ?? 0, previous })
    ledger.claim(name)
    return found
  }

  async #tidy(name: string): Promise<void> {
    while (this.#cleanups.has(name)) await this.#cleanups.get(name)
    const record = this.ledger.get(name)
    if (record === undefined || this.ledger.released(name)) return
    await this.#exclusively(name, async () => {
      const found = await this.#stop(name)
      if (found !== undefined) await this.#parts.copyLog(record.task)
      const { setAside } = record
      const isOver = setAside?.reason === 'missing' ? Date.now() - setAside.atMs > reportedMs : setAside && !found
      if (isOver || this.ledger.isUnwanted(this.ledger.get(name) ?? record)) await this.#remove(name)
    })
  }

  async #stop(name: string): Promise<InspectedContainer | undefined> {
    const found = await ensureStopped(this.#parts.engine, name)
    if (found === undefined) this.ledger.change(name, { idle: undefined })
    else this.ledger.markIdle(name, found.State.StartedAt, Date.now())
    return found
  }

  /** Rebuilds the records from the containers' labels, if the file was missing or damaged. */
  #rebuild(listed: readonly Dockerode.ContainerInfo[]): void {
    for (const { Labels, State } of this.#needsRebuild ? listed : []) {
      const {
        [dockerLabels.container]: name = '',
        [dockerLabels.service]: service = '',
        [dockerLabels.task]: task = '',
        [dockerLabels.key]: key,
      } = Labels
      if (key === undefined || State === 'created' || this.ledger.get(name) !== undefined) continue
      const slot = Number(Labels[dockerLabels.slot])
      // `open` has assumed that the slot's last task had a container of its own.
      for (const each of this.ledger.all)
        if (each.service === service && !listed.some(({ Names }) => Names.includes(`/${each.name}`)))
          this.ledger.delete(each.name)
      this.ledger.put({ name, service, slot, key, task })
    }
    this.#needsRebuild = false
  }

  async #remove(name: string): Promise<void> {
    this.ledger.change(name, { isDiscarded: true })
    await this.#removeFromEngine(name)
    this.ledger.delete(name)
  }

  /** In a container of an early release, a slot's data may be in an anonymous volume, which must stay. */
  async #removeFromEngine(name: string): Promise<void> {
    const { engine } = this.#parts
    const found = await engine.read<InspectedContainer>(`/containers/${name}/json`).catch(ignoreStatuses(404))
    if (found === undefined) return
    const adopted = (await readVolumes(engine, [volumeLabel.standsFor])).map(({ Labels }) => Labels[volumeLabel.standsFor])
    await removeContainer(engine, found.Id, { withVolumes: !found.Mounts.some(({ Name }) => adopted.includes(Name)) })
  }

  #exclusively<T>(name: string, work: () => Promise<T>): Promise<T> {
    const done = work().finally(() => this.#cleanups.delete(name))
    this.#cleanups.set(name, Promise.allSettled([done]))
    return done
  }

  async #save(): Promise<void> {
    const before = this.#reported
    this.#reported = JSON.stringify(this.ledger.setAside())
    if (this.#reported !== before) this.#parts.statusChanged()
    // Nothing is written before the records are rebuilt from the labels, because a partial file would later be taken as complete.
    if (!this.#needsRebuild) await this.#file?.write(() => this.ledger.all)
  }
}

function newRecord(task: Assigned): ContainerRecord {
  const { id, service, slot, genericIds } = task
  return { name: containerName(task), service, slot: Number(slot), task: id, ...(genericIds && { genericIds }) }
}

function networksOf(attachments: readonly NetworkAttachment[]): NonNullable<ContainerRecord['networks']> {
  return Object.fromEntries(
    attachments.flatMap(({ name, bridge, needsAliases }) =>
      bridge && !bridge.isShared
        ? [[bridge.network, { name, subnet: formatSubnet(bridge.subnet), ...(needsAliases && { needsAliases }) }]]
        : [],
    ),
  )
}
