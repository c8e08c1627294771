/**
 * Implements `images.push` in the client: exports an image from the local Docker engine, and uploads the layers that the
 * cluster's built-in registry lacks.
 */

import { tmpdir } from 'node:os'
import { abortedError, isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import type { ClientCalls } from '../../control/client/calls.js'
import { tagName } from '../../model/data/stored-image.js'
import { invalidOption, rejectUnknownOptions, sharedOptions, signalOf } from '../../protocol/contract/call-options.js'
import type { Images } from '../../protocol/contract/data/images.js'
import type { PushOptions } from '../../protocol/contract/data/stored-images.js'
import { Engine, findEngineSocket } from '../../runtime/drivers/docker/engine.js'
import { fitOf } from '../../runtime/drivers/docker/images/image-platform.js'
import { hasContainerdStore, inspectImage } from '../../runtime/drivers/docker/images/image-requests.js'
import { type SavedVariant, saveImage } from '../../runtime/drivers/docker/images/image-save.js'
import { failureOf, uploadBlobs } from '../blobs/client.js'
import { sourceOfFile } from '../blobs/sources.js'

export async function pushImage(calls: ClientCalls, image: string, o: PushOptions = {}): ReturnType<Images['push']> {
  rejectUnknownOptions('images.push', o, ['socket', 'platform', 'onProgress'], sharedOptions)
  const name = tagName(image)
  const { socket = findEngineSocket(), signal = new AbortController().signal } = o
  if (socket === undefined)
    throw invalidOption(
      'socket',
      `image ${name}: this host has no Docker engine on a Unix socket; name one in DOCKER_HOST`,
      undefined,
    )
  const engine = new Engine(socket.replace(/^unix:\/\//, ''))
  const rethrowEngineError = (cause: unknown): never => {
    if (signal.aborted) throw abortedError('push', `image ${name}: the push was aborted`, cause)
    if (cause instanceof SkeinError && !isSkeinError(cause, 'ERR_SKEIN_UNREACHABLE')) return failureOf(`image ${name}`)(cause)
    throw new SkeinError(
      'ERR_SKEIN_PRECONDITION',
      `image ${name}: ${messageOf(cause)}`,
      { what: 'engine', reason: 'engine-failed' },
      { cause },
    )
  }
  const step = { ...signalOf(o), deadlineMs: 60_000 }
  try {
    const found = await inspectImage(engine, name, signal).catch(rethrowEngineError)
    if (found === undefined) {
      const message = `image ${name}: the engine at ${socket} has none; build or pull it first`
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'image', ref: name })
    }
    const checkPlatform = async (platform: string): Promise<SkeinError | undefined> => {
      if (o.platform !== undefined) return wrongPlatform(name, platform, o.platform)
      return await calls.call('images.fit', { name, platform }, step).then(() => undefined, catchPlatformError)
    }
    const platformError = await checkPlatform(`${found.Os}/${found.Architecture}`)
    // containerd's store describes only this host's variant. Its archive has the others too.
    if (platformError !== undefined && !(await hasContainerdStore(engine, signal).catch(rethrowEngineError))) throw platformError
    const saved = await saveImage(engine, name, tmpdir(), signal).catch(rethrowEngineError)
    const chooseVariant = async (): Promise<SavedVariant> => {
      for (const variant of await saved.variants()) if ((await checkPlatform(variant.platform)) === undefined) return variant
      throw platformError
    }
    try {
      const { digest, blobs } = platformError === undefined ? saved : await chooseVariant()
      const sources = await Promise.all(blobs.map((blob) => sourceOfFile(blob.path, signal, blob)))
      const sentBytes = await uploadBlobs(calls, `image ${name}`, sources, o)
      return { ...(await calls.call('images.store', { name, digest, isBuilt: false }, step)), sentBytes }
    } finally {
      await saved[Symbol.asyncDispose]()
    }
  } finally {
    engine.close()
  }
}

function wrongPlatform(name: string, platform: string, wanted: string): SkeinError | undefined {
  const [Os = '', Architecture = ''] = platform.split('/')
  if (fitOf({ Os, Architecture }, wanted) === 'exact') return undefined
  const message = `image ${name}: wrong platform: it is built for ${platform}, not for ${wanted}`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'platform', reason: 'wrong-platform' })
}

function catchPlatformError(cause: unknown): SkeinError {
  if (isSkeinError(cause, 'ERR_SKEIN_PRECONDITION') && cause.detail.reason === 'wrong-platform') return cause
  throw cause
}
