/**
 * The calls between the leader and a node's container engine (Docker). `callEngine` runs the leader's image and volume requests
 * on the local driver. The other functions build the callbacks through which the node calls the control API. In them, `ref`
 * identifies this node.
 */

import * as v from 'valibot'
import { SkeinError } from '../../base/errors.js'
import type { FilesReport } from '../../model/data/files.js'
import { headOf } from '../../protocol/contract/call-options.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import type { BulkTransport } from '../../protocol/contract/peers/bulk.js'
import type { DataHost } from '../../runtime/drivers/engine-data.js'
import type { EngineMethod, EngineStoreHost } from '../../runtime/drivers/engine-store.js'
import type { MinimalDriver } from '../../runtime/drivers/minimal-driver.js'
import { readParameters } from './read-parameters.js'

const requestSchema = v.object({ method: v.string(), params: v.looseObject({}) })

/** Handles `agent.engine`. Only managers may call it, and they have validated the parameters. */
export async function callEngine(drivers: readonly MinimalDriver[], request: unknown, signal: AbortSignal): Promise<unknown> {
  const { method, params } = readParameters(requestSchema, request)
  // `store` is a driver's interface to its engine's images and volumes. Its methods are spread over several optional groups,
  // which are searched in order.
  const store = drivers.find(({ store }) => store !== undefined)?.store
  if ((method === 'findSlotVolumes' || method === 'holdVolumes') && store?.slots === undefined) return null
  const calls =
    [store?.calls, store?.disk?.(), store?.slots?.()].find((each) => each && Object.hasOwn(each, method)) ??
    (await store?.data?.())
  if (calls === undefined || !Object.hasOwn(calls, method))
    throw new SkeinError('ERR_SKEIN_PRECONDITION', `no engine here answers ${method}`, {
      what: 'engine',
      reason: 'engine-failed',
    })
  return await (calls as unknown as Record<EngineMethod, (params: never, signal: AbortSignal) => unknown>)[
    method as EngineMethod
  ](params as never, signal)
}

/** Long enough for an election, so that a leader change does not reject a task. */
const credentialsWithinMs = 30_000

/** The callbacks with which a driver transfers volume data between nodes. */
export function dataHost(caller: ControlCaller, ref: string, bulk: BulkTransport): DataHost {
  return {
    offer: (served) => bulk.offer(served),
    read: (offer, params, signal) => bulk.read(offer, params, signal),
    write: (offer, params, chunks, signal) => bulk.write(offer, params, chunks, signal),
    confirm: (id, pass, signal) =>
      caller.call('volumes.confirm', { ref, id, ...(pass !== undefined && { pass }) }, headOf('volumes', { signal })),
  }
}

/**
 * The callbacks with which a driver gets registry credentials, asks whether a task may start with its volumes on this node
 * (`admit`), and reports pull progress. `tenant` is a namespace.
 */
export function engineStoreHost(caller: ControlCaller, cluster: string, ref: string, nodeName: () => string): EngineStoreHost {
  return {
    cluster,
    nodeName,
    node: ref,
    async credentials(image, signal, tenant) {
      const head = headOf('pull', { signal, deadlineMs: credentialsWithinMs })
      return (await caller.call('images.credentials', { ref, image, ...(tenant && { tenant }) }, head)) ?? undefined
    },
    admit: (task, imagePaths, signal) => caller.call('volumes.admit', { ref, task, imagePaths }, headOf('volumes', { signal })),
    progress(image, message, tenant) {
      // The next report replaces a lost one.
      caller
        .call('images.progress', { ref, image, words: message, ...(tenant && { tenant }) }, headOf('pull', undefined))
        .catch(() => undefined)
    },
  }
}

/** The reporter resolves with false if the report may be lost. */
export function filesReporter(caller: ControlCaller, ref: string): (task: string, report: FilesReport) => Promise<boolean> {
  return async (task, report) => {
    const head = headOf('files', { deadlineMs: credentialsWithinMs })
    return await caller.call('files.report', { ref, task, report }, head).then(
      () => true,
      () => false,
    )
  }
}
