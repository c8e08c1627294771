/** Turns the cluster's changes and its history into Docker's events, and filters them. Pure. */
import type { ClusterEvent } from '../../protocol/contract/insight/events.js'
import type { Network } from '../../protocol/contract/networks.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { Meta } from '../../protocol/contract/objects.js'
import type { Service } from '../../protocol/contract/service-state.js'
import type { Change } from '../../protocol/contract/watch.js'
import type { DockerFilters } from './filters.js'
import { dockerStateOf } from './node-json.js'

export interface DockerEvent {
  readonly type: string
  readonly action: string
  readonly id: string
  readonly attributes: Readonly<Record<string, string>> & { readonly name: string }
  readonly at: Date
}

export type ObjectChange = Extract<Change, { readonly kind: unknown }>

type Attributes = Readonly<Record<string, string | undefined>>

/** For each kind: the attributes of which an update shows the old and the new value, and the rest that counts as an update. */
const watched = {
  service: (meta: Meta): readonly [Attributes, unknown] => {
    const { spec, update, specVersion } = meta as Service
    const replicas = spec.mode === undefined ? '1' : spec.mode.replicas?.toString()
    return [{ image: spec.task.image, replicas, updatestate: update?.state }, [spec, specVersion]]
  },
  node: (meta: Meta): readonly [Attributes, unknown] => {
    const { availability, role, becoming = role, labels, state } = meta as Node
    return [{ availability, role, desiredrole: becoming, state: dockerStateOf({ state }) }, labels]
  },
  network: (meta: Meta): readonly [Attributes, unknown] => [{}, (meta as Network).labels],
}

/** Nothing for a change that Docker's objects do not show, such as a step of a rollout. */
export function eventsOfChange(change: ObjectChange, at: Date): readonly DockerEvent[] {
  const { kind: type, was } = change
  if (type === 'task' || type === 'kv') return []
  const object = change.type === 'set' ? change.object : change.was
  const event = (action: string, more = {}): readonly DockerEvent[] => [
    { type, action, id: object.id, attributes: { ...more, name: (object as Service | Node | Network).name }, at },
  ]
  if (change.type === 'removed') return event('remove')
  if (was === undefined) return event('create')
  const [before, after] = [watched[type](was), watched[type](object)]
  if (JSON.stringify(before) === JSON.stringify(after)) return []
  const differing = Object.keys(after[0]).filter((attribute) => before[0][attribute] !== after[0][attribute])
  const pairs = differing.flatMap((attribute) => [
    [`${attribute}.new`, after[0][attribute]],
    [`${attribute}.old`, before[0][attribute]],
  ])
  return event('update', Object.fromEntries(pairs.filter(([, value]) => value !== undefined)))
}

const actionOf: Readonly<Record<string, string>> = { created: 'create', joined: 'create', removed: 'remove' }
const updates: Partial<Readonly<Record<ClusterEvent['kind'], readonly string[]>>> = {
  service: ['updated', 'scaled', 'restarted', 'autoscaled'],
  node: ['lost', 'left', 'found', 'promoted', 'demoted', 'updated'],
  network: [],
  secret: ['updated'],
  config: ['updated'],
}
const updateStateOf: Readonly<Record<string, string>> = {
  updating: 'updating',
  paused: 'paused',
  completed: 'completed',
  'rolling-back': 'rollback_started',
  'rolled-back': 'rollback_completed',
}

/** The history names objects and has no ids, so `id` is the name too. Undefined if Docker has no such event. */
export function eventOfHistory({ kind, action, name, at }: ClusterEvent): DockerEvent | undefined {
  const state = kind === 'rollout' ? updateStateOf[action] : undefined
  if (state !== undefined)
    return { type: 'service', action: 'update', id: name, attributes: { name, 'updatestate.new': state }, at }
  const dockerAction = updates[kind] && (updates[kind].includes(action) ? 'update' : actionOf[action])
  return dockerAction === undefined ? undefined : { type: kind, action: dockerAction, id: name, attributes: { name }, at }
}

const objectTerms = ['container', 'service', 'node', 'secret', 'config', 'network', 'volume', 'plugin', 'daemon'] as const
export const eventTerms = [...objectTerms, 'type', 'event', 'scope', 'label', 'image'] as const

export function isWanted(event: DockerEvent, filters: DockerFilters<(typeof eventTerms)[number]>): boolean {
  const { type, action, id, attributes } = event
  const { name, image = '' } = attributes
  return (
    filters.exact('type', type) &&
    filters.exact('event', action, action.replace(/:.*/, '')) &&
    filters.exact('scope', scopeOf(event)) &&
    filters.labels('label', attributes) &&
    filters.exact('image', image, image.replace(/@.*/, ''), image.replace(/(?::[^:/]*)?(?:@.*)?$/, '')) &&
    objectTerms.every((term) => filters.prefix(term, id) || filters.prefix(term, name))
  )
}

/** One line of the stream. */
export function eventLine(event: DockerEvent): string {
  const { type, action, id, attributes, at } = event
  const text = JSON.stringify({
    ...(type === 'container' && { status: action, id, from: attributes.image }),
    Type: type,
    Action: action,
    Actor: { ID: id, Attributes: attributes },
    scope: scopeOf(event),
    time: Math.floor(at.getTime() / 1000),
  })
  // Nanoseconds since 1970 are too large for a JavaScript number.
  return `${text.slice(0, -1)},"timeNano":${BigInt(at.getTime()) * 1_000_000n}}\n`
}

function scopeOf({ type }: DockerEvent): string {
  return type === 'container' ? 'local' : 'swarm'
}
