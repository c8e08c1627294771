/**
 * Exports a stack's Kubernetes Services. In skein, a service's name reaches every port of its tasks, but a cluster IP forwards
 * only the listed ports. So a Service gets a cluster IP only if the stack shows which ports its clients use. Every other Service
 * is headless.
 */

import { resolveDependency } from '../../model/spec/order.js'
import { hasTemplate } from '../../model/tasks/task-templates.js'
import { updateOrderOf } from '../../model/tasks/update-order.js'
import type { Protocol, ResolvedPort } from '../../model/traffic/port.js'
import { isDnsLabel, plainName, unlessEmpty } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { ExportDraft, ExportedService } from './draft.js'
import { type HostMention, mentionsIn } from './mentions.js'

interface ServicePort {
  readonly port: number
  readonly protocol: Protocol
  readonly target?: number | undefined
  readonly name?: string | undefined
}

/** A longer range in `expose` leaves the Service headless. */
const rangeMax = 100
const headlessMessage =
  'Headless, so that every port of the pods can be reached. For a cluster address, add `expose` to the stack file, and delete this Service before you apply again.'

export class ServiceExporter {
  readonly #draft: ExportDraft
  /** By host name, how the stack's variables, commands and files refer to it, as in `db:5432`. */
  readonly #mentioned: ReadonlyMap<string, HostMention>
  readonly #dependedOn: ReadonlySet<string>
  readonly #aliases = new Map<ExportedService, readonly string[]>()
  readonly #headless = new Map<ExportedService, string>()

  constructor(draft: ExportDraft, apps: readonly ExportedService[]) {
    this.#draft = draft
    this.#dependedOn = new Set(apps.flatMap(({ spec }) => spec.dependsOn?.map((each) => resolveDependency(each).service) ?? []))
    this.#mentioned = mentionsIn(draft, apps)
    for (const app of apps) this.#aliases.set(app, app.resolved.mode.job ? [] : this.#takeAliases(app))
  }

  /** A StatefulSet needs a headless Service for the names of its pods. */
  headlessName(app: ExportedService): string {
    const name = this.#isHeadless(app) ? app.name : this.#draft.take('Service', `${plainName(app.name, 58)}-pods`)
    this.#headless.set(app, name)
    return name
  }

  add(app: ExportedService): void {
    const draft = this.#draft
    const { ports = [], task, mode } = app.resolved
    if (task.networks.some(({ name }) => draft.short(name) !== 'default' || draft.input.internalNetworks?.includes(name)))
      draft.note(app, 'task.networks', 'every pod reaches every other pod and the Internet; separate them with NetworkPolicies')
    if (mode.job !== undefined && ports.length === 0) return
    const declared = ports.map(({ target = 0, protocol, name }) => ({ port: target, protocol, name }))
    const inner = [...declared, ...this.#innerPorts(app)]
    const isHeadless = this.#isHeadless(app)
    const body = { clusterIP: isHeadless ? 'None' : undefined, publishNotReadyAddresses: this.#publishesUnready(app) }
    this.#addOne(app, app.name, body, inner, isHeadless ? headlessMessage : undefined)
    const isGuessed =
      !draft.input.exposed?.get(app.spec.name)?.length || this.#mentionsOf(app).some((each) => each.hasUnknownPort)
    if (!isHeadless && isGuessed) {
      const numbers = [...new Set(inner.map(({ port }) => port))].join(', ')
      draft.note(app, '', `the name ${app.name} reaches only port ${numbers}; list any other port under \`expose\``)
    }
    for (const alias of this.#aliases.get(app) ?? []) this.#addOne(app, alias, body, inner, `Another name of ${app.name}.`)
    const headless = this.#headless.get(app) ?? app.name
    if (headless !== app.name) this.#addOne(app, headless, { clusterIP: 'None' }, inner)
    if (hasTemplate(task.container?.hostname ?? '')) {
      const hint = this.#headless.has(app) ? `ask for POD.${headless}` : 'only the pods of a StatefulSet have names in DNS'
      draft.note(app, 'task.container.hostname', `other pods cannot resolve this name; ${hint}`)
    }
    this.#publish(app)
  }

  #publish(app: ExportedService): void {
    const draft = this.#draft
    const open = (app.resolved.ports ?? []).filter(({ mode, published, address = '::', target }) => {
      if (mode === 'host' && published === 0)
        draft.note(app, 'ports', `port ${target} is not published, because a hostPort needs a number`)
      if (mode !== 'ingress' || published === undefined) return false
      if (address === '::' || address === '0.0.0.0') return true
      return draft.note(
        app,
        'ports',
        `port ${target} is not published, because a Service cannot listen on ${address} alone; use kubectl port-forward`,
      )
    })
    const add = (suffix: string, type: string, ports: readonly ResolvedPort[]): void => {
      if (ports.length === 0) return
      const sessionAffinity = ports.some(({ balance }) => balance === 'source') ? 'ClientIP' : undefined
      const listed = ports.map(({ published, target = 0, protocol, name }) => ({
        port: published || target,
        target,
        protocol,
        name,
      }))
      this.#addOne(app, draft.take('Service', `${plainName(app.name, 52)}-${suffix}`), { type, sessionAffinity }, listed)
    }
    add(
      'public',
      'LoadBalancer',
      open.filter(({ published }) => published !== 0),
    )
    add(
      'node-port',
      'NodePort',
      open.filter(({ published }) => published === 0),
    )
  }

  #addOne(app: ExportedService, name: string, settings: object, input: readonly ServicePort[], comment?: string): void {
    const { routes = [], ports: declared = [] } = app.resolved
    const h2c = new Set(routes.filter((route) => route.h2c).map(({ portIndex }) => declared[portIndex]?.target))
    const ports = new Map<string, object>()
    const names = new Set<string>()
    for (const { port, protocol, target = port, name: own } of input) {
      const key = `${protocol}-${port}`
      if (ports.has(key)) continue
      const portName = own === undefined || names.has(plainName(own)) ? key : plainName(own)
      names.add(portName)
      ports.set(key, {
        name: portName,
        port,
        targetPort: target === port ? undefined : target,
        protocol: protocol === 'udp' ? 'UDP' : undefined,
        appProtocol: h2c.has(target) ? 'kubernetes.io/h2c' : undefined,
      })
    }
    const spec = { ...settings, selector: this.#draft.labels(app.name), ports: unlessEmpty([...ports.values()]) }
    this.#draft.add('Service', { name, of: app.name, comment }, { spec })
  }

  /** A service with HTTP routes that nothing depends on or mentions is reached only through the proxy, so its ports are known. */
  #isHeadless(app: ExportedService): boolean {
    if (this.#innerPorts(app).length > 0) return false
    return app.resolved.routes === undefined || this.#dependedOn.has(app.spec.name) || this.#mentionsOf(app).length > 0
  }

  /** The ports that clients inside the stack use, from `expose` and from mentioned addresses. Empty if they are not known. */
  #innerPorts(app: ExportedService): readonly ServicePort[] {
    const exposed = (this.#draft.input.exposed?.get(app.spec.name) ?? []).map(exposedPorts)
    if (exposed.some((ports) => ports.length === 0)) return []
    const mentions = this.#mentionsOf(app)
    if (exposed.length === 0 && mentions.some(({ hasUnknownPort }) => hasUnknownPort)) return []
    const stated = [...exposed.flat(), ...mentions.flatMap(({ ports }) => ports)]
    const implied = mentions.flatMap((mention) => [...mention.implied].map((port) => ({ port, protocol: 'tcp' as const })))
    return stated.length === 0 ? [] : [...stated, ...implied]
  }

  #mentionsOf(app: ExportedService): readonly HostMention[] {
    const hosts = [this.#draft.short(app.spec.name), app.spec.name, ...this.#aliasesOf(app)]
    return hosts.flatMap((host) => this.#mentioned.get(host.toLowerCase()) ?? [])
  }

  /** Gives each further name a Service, and reports the names that are lost. */
  #takeAliases(app: ExportedService): readonly string[] {
    const draft = this.#draft
    const own = draft.short(app.spec.name)
    const names = [own, app.spec.name, ...this.#aliasesOf(app)]
    const dotted = app.resolved.task.networks.flatMap((network) => names.map((name) => `${name}.${network.name}`))
    const lost = [...new Set([app.spec.name, ...dotted, ...[...names, ...dotted].map((name) => `tasks.${name}`)])].filter(
      (name) => name !== own && this.#mentioned.has(name.toLowerCase()),
    )
    const taken: string[] = []
    for (const alias of new Set([own, ...this.#aliasesOf(app)].map((name) => name.toLowerCase()))) {
      if (alias === app.name) continue
      if (plainName(alias) === alias && !draft.isTaken('Service', alias)) taken.push(draft.take('Service', alias))
      else lost.push(alias)
    }
    if (lost.length > 0)
      draft.note(app, '', `Kubernetes cannot give it the name ${lost.join(' or ')}; its clients must ask for ${app.name}`)
    return taken
  }

  /** In Docker, other containers also find a container by its `hostname`. */
  #aliasesOf({ resolved }: ExportedService): readonly string[] {
    const { aliases = {}, hostname = '' } = resolved.task.container ?? {}
    return [...Object.values(aliases).flat(), ...(isDnsLabel(hostname) && this.#mentioned.has(hostname) ? [hostname] : [])]
  }

  /**
   * The value of `publishNotReadyAddresses`. A Service normally routes only to ready pods, so a check that uses the service's own
   * name, such as `pg_isready -h db`, would never pass.
   */
  #publishesUnready(app: ExportedService): true | undefined {
    const { mode, task } = app.resolved
    const isSet = this.#headless.has(app)
    const checks = [task.health, task.ready].flatMap((check) => check?.command ?? []).join(' ')
    const name = [app.name, ...(this.#aliases.get(app) ?? [])]
      .filter((each) => isSet || each !== task.container?.hostname)
      .find((each) => new RegExp(`(?://|@| -h ?|--host[= ])${each}(?![-\\w.@]|:\\S*@)|[ =]${each}[: ]\\d`).test(checks))
    if (name === undefined) return undefined
    // With a second pod, clients would reach the pod that is starting.
    const isAlone = !mode.isGlobal && (app.spec.autoscale?.max ?? mode.replicas) <= 1
    if (isAlone && (isSet || updateOrderOf(app.spec, app.resolved) === 'stop-first')) return true
    return this.#draft.note(
      app,
      'task.health',
      `no pod gets ready, because its check asks ${name}, which leads only to ready pods; ask localhost`,
    )
  }
}

function isPort(port: number): boolean {
  return port >= 1 && port <= 65_535
}

/** Reads `80`, `53/udp` or `8000-8010`. Empty for anything else. */
function exposedPorts(entry: string): readonly ServicePort[] {
  const [, first, last = first, protocol] = /^(\d+)(?:-(\d+))?(?:\/(tcp|udp))?$/.exec(entry) ?? []
  const [from, to] = [Number(first), Number(last)]
  if (!isPort(from) || !isPort(to) || to - from >= rangeMax) return []
  return Array.from({ length: to - from + 1 }, (_, at) => ({ port: from + at, protocol: protocol === 'udp' ? 'udp' : 'tcp' }))
}
