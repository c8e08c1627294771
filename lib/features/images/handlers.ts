/**
 * The leader's RPC handlers for images, builds and registry credentials. Builds are relayed to a node's Docker engine. A password
 * leaves the managers only for a node that pulls or pushes.
 */

import { toBytes } from '../../base/bytes.js'
import { SkeinError } from '../../base/errors.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import type { Handlers } from '../../control/manager/api/handlers.js'
import { rejectDisallowedBuild } from '../../control/manager/api/namespace-policy.js'
import { idFrom } from '../../control/manager/api/object-id.js'
import type { CommandWriter } from '../../control/manager/api/writer.js'
import { slotsComingTo } from '../../control/orchestrator/volumes/targets.js'
import { loginIdOf, loginScopeOf, parseImage, parseRegistry } from '../../model/data/image.js'
import type { Node } from '../../model/nodes/node.js'
import { newServiceSpec } from '../../model/spec/new-spec.js'
import { type Task, taskStateRank } from '../../model/tasks/task.js'
import { taskStatus } from '../../model/tasks/task-status.js'
import { canSee, inNamespace, type Visibility } from '../../model/tenants/namespace.js'
import { scopeOf } from '../../model/tenants/scope.js'
import { invalidSpecError } from '../../model/validate.js'
import type { imageMethods } from '../../protocol/contract/data/images.js'
import { scopedIn } from '../../protocol/store/resources/namespace/queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import { imageVolumeWarning } from '../volumes/transfers/foresee.js'
import { checkLogin } from './check-login.js'
import { expiryWarning } from './expiring-logins.js'
import { credentialsFor, findImagePin, findLocalPin } from './pin-image.js'
import { lastBuild } from './stored-pin.js'

export function imageHandlers(deps: ControlDeps, { submit, once }: CommandWriter): Handlers<keyof typeof imageMethods> {
  const { engines, store } = deps
  /** Prefixes the build id with the namespace's scope, so that knowing an id gives no access to another namespace's build. */
  const withScopedBuildId = <Params extends { readonly build: string }>(params: Params, { namespace }: Visibility): Params => ({
    ...params,
    build: scopeOf(scopedIn(store.view(), namespace)) + params.build,
  })
  return {
    // Resolves the spec's tag to an exact image. With `held`, the image that the engines already have is used.
    'images.pin': async ({ spec, explain, held }, context) => {
      if (held) return await findLocalPin(deps, newServiceSpec(spec), context)
      const { spec: pinned, warning } = await findImagePin(deps, newServiceSpec(spec), context)
      const owner = scopedIn(store.view(), context.namespace)
      const warnings = explain ? [warning ?? [], (await imageVolumeWarning(engines, pinned, owner)) ?? []].flat() : []
      return { ...pinned, ...(warnings.length > 0 && { warnings }) }
    },
    // The node `ref` gets the credentials of the namespace `tenant` only if a task with this image is starting there, or is about
    // to move there.
    'images.credentials': async ({ ref, image, tenant }) => {
      const coming = slotsComingTo(store.view(), ref).map(
        ({ service, specVersion }) => store.view().spec(service, specVersion)?.task,
      )
      const isComing = coming.some((task) => task?.image === image && task.namespace === tenant)
      if (tasksAwaiting(store.view(), ref, image, tenant).length === 0 && !isComing) return null
      return credentialsFor(deps, parseImage(image).registry, tenant) ?? null
    },
    // Shows the progress of a pull (`words`) in the status of the tasks that wait for it.
    'images.progress': async ({ ref, image, words, tenant }, context) => {
      const tasks = tasksAwaiting(store.view(), ref, image, tenant).map(({ handle }) => handle)
      const status = taskStatus({ code: 'pulling-image', detail: `${image.split('@')[0]}: ${words}` })
      if (tasks.length > 0) await submit([{ op: 'tasks.progress', tasks, ...status }], context)
      return null
    },
    'builds.start': async ({ node: requested, settings, registries, store: mayStore }, { requestId, deadlineMs, namespace }) => {
      const owner = scopedIn(store.view(), namespace)
      rejectDisallowedBuild(store.view(), namespace, settings)
      const { registry, namesRegistry, digest } = parseImage(settings.image, 'image')
      if (digest !== undefined) throw invalidSpecError('image', 'a build cannot choose its digest; name a tag', settings.image)
      // `team/app` means Docker Hub, where a push needs a login.
      const push = namesRegistry || (settings.image.includes('/') && store.view().registry(registry, namespace) !== undefined)
      const logins = [...registries, ...(push ? [registry] : [])].flatMap((each) => {
        const credentials = credentialsFor(deps, each, namespace)
        return credentials === undefined ? [] : [[each, credentials] as const]
      })
      const node = builderOf(engines.nodes(), requested)
      const build = idFrom(requestId)
      const last = lastBuild(store.view(), namespace, settings.image)
      const isStored = mayStore && !push
      // `store` keeps the result in the built-in registry. `helped` lists the registries for which the node may use its
      // credential helpers.
      const order = {
        build: scopeOf(owner) + build,
        settings,
        push,
        logins: Object.fromEntries(logins),
        ...owner,
        ...(store.view().namespace(owner.namespace ?? '')?.blockMetadata && { blocksMetadata: true }),
        ...(isStored && { store: { ...(last && { last }) } }),
        ...(owner.namespace === undefined && { helped: [...registries, ...(push ? [registry] : [])] }),
      }
      await engines.call(node.id, 'startBuild', order, deadlineMs)
      return { build, node: node.id, nodeName: node.name }
    },
    'builds.feed': ({ node, ...params }, context) =>
      engines.call(node, 'feedBuild', withScopedBuildId(params, context), context.deadlineMs, context.signal),
    'builds.read': ({ node, ...params }, context) =>
      engines.call(node, 'readBuild', withScopedBuildId(params, context), context.deadlineMs, context.signal),
    'builds.end': ({ node, ...params }, context) =>
      engines.call(node, 'endBuild', withScopedBuildId(params, context), context.deadlineMs),
    'registries.login': async ({ registry, ...credentials }, context) => {
      const id = parseRegistry(registry)
      const { username, password } = credentials
      const rejection = await checkLogin(engines, id, credentials, context.deadlineMs)
      if (rejection?.type === 'denied') {
        const message = `${id} rejected the credentials of ${username} (${rejection.why}); check the user name and the password`
        throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'login', reason: 'credentials-rejected' })
      }
      const key = loginIdOf(context.namespace, id)
      // Warn only at the first login, so that a scheduled renewal stays quiet.
      const isRenewal = store.view().registry(id, context.namespace)?.username === username
      const warning = isRenewal ? undefined : expiryWarning(id, username, inNamespace(context.namespace)?.namespace)
      await submit([{ op: 'registry.login', id: key, username, sealed: deps.sealSecret(key, toBytes(password)) }], context)
      const updatedAt = new Date(store.view().registry(id, context.namespace)?.updatedAtMs ?? deps.clock.wallMs())
      return {
        registry: id,
        ...inNamespace(context.namespace),
        username,
        updatedAt,
        ...(rejection && { unchecked: rejection.why }),
        ...(warning && { warning }),
      }
    },
    'registries.logout': ({ registry }, context) =>
      once(context, () =>
        submit([{ op: 'registry.logout', id: loginIdOf(context.namespace, parseRegistry(registry)) }], context),
      ),
    'registries.list': async (_params, context) => {
      const items = [...store.view().registries()]
        .map(({ id, username, updatedAtMs }) => ({ ...loginScopeOf({ id }), username, updatedAt: new Date(updatedAtMs) }))
        .filter((login) => canSee(context, login))
      return { items, version: store.view().version, stale: false }
    },
  }
}

/** The node's tasks with this image that have not started. A task that was `ready` prepares again after a restart of its peer. */
function tasksAwaiting(view: StoreView, node: string, image: string, namespace: string | undefined): readonly Task[] {
  return [...view.tasksOfNode(node)].filter(
    (task) =>
      task.namespace === namespace &&
      taskStateRank(task.observed) <= taskStateRank('ready') &&
      view.spec(task.service, task.specVersion)?.task.image === image,
  )
}

/** If the node that was asked has no engine, the first active node with an engine builds. */
function builderOf(nodes: readonly Node[], requested: string): Node {
  const node = nodes.find(({ id }) => id === requested) ?? nodes.find(({ availability }) => availability === 'active')
  if (node !== undefined) return node
  const message = 'no ready node has a Docker engine to build with; start a peer on a machine that runs one'
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'engine', reason: 'engine-failed' })
}
