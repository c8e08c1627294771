/** The client side of `Cluster.blobs`, which uploads files or bytes to the cluster. A blob is stored under its SHA-256 digest. */

import { stat } from 'node:fs/promises'
import { abortedError, messageOf, SkeinError } from '../../base/errors.js'
import type { ClientCalls } from '../../control/client/calls.js'
import { shortDigest } from '../../model/data/blob.js'
import { invalidOption, rejectUnknownOptions, sharedOptions, stepOf } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { type Blobs, digestsPerCallMax, type TransferOptions } from '../../protocol/contract/data/blobs.js'
import { type BlobSource, sendBlobs, type UploadSource } from './send.js'
import { sourceOfBytes, sourceOfFile } from './sources.js'

/** The timeout of each call of an upload. A new leader first reads everything uploaded so far, which may be gigabytes. */
export const stepMs = 300_000

export function blobsClient(calls: ClientCalls): Pick<Cluster, 'blobs'> {
  const blobs: Blobs = {
    async put(input, o = {}) {
      rejectUnknownOptions('blobs.put', o, ['what', 'onProgress'], sharedOptions)
      const source = await sourceOf(input, o.signal)
      const what = o.what ?? (typeof input === 'string' ? input : `blob ${shortDigest(source.digest)}`)
      return { digest: source.digest, sizeBytes: source.sizeBytes, sentBytes: await uploadBlobs(calls, what, [source], o) }
    },
    async missing(digests, o) {
      const missing: string[] = []
      for (let at = 0; at < digests.length; at += digestsPerCallMax) {
        const some = { digests: digests.slice(at, at + digestsPerCallMax) }
        missing.push(...(await calls.call('blobs.missing', some, o).catch(failureOf('blobs.missing'))))
      }
      return missing
    },
  }
  return { blobs }
}

/** Resolves with the bytes that were sent. Errors begin with `what`. */
export function uploadBlobs(
  { call, clock }: ClientCalls,
  what: string,
  sources: readonly UploadSource[],
  o: TransferOptions,
): Promise<number> {
  const step = stepOf(o, stepMs)
  return sendBlobs((method, params) => call(method, params, step), clock, sources, o).catch(failureOf(what))
}

/** Returns a `catch` handler that prefixes errors with `what`. */
export function failureOf(what: string): (cause: unknown) => never {
  return (cause) => {
    throw cause instanceof SkeinError ? new SkeinError(cause.code, `${what}: ${cause.message}`, cause.detail, { cause }) : cause
  }
}

async function sourceOf(input: string | Uint8Array, signal: AbortSignal | undefined): Promise<BlobSource> {
  if (ArrayBuffer.isView(input)) return sourceOfBytes(input)
  try {
    if (!(await stat(input)).isFile()) throw new Error(`${input} is not a file`)
    return await sourceOfFile(input, signal)
  } catch (cause) {
    if (signal?.aborted) throw abortedError('blobs.put', 'blobs.put was aborted', cause)
    throw invalidOption('source', `blobs.put: expected bytes, or the path of a readable file (${messageOf(cause)})`, undefined)
  }
}
