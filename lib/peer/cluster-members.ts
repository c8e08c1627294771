import type { AppSide } from '../client/app-side.js'
import type { Call } from '../contract/call.js'
import type { NodeRole } from '../model/node.js'

/** The members that are the same for a peer with a thread and without. They are getters, so a logged peer prints none of them. */
export class ClusterMembers {
  readonly #app: () => AppSide

  constructor(app: () => AppSide) {
    this.#app = app
  }

  get services() {
    return this.#app().api.services
  }
  get stacks() {
    return this.#app().api.stacks
  }
  get waitFor() {
    return this.#app().api.waitFor
  }
  get level() {
    return this.#app().api.level
  }
  get doctor() {
    return this.#app().api.doctor
  }
  get tasks() {
    return this.#app().api.tasks
  }
  get nodes() {
    return this.#app().api.nodes
  }
  get secrets() {
    return this.#app().api.secrets
  }
  get configs() {
    return this.#app().api.configs
  }
  get images() {
    return this.#app().api.images
  }
  get blobs() {
    return this.#app().api.blobs
  }
  get registries() {
    return this.#app().api.registries
  }
  get volumes() {
    return this.#app().api.volumes
  }
  get usage() {
    return this.#app().api.usage
  }
  get access() {
    return this.#app().api.access
  }
  get namespaces() {
    return this.#app().api.namespaces
  }
  get namespace() {
    return this.#app().api.namespace
  }
  get networks() {
    return this.#app().api.networks
  }
  get why() {
    return this.#app().api.why
  }
  get jobs() {
    return this.#app().api.jobs
  }
  get queues() {
    return this.#app().api.queues
  }
  get kv() {
    return this.#app().api.kv
  }
  get broadcast() {
    return this.#app().api.broadcast
  }
  get subscribe() {
    return this.#app().api.subscribe
  }
  get audit() {
    return this.#app().api.audit
  }
  get events() {
    return this.#app().api.events
  }
  get locks() {
    return this.#app().api.locks
  }
  get duties() {
    return this.#app().api.duties
  }
  get singleton() {
    return this.#app().api.singleton
  }
  get cron() {
    return this.#app().api.cron
  }
  get onLeader() {
    return this.#app().onLeader
  }
  get replicate() {
    return this.#app().api.replicate
  }
  get machines() {
    return this.#app().api.machines
  }
  get watch() {
    return this.#app().api.watch
  }
  get follow() {
    return this.#app().api.follow
  }
  get tokens() {
    return this.#app().api.tokens
  }
  get certificates() {
    return this.#app().api.certificates
  }
  get ca() {
    return this.#app().api.ca
  }
  get backup() {
    return this.#app().api.backup
  }
  get webhook() {
    return this.#app().api.webhook
  }
  get problems() {
    return this.#app().api.problems
  }
  get clusterStatus() {
    return this.#app().api.clusterStatus
  }
  invite(role: NodeRole, o?: Call): Promise<string> {
    return this.#app().api.invite(role, o)
  }
}
