/**
 * Implements `peer.announce`, with which an app publishes the addresses of its own servers. They are gossiped in the metadata of
 * the peer's SWIM membership record, so every peer sees them without a manager, and they disappear with the process.
 */
import * as v from 'valibot'
import { SkeinError } from '../../base/errors.js'
import { type HostPort, parseHostPort } from '../../base/host-port.js'
import { decode, encode } from '../../base/wire/codec.js'
import { defaultNetwork } from '../../model/traffic/network.js'
import { metaBytesMax } from '../../overlay/swim/index.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Endpoint, EndpointFilter } from '../../protocol/contract/networks.js'
import type { PeerMembership } from '../membership/peer-membership.js'

type Addresses = Readonly<Record<string, string>>
type Members = Pick<PeerMembership, 'members' | 'view' | 'observe' | 'setMeta'>

const nameSchema = v.pipe(v.string(), v.regex(/^[a-zA-Z0-9][\w.-]{0,62}$/))
const addressesSchema = v.pipe(
  v.record(nameSchema, v.pipe(v.string(), v.check(isDialable))),
  v.check((addresses) => Object.keys(addresses).length > 0),
)
const metaSchema = v.object({ announced: v.optional(v.array(v.tuple([nameSchema, addressesSchema])), []) })

export class Announcements {
  readonly #byNode = new Map<string, readonly Endpoint[]>()
  readonly #observers = new Set<() => void>()
  #own: ReadonlyMap<string, Addresses> = new Map()
  #isWithheld = false
  #source: { readonly self: string; readonly members: Members } | undefined

  /** Follows the members until `stopping` aborts. */
  follow(self: string, members: Members, stopping: AbortSignal): void {
    this.#source = { self, members }
    const unobserve = members.observe((node) => this.#read(node))
    stopping.addEventListener('abort', () => {
      unobserve()
      this.#source = undefined
    })
    for (const { id } of members.members()) this.#read(id)
  }

  /**
   * Publishes addresses such as `{ http: '10.0.0.5:8080' }` as an endpoint of the service `name`, until the result is disposed.
   * Replaces this peer's earlier announcement of that name.
   */
  announce(name: string, input: Addresses): Disposable {
    if (!v.is(nameSchema, name))
      throw invalidOption('name', 'announce: expected a name of 1 to 63 letters, digits, dots, dashes or underscores', name)
    const { success, output: addresses } = v.safeParse(addressesSchema, input)
    if (!success || Array.isArray(input)) {
      const message = `announce ${name}: expected named addresses that others can connect to, such as { http: '10.0.0.5:8080' }; a wildcard host or port 0 is not reachable`
      throw invalidOption('addresses', message, undefined)
    }
    if (this.#source === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'announce: this peer has stopped', { what: 'peer' })
    this.#publish(new Map([...this.#own, [name, addresses]]))
    // Compare by identity: a later announcement may have replaced this one.
    return { [Symbol.dispose]: () => this.#publish(new Map([...this.#own].filter(([, each]) => each !== addresses))) }
  }

  /** While this is true, no peer lists this app's servers. */
  set isWithheld(isWithheld: boolean) {
    this.#isWithheld = isWithheld
    this.#publish(this.#own)
  }

  list({ service, network = defaultNetwork.name }: EndpointFilter): readonly Endpoint[] {
    if (network !== defaultNetwork.name) return []
    return [...this.#byNode.values()].flat().filter(({ serviceName }) => service === undefined || service === serviceName)
  }

  /** Returns an unsubscribe function. */
  observe(changed: () => void): () => void {
    this.#observers.add(changed)
    return () => this.#observers.delete(changed)
  }

  /** Call for nodes that were removed from the cluster. Membership drops them without an event. */
  remove(nodes: readonly string[]): void {
    for (const node of nodes) this.#read(node)
  }

  #publish(own: ReadonlyMap<string, Addresses>): void {
    if (this.#source === undefined) return
    const fields = own.size === 0 ? {} : { announced: [...own] }
    const meta = encode(fields)
    if (meta.length > metaBytesMax) {
      const message = `announce: this peer's names and addresses need ${meta.length} bytes, at most ${metaBytesMax}; announce fewer, or use ephemeral keys`
      throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'announcements', size: meta.length, limit: metaBytesMax })
    }
    this.#own = own
    this.#source.members.setMeta(this.#isWithheld ? {} : fields)
    this.#read(this.#source.self)
  }

  #read(node: string): void {
    const member = this.#source?.members.view(node)
    const isPresent = member !== undefined && member.state !== 'dead' && member.state !== 'left'
    const endpoints = isPresent
      ? announcedIn(member.meta).map(([name, addresses]) => ({
          ...endpointOf(node, name, addresses),
          eligible: member.state === 'alive',
        }))
      : []
    if (endpoints.length > 0) this.#byNode.set(node, endpoints)
    else if (!this.#byNode.delete(node)) return
    for (const changed of this.#observers) changed()
  }
}

function isDialable(address: string): boolean {
  const parsed = parseHostPort(address)
  return parsed !== undefined && parsed.port > 0 && parsed.host !== '0.0.0.0' && parsed.host !== '::'
}

function announcedIn(meta: Uint8Array): readonly (readonly [string, Addresses])[] {
  if (meta.length === 0) return []
  try {
    return v.parse(metaSchema, decode(meta, metaBytesMax)).announced
  } catch {
    return [] // another member's malformed record must not fail this peer
  }
}

function endpointOf(node: string, name: string, announced: Addresses): Omit<Endpoint, 'eligible'> {
  const parsed = Object.values(announced).map((address) => parseHostPort(address) as HostPort)
  const { host } = parsed[0] as HostPort
  const ports = parsed.filter((each) => each.host === host).map(({ port }) => port)
  const id = `${name}@${node}`
  return {
    task: id,
    name: id,
    service: name,
    serviceName: name,
    slot: 0,
    node,
    networks: [defaultNetwork.name],
    host,
    ports,
    announced,
    state: 'ready',
  }
}
