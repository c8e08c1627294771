/** The control verbs for images, registries and volumes. */
import * as v from 'valibot'
import type { Admission, BuildOutput, BuildSettings, EngineCalls } from '../drivers/engine-store.js'
import type { Credentials } from '../model/image.js'
import type { ServiceSpec } from '../model/service.js'
import { mapOf } from '../model/validate.js'
import type { BuiltImage, LoginSpec, Registry } from './images.js'
import { passwordCharsMax } from './images.js'
import type { HostReport } from './nodes.js'
import type { List } from './objects.js'
import type { Volume } from './volumes.js'

type OnNode<Params> = Params & { readonly node: string }

export interface ImageVerbs {
  /** `explain` asks for the `warnings`. Releases before 0.5.0 refuse it with ERR_SKEIN_INVALID_OPTION. */
  'images.pin': [{ readonly spec: ServiceSpec; readonly explain?: true }, ServiceSpec & { readonly warnings?: readonly string[] }]
  /** Called by the node `ref` when it is about to pull the image for one of its tasks. */
  'images.credentials': [{ readonly ref: string; readonly image: string }, Credentials | null]
  'images.progress': [{ readonly ref: string; readonly image: string; readonly words: string }, null]
  /** `node` is the preferred builder. `registries` are those of the base images. */
  'builds.start': [
    OnNode<{ readonly settings: BuildSettings; readonly registries: readonly string[] }>,
    Pick<BuiltImage, 'node' | 'nodeName'> & { readonly build: string },
  ]
  'builds.feed': [OnNode<EngineCalls['feedBuild'][0]>, boolean]
  'builds.read': [OnNode<EngineCalls['readBuild'][0]>, BuildOutput]
  'builds.end': [OnNode<EngineCalls['endBuild'][0]>, null]
  /** Managers before release 0.5.0 throw ERR_SKEIN_UNKNOWN_METHOD. */
  'hosts.check': [{ readonly ref?: string }, readonly HostReport[]]
  'registries.login': [Required<LoginSpec>, Registry & { readonly unchecked?: string }]
  'registries.logout': [{ readonly registry: string }, null]
  'registries.list': [Record<never, never>, List<Registry>]
  'volumes.list': [Record<never, never>, List<Volume>]
  'volumes.get': [{ readonly name: string }, Volume]
  'volumes.remove': [{ readonly name: string; readonly force: boolean }, null]
  'volumes.bind': [OnNode<{ readonly name: string; readonly empty: boolean }>, Volume]
  /** Binds the data of services that are about to be created one by one. */
  'volumes.reserve': [{ readonly specs: readonly ServiceSpec[] }, null]
  /** Called by the node `ref` before it creates the container of one of its tasks. */
  'volumes.admit': [{ readonly ref: string; readonly task: string; readonly imagePaths: readonly string[] }, Admission]
}

const short = v.pipe(v.string(), v.nonEmpty('expected at least one character'), v.maxLength(512))
/** A path, with the name of a service and a slot. */
const long = v.pipe(v.string(), v.nonEmpty('expected at least one character'), v.maxLength(4_400))
const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
const texts = v.optional(mapOf(v.string(), v.string()))
const ofBuild = { node: short, build: short }

/** `images.pin` and `volumes.reserve` are listed with the other verbs that take a spec. */
export const imageSchemas = {
  'images.credentials': v.strictObject({ ref: short, image: short }),
  'images.progress': v.strictObject({ ref: short, image: short, words: short }),
  'builds.start': v.strictObject({
    node: short,
    registries: v.array(short),
    settings: v.strictObject({
      image: short,
      dockerfile: short,
      args: texts,
      labels: texts,
      target: v.optional(short),
      network: v.optional(short),
      platform: v.optional(short),
      noCache: v.optional(v.boolean()),
      pull: v.optional(v.boolean()),
    }),
  }),
  'builds.feed': v.strictObject({ ...ofBuild, offset: count, data: v.instance(Uint8Array) }),
  'builds.read': v.strictObject({ ...ofBuild, from: count }),
  'builds.end': v.strictObject(ofBuild),
  'hosts.check': v.strictObject({ ref: v.exactOptional(short) }),
  'registries.login': v.strictObject({
    registry: short,
    username: short,
    password: v.pipe(v.string(), v.maxLength(passwordCharsMax)),
  }),
  'registries.logout': v.strictObject({ registry: short }),
  'registries.list': v.strictObject({}),
  'volumes.list': v.strictObject({}),
  'volumes.get': v.strictObject({ name: long }),
  'volumes.remove': v.strictObject({ name: long, force: v.boolean() }),
  'volumes.bind': v.strictObject({ name: long, node: short, empty: v.boolean() }),
  'volumes.admit': v.strictObject({ ref: short, task: short, imagePaths: v.array(long) }),
} as const
