/**
 * The leader's side of `kv.puts`, a batch of puts from one client. Small puts with consecutive request ids form a "run", which is
 * submitted to Raft as a unit. Any other put is submitted alone.
 */

import { sumBy } from '../../base/values/sum.js'
import type { CallContext } from '../../control/manager/api/handlers.js'
import { requestIdIn } from '../../control/manager/api/visibility.js'
import { submissionOf } from '../../control/manager/api/writer.js'
import { runAt } from '../../model/apps/put-run.js'
import { defaultNamespace, inNamespace } from '../../model/tenants/namespace.js'
import { batchedPutBytesMax } from '../../protocol/contract/apps/kv.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import { fingerprintsOf } from '../../protocol/contract/fingerprint.js'
import { overheadBytes } from '../../protocol/store/footprint.js'
import { rejectionOf, type Store } from '../../protocol/store/store.js'

/** `[requestId, key, value]`. */
type Put = MethodParams<'kv.puts'>['puts'][number]
type Settled = PromiseSettledResult<number>

/** Proposes the puts in their order, and resolves with the version or the error of each. */
export async function submitPuts(store: Store, puts: readonly Put[], context: CallContext): Promise<readonly Settled[]> {
  // The request ids of other namespaces are stored as hashes, which are not consecutive.
  const mayShare =
    fitsMemory(store, puts) &&
    context.namespace === defaultNamespace &&
    context.audit === undefined &&
    puts.every(([, key, value]) => key.length + value.length <= batchedPutBytesMax)
  const parts: Promise<readonly Settled[]>[] = []
  for (let at = 0; at < puts.length;) {
    const run = mayShare ? runAt(puts, at) : undefined
    parts.push(run ? submitRun(store, run, context) : Promise.allSettled([submitAlone(store, puts[at] as Put, context)]))
    at += run?.puts.length ?? 1
  }
  return (await Promise.all(parts)).flat()
}

/** A run cannot be refused in part. So near the limit, each put is submitted alone, and those that add no data succeed. */
function fitsMemory(store: Store, puts: readonly Put[]): boolean {
  return store.memory.rejectionOf(store.view(), growthAtMost(puts)) === undefined
}

function growthAtMost(puts: readonly Put[]) {
  return {
    heapBytes: sumBy(puts, ([, key]) => overheadBytes.key + key.length),
    bufferBytes: sumBy(puts, ([, , value]) => value.length),
  }
}

async function submitRun(
  store: Store,
  { puts, ...first }: NonNullable<ReturnType<typeof runAt<Put>>>,
  context: CallContext,
): Promise<readonly Settled[]> {
  // A fingerprint is a hash of a call, by which the store detects a request id that is reused for a different call.
  const run = {
    ...first,
    by: submissionOf(context).by,
    fingerprints: puts.map(([, key, value]) => fingerprintsOf('kv.put', { key, value })[0] as number),
    keys: puts.map(([, key]) => key),
    values: puts.map(([, , value]) => value),
  }
  const growth = growthAtMost(puts)
  store.memory.count(growth, 1)
  try {
    return (await store.submitRun(run, context.deadlineMs)).map((outcome) =>
      outcome.ok ? { status: 'fulfilled', value: outcome.version } : { status: 'rejected', reason: rejectionOf(outcome) },
    )
  } catch (reason) {
    return puts.map(() => ({ status: 'rejected', reason }))
  } finally {
    store.memory.count(growth, -1)
  }
}

async function submitAlone(store: Store, [id, key, value]: Put, context: CallContext): Promise<number> {
  const { version } = await store.submit([{ op: 'kv.put', key, value, ...inNamespace(context.namespace) }], {
    ...submissionOf(context),
    requestId: requestIdIn(store.view(), context.namespace, id),
    fingerprints: fingerprintsOf('kv.put', { key, value }),
    // Aborting cannot undo a proposal, and one listener per put would trigger Node's MaxListenersExceededWarning.
    signal: undefined,
  })
  return version
}
