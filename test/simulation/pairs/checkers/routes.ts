/**
 * Checks HTTP routing in the pairwise tests, after every commit on every simulated manager. A URL may move only to a service that
 * works, and must keep its access rules and its certificate. `ServedSite` computes from a manager's store how a request would be
 * routed, and `deliveries` lists the tasks that could receive it.
 */
import { RouteIndex, withoutPrefix } from '../../../../lib/model/traffic/http-route.js'
import { hasLogin } from '../../../../lib/model/traffic/route-options.js'
import type { Store } from '../../../../lib/protocol/store/store.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'
import { Balancer } from '../../../../lib/runtime/discovery/index.js'
import { accessRulesFor } from '../../../../lib/runtime/ingress/proxy/http/options/other-spellings.js'
import { isAsset, taskOfOtherVersion } from '../../../../lib/runtime/ingress/proxy/http/versions.js'
import { ServedSite } from '../../../support/served-site.js'
import { tagOf } from '../../drill/simulated/programs.js'
import { isGood } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'

type Outcome = NonNullable<ReturnType<ServedSite['request']>>

interface Visit {
  readonly view: StoreView
  readonly url: { readonly host: string; readonly path: string }
  readonly now: Outcome
  readonly before: Outcome | undefined
}

const paths = ['/', '/admin', '/ADMIN', '/api/users', '/api/assets/app.js']

export class RoutesChecker {
  readonly #sim: PairSimulation
  readonly #hosts = new Map<string, () => boolean>()
  readonly #followed = new Map<Store, () => void>()

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  /**
   * Requests the host's URLs while `work` runs. Each version of its services must keep the routes with which it began.
   * @param isWanted False once a command has asked to remove the host's services.
   */
  async during(host: string, work: () => Promise<void>, isWanted = (): boolean => true): Promise<void> {
    this.#hosts.set(host, isWanted)
    this.check()
    for (const check of this.#followed.values()) check()
    await work()
    this.#hosts.delete(host)
  }

  /** Subscribes to the stores that are not followed yet. A restarted manager has a new store. */
  check(): void {
    if (this.#hosts.size === 0) return
    for (const { peer } of this.#sim.hosts)
      if (peer?.isServing && !this.#followed.has(peer.manager.store)) this.#follow(peer.manager.store)
  }

  #follow(store: Store): void {
    const last = new Map<string, Outcome | undefined>()
    const check = (): void => {
      for (const url of [...this.#hosts.keys()].flatMap((host) => paths.map((path) => ({ host, path })))) {
        const key = url.host + url.path
        const [before, now] = [last.get(key), site.request(url.host, url.path)]
        last.set(key, now)
        if (now === undefined && !this.#hosts.get(url.host)?.()) continue
        const visit = now && { view: store.view(), url, now, before }
        const fault = visit
          ? (checkSwitch(visit) ?? checkTasks(visit) ?? checkAsset(visit, site, balancer))
          : before && 'has lost its route'
        if (fault !== undefined) this.#sim.checker.finds({ promise: 'routes', text: `${key} ${fault}` })
      }
    }
    const site = new ServedSite(store, check)
    const balancer = new Balancer(site.catalog, () => 0)
    this.#followed.set(store, check)
  }
}

/** Compares a URL's routing before and after a commit, and with the declared access rules. Returns the violation, if any. */
function checkSwitch({ view, url, now, before }: Visit): string | undefined {
  const hasMoved = before !== undefined && before.service.id !== now.service.id && view.service(before.service.id) !== undefined
  const tasks = [...view.tasksOfService(now.service.id)]
  const hasWorked =
    isGood(tagOf(view.service(now.service.id)?.spec.task.image)) && tasks.some(({ observed }) => observed === 'running')
  if (hasMoved && before.deliveries.length > 0 && !hasWorked) return 'has moved to a service that does not work'
  if (before?.certificate !== undefined && now.certificate === undefined) return 'has lost its certificate'
  if (before?.redirects === false && now.redirects && now.certificate === undefined && !hasLogin(now.route))
    return 'is redirected to HTTPS without a certificate'
  const declared = [...view.services()].flatMap(({ id, specVersion }) => view.spec(id, specVersion)?.routes ?? [])
  // Once a path has its own service, other spellings such as `/ADMIN` belong to the wider route.
  const isPending = [...view.services()].some(({ served }) =>
    served?.waiting?.some(({ address }) => address.startsWith(url.host)),
  )
  const due = isPending || url.path === url.path.toLowerCase() ? accessRulesFor(declared, url) : []
  if (due.some((rule) => !now.rules.includes(rule))) return 'is served without a declared access rule'
  return hasLogin(now.route) && now.route.tls && !now.redirects ? 'asks for a login over HTTP' : undefined
}

/** Each task must get the request with the access rules and path stripping of its own version. Returns the violation, if any. */
function checkTasks({ view, url, now }: Visit): string | undefined {
  for (const { task, path } of now.deliveries) {
    const routes = specOf(view, task.id)?.routes ?? []
    if (accessRulesFor(routes, url).some((rule) => !now.rules.includes(rule)))
      return "reaches a task without its version's access rule"
    const own = new RouteIndex(routes).find(url.host, url.path)
    if (path !== withoutPrefix(url.path, own?.stripPath ? own.path : '')) return `reaches a task as ${path}`
  }
  return undefined
}

/** Checks that a request for a page's script can reach the version that served the page, whichever task receives it first. */
function checkAsset({ view, url, now }: Visit, { catalog }: ServedSite, balancer: Balancer): string | undefined {
  if (!isAsset(now.route, url)) return undefined
  const imageOf = (id = '') => specOf(view, id)?.task.image
  for (const { task } of now.deliveries) {
    const targets = [task.id, taskOfOtherVersion({ catalog, balancer }, task, 0)].map(imageOf)
    if (now.deliveries.some((page) => !targets.includes(imageOf(page.task.id)))) return "is missing for another version's page"
  }
  return undefined
}

function specOf(view: StoreView, id: string) {
  const task = view.taskById(id)
  return task && view.spec(task.service, task.specVersion)
}
