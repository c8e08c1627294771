/**
 * The client side of `cluster.images` and `cluster.registries`. A build runs on a node: the client uploads the context and reads
 * the output. To pin an image is to resolve its tag to an exact image.
 */

import { SkeinError } from '../../base/errors.js'
import { notifyListener } from '../../base/user-code.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import type { ClientCalls } from '../../control/client/calls.js'
import { passWarnings, warnerOf } from '../../model/call-warnings.js'
import { dockerHub } from '../../model/data/image.js'
import type { SavedBuild } from '../../model/data/image-build.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { invalidSpecError } from '../../model/validate.js'
import { rejectUnknownOptions, sharedOptions, signalOf, stepOf } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import type { BuildOptions, BuildSpec, BuiltImage, Images } from '../../protocol/contract/data/images.js'
import { passwordCharsMax } from '../../protocol/contract/data/images.js'
import { stepMs as transferStepMs, uploadBlobs } from '../blobs/client.js'

type Caller = ClientCalls['call']

export function imagesClient(calls: ClientCalls): Pick<Cluster, 'images' | 'registries'> {
  const { call } = calls
  return {
    images: {
      async pin(spec, o) {
        if (spec.task?.image !== undefined) return await pinImage(call, spec, o)
        warnOfUnknownOptions('images.pin', o, sharedOptions)
        return spec
      },
      build: (spec, o) => buildImage(calls, spec, o),
      push: async (image, o) => await (await import('./push-image.js')).pushImage(calls, image, o),
      list: (o) => call('images.list', {}, o),
      remove: async (name, o) => void (await call('images.remove', { name, force: o?.force ?? false }, o, { own: ['force'] })),
    },
    registries: {
      async login(spec, o) {
        rejectUnknownOptions('registries.login', spec, ['registry', 'username', 'password'])
        const { registry = dockerHub, username, password } = spec
        // The schema accepts an empty password, and its error has another code.
        if (typeof password !== 'string' || password === '' || password.length > passwordCharsMax)
          throw invalidSpecError('password', `expected a text of 1 to ${passwordCharsMax} characters`, undefined)
        const login = await call('registries.login', { registry, username, password }, o)
        if (login.unchecked !== undefined)
          passWarnings(o, 'image', { warning: `the password was not checked: ${login.unchecked}` })
        return login
      },
      logout: async (registry, o) => void (await call('registries.logout', { registry }, o)),
      list: (o) => call('registries.list', {}, o),
    },
  }
}

async function pinImage(call: Caller, spec: ServiceSpec, o: Parameters<Images['pin']>[1]): Promise<ServiceSpec> {
  if (o?.onWarning === undefined) return await call('images.pin', { spec }, o)
  const { warnings = [], ...pinned } = await call('images.pin', { spec, explain: true }, o)
  warnings.forEach(warnerOf(o, 'image'))
  return pinned
}

const buildKeys = [
  'context',
  'image',
  'dockerfile',
  'dockerfileInline',
  'args',
  'labels',
  'target',
  'network',
  'platform',
  'noCache',
  'pull',
]
/** The deadline of each call. The build as a whole has none. */
const stepMs = 60_000

async function buildImage(calls: ClientCalls, spec: BuildSpec, o: BuildOptions = {}): Promise<BuiltImage> {
  // Errors name the user's call, and not its steps.
  const call: ClientCalls['call'] = (method, params, step) => calls.call(method, params, step, { name: 'images.build' })
  rejectUnknownOptions('images.build', spec, buildKeys)
  rejectUnknownOptions('images.build', o, ['signal', 'onOutput', 'onProgress'], sharedOptions)
  const { context: _context, dockerfileInline: _inline, ...settings } = spec
  const { openContext } = await import('./index.js')
  const { dockerfile, registries, pieces } = await openContext(spec)
  const step = { ...signalOf(o), deadlineMs: stepMs }
  const { node: queried } = await call('status', {}, step)
  const { nodeName, ...build } = await call(
    'builds.start',
    {
      node: queried,
      registries,
      settings: { ...settings, dockerfile } as MethodParams<'builds.start'>['settings'],
      // Ask for the image to be kept in the built-in registry.
      store: true,
    },
    step,
  )
  try {
    let offset = 0
    for await (const data of pieces) {
      const isRunning = await call('builds.feed', { ...build, offset, data }, step)
      if (!isRunning) break
      offset += data.length
    }
    // An empty piece marks the end of the context.
    await call('builds.feed', { ...build, offset, data: new Uint8Array() }, step)
    for (let from = 0; ;) {
      const { lines, next, end } = await call('builds.read', { ...build, from }, step)
      const dropped = next - from - lines.length
      if (dropped > 0)
        notifyListener(
          'images.build: onOutput',
          o.onOutput?.bind(o),
          `[${dropped} lines omitted: the build printed faster than its output was read]`,
        )
      for (const line of lines) notifyListener('images.build: onOutput', o.onOutput?.bind(o), line)
      from = next
      if (end === undefined) continue
      const { digest, failure, saved } = end
      if (failure !== undefined)
        throw new SkeinError('ERR_SKEIN_PRECONDITION', `building ${spec.image} on ${nodeName}: ${failure}`, {
          what: 'build',
          reason: 'build-failed',
        })
      if (saved !== undefined) await storeBuild(calls, spec.image, build, saved, o)
      const isPushed = digest !== undefined
      return {
        image: isPushed ? `${spec.image}@${digest}` : spec.image,
        isPushed,
        node: build.node,
        nodeName,
        ...(saved && { stored: saved.digest }),
      }
    }
  } finally {
    // If this call fails, the node drops the build by itself after two minutes.
    await call('builds.end', build, { deadlineMs: 2_000 }).catch(() => undefined)
  }
}

/** The bytes go from the building node to the leader, and not through this process. */
async function storeBuild(
  calls: ClientCalls,
  name: string,
  build: MethodParams<'builds.end'>,
  saved: SavedBuild,
  o: BuildOptions,
): Promise<void> {
  const step = stepOf(o, transferStepMs)
  const sources = saved.blobs.map(({ digest, sizeBytes }) => ({
    digest,
    sizeBytes,
    pass: (offset: number, length: number) => calls.call('builds.send', { ...build, digest, offset, length }, step),
  }))
  await uploadBlobs(calls, `image ${name}`, sources, o)
  await calls.call('images.store', { name, digest: saved.digest, isBuilt: true }, step)
}
