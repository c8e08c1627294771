/**
 * The public types and RPC declarations of the built-in image registry. It stores an image's configuration and layers on the
 * nodes as blobs, which are addressed by digest. See docs/guides/images.md, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import { defineMethod, returns } from '../define.js'
import type { List } from '../objects.js'
import { count, shortText } from '../schemas.js'
import { blobDigest, type TransferOptions, writeBytesMax } from './blobs.js'

/** A name in the built-in registry. */
export interface StoredImage {
  /** The image's name with its tag, such as `web:latest`. */
  readonly name: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** The digest of the image's configuration. It is the same for both image stores. */
  readonly digest: string
  /** The image's platform, such as `linux/amd64`. */
  readonly platform: string
  /** The uncompressed size of all layers, in bytes. */
  readonly sizeBytes: number
  /** The number of live nodes that hold a replica of the image's least replicated layer. If it is 0, push the image again. */
  readonly copies: number
  /** The services that run the image under this name. */
  readonly services: readonly string[]
  /** Set if services run the image, but the name now leads to another one, or to none. */
  readonly isEarlier?: boolean
  /** When the name was last pushed or built. For an earlier image, when its service last changed. */
  readonly updatedAt: Date
}

/** The local engine and the platform from which `images.push` takes an image. */
export interface PushOptions extends TransferOptions {
  /** The Unix socket of the engine that has the image. Default: the one in DOCKER_HOST, a usual one, or the Docker context's. */
  readonly socket?: string | undefined
  /** The image's platform. Naming it allows an image that the nodes can only emulate. */
  readonly platform?: string | undefined
}

/** @internal */
export const storedImageMethods = {
  /** Rejects a platform that no node runs, before anything is sent. */
  'images.fit': defineMethod({
    params: v.strictObject({ name: shortText, platform: shortText }),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Names the image whose configuration and layers were sent as blobs. */
  'images.store': defineMethod({
    params: v.strictObject({ name: shortText, digest: blobDigest, isBuilt: v.boolean() }),
    result: returns<StoredImage>(),
    target: ['name'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'images.list': defineMethod({
    result: returns<List<StoredImage>>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'viewer',
    isList: true,
  }),
  'images.remove': defineMethod({
    params: v.strictObject({ name: shortText, force: v.boolean() }),
    target: ['name'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  /**
   * Stores one chunk of a blob, which the leader takes from the node that has built the image. Returns the offset to go on from,
   * or null once the blob is stored.
   */
  'builds.send': defineMethod({
    params: v.strictObject({
      node: shortText,
      build: shortText,
      digest: blobDigest,
      offset: count,
      length: v.pipe(count, v.maxValue(writeBytesMax)),
    }),
    result: returns<number | null>(),
    target: ['build'],
    audit: 'refusals',
    access: 'operators',
    keyRole: 'deployer',
  }),
}
