/**
 * Tests that the leader's assignment messages give each worker only the secrets and configs of its own tasks. `feed.complete`
 * builds the first message of a stream, and `feed.difference` the next one, if there is anything to send. To "open" a secret is
 * to decrypt it.
 */
import t from 'tap'
import { AssignmentFeed } from '../../../../lib/control/dispatcher/assignments.js'
import type { AssignedPayload, Assignments } from '../../../../lib/protocol/contract/peers/session.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'
import { node, openHarness } from '../../protocol/store/harness.js'

const here = 'node00000001'
const there = 'node00000002'
const secretBytes = 300 * 1024

const secret = (number: number): Op => ({
  op: 'secret.create',
  id: `secret00000${number}`,
  name: `s${number}`,
  labels: {},
  sealed: Uint8Array.of(number),
})
const service = (number: number, secrets: readonly string[]): Op[] => [
  { op: 'service.create', id: `service0000${number}`, spec: { name: `web${number}`, task: { command: ['true'], secrets } } },
  { op: 'tasks.create', service: `service0000${number}`, specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'running' },
]

/** Task 1 needs s1 and s2 and is here; task 2 needs s2 and is here; task 3 needs s3 and is elsewhere. */
async function setUp() {
  const harness = await openHarness()
  await harness.submit(...node(here), ...node(there), secret(1), secret(2), secret(3), secret(4))
  await harness.submit(...service(1, ['s1', 's2']), ...service(2, ['s2']), ...service(3, ['s3']))
  await harness.submit({ op: 'tasks.assign', tasks: [1, 2, 3], nodes: [here, here, there] })
  const opened: string[] = []
  const view = harness.store.view()
  const open = (id: string): Uint8Array | undefined => {
    opened.push(id)
    const found = view.secret(id)
    return found && Uint8Array.of(...found.sealed, 0)
  }
  return { ...harness, view, opened, feedOf: (id: string) => new AssignmentFeed(id, open) }
}

const sizeOf = (payloads: readonly AssignedPayload[]): number => payloads.reduce((sum, { data }) => sum + (data?.length ?? 0), 0)

/** Collects all payload pieces that a new stream delivers. */
function allOf(
  feed: AssignmentFeed,
  view: StoreView,
): { readonly secrets: AssignedPayload[]; readonly configs: AssignedPayload[] } {
  const all: { readonly secrets: AssignedPayload[]; readonly configs: AssignedPayload[] } = { secrets: [], configs: [] }
  for (let next: Assignments | undefined = feed.complete(view, []); next !== undefined; next = feed.difference(view, [])) {
    all.secrets.push(...(next.secrets ?? []))
    all.configs.push(...(next.configs ?? []))
  }
  return all
}

const idsOf = ({ secrets = [] }: Assignments): string[] => secrets.map(({ id }) => id)

t.test('a node is sent the secrets of its own tasks, each once, and no other secret is decrypted', async (t) => {
  const { view, feedOf, opened } = await setUp()
  const feed = feedOf(here)
  const message = feed.complete(view, [])
  t.same(idsOf(message), ['secret000001', 'secret000002'])
  t.same(message.secrets?.[0]?.data, Uint8Array.of(1, 0))
  t.equal(feed.difference(view, []), undefined)
  t.same(idsOf(feedOf(there).complete(view, [])), ['secret000003'])
  t.same(idsOf(feedOf('node00000009').complete(view, [])), [])
  t.same(opened, ['secret000001', 'secret000002', 'secret000003'], 'no task uses the fourth secret')
})

t.test('a secret is dropped when its last task ends or is stopped, and sent again when needed', async (t) => {
  const { view, feedOf, submit } = await setUp()
  const feed = feedOf(here)
  feed.complete(view, [])
  await submit({ op: 'tasks.observe', updates: [{ task: 1, state: 'failed', message: '' }] })
  t.match(feed.difference(view, []), { dropSecrets: ['secret000001'], set: [], remove: [] }, 'task 2 still needs the other')
  await submit({ op: 'tasks.desire', tasks: [2], desired: 'shutdown' })
  t.match(feed.difference(view, []), { dropSecrets: ['secret000002'], set: [{ desired: 'shutdown' }] })
  await submit(
    { op: 'tasks.create', service: 'service00001', specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'ready' },
    { op: 'tasks.assign', tasks: [4], nodes: [here] },
  )
  const again = feed.difference(view, [])
  t.match(again?.set, [{ desired: 'ready' }])
  t.same(idsOf(again as Assignments), ['secret000001', 'secret000002'])
  t.equal(feed.difference(view, []), undefined)
})

t.test('a new stream sends all secrets again, except those of ended tasks', async (t) => {
  const { view, feedOf, submit } = await setUp()
  const feed = feedOf(here)
  feed.complete(view, [])
  await submit({ op: 'tasks.observe', updates: [{ task: 1, state: 'complete', message: '' }] })
  t.same(idsOf(feed.complete(view, [])), ['secret000002'])
})

t.test('a secret that cannot be decrypted is reported as missing', async (t) => {
  const { view } = await setUp()
  const message = new AssignmentFeed(here, () => undefined).complete(view, [])
  t.same(message.secrets, [{ id: 'secret000001' }, { id: 'secret000002' }])
})

t.test('large secrets arrive complete and in order, with task updates between the pieces', async (t) => {
  const { view, submit } = await setUp()
  await submit({
    op: 'service.update',
    id: 'service00001',
    spec: { name: 'web1', task: { command: ['true'], secrets: ['s1', 's2', 's3', 's4'] } },
  })
  await submit(
    { op: 'tasks.create', service: 'service00001', specVersion: 2, slotFrom: 1, slotTo: 1, desired: 'running' },
    { op: 'tasks.assign', tasks: [4], nodes: [here] },
  )
  const feed = new AssignmentFeed(here, () => new Uint8Array(secretBytes))
  const messages = [feed.complete(view, [])]
  await submit({ op: 'tasks.desire', tasks: [2], desired: 'shutdown' })
  for (let next = feed.difference(view, []); next !== undefined; next = feed.difference(view, [])) {
    t.equal(next.appliesTo, messages.length)
    messages.push(next)
  }
  t.match(messages[1], { set: [{ desired: 'shutdown' }] }, 'the task update does not wait for the remaining pieces')
  const sizes = new Map<string, number>()
  for (const { secrets = [] } of messages) {
    t.ok(sizeOf(secrets) <= 32 * 1024)
    for (const { id, data } of secrets) sizes.set(id, (sizes.get(id) ?? 0) + (data?.length ?? 0))
  }
  t.same(
    [...sizes],
    [1, 2, 3, 4].map((number) => [`secret00000${number}`, secretBytes]),
  )
})

/** Task 1 is here and needs c1 and s1, task 2 is here and needs c1, task 3 is elsewhere and needs c2. */
async function setUpConfigs() {
  const harness = await openHarness()
  const config = (number: number): Op => ({
    op: 'config.create',
    id: `config00000${number}`,
    name: `c${number}`,
    labels: {},
    data: new Uint8Array(secretBytes).fill(number),
  })
  const using = (number: number, configs: readonly string[], secrets: readonly string[] = []): Op[] => [
    {
      op: 'service.create',
      id: `service0000${number}`,
      spec: { name: `web${number}`, task: { command: ['true'], configs, secrets } },
    },
    { op: 'tasks.create', service: `service0000${number}`, specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'running' },
  ]
  await harness.submit(...node(here), ...node(there), secret(1), config(1), config(2))
  await harness.submit(...using(1, ['c1'], ['s1']), ...using(2, ['c1']), ...using(3, ['c2']))
  await harness.submit({ op: 'tasks.assign', tasks: [1, 2, 3], nodes: [here, here, there] })
  return { ...harness, view: harness.store.view() }
}

const configsOf = ({ configs = [] }: Assignments): string[] => configs.map(({ id }) => id)

t.test('a node receives its tasks’ configs once, and drops them when the last task ends', async (t) => {
  const { view, submit } = await setUpConfigs()
  const feed = new AssignmentFeed(here)
  const { configs } = allOf(feed, view)
  t.same([...new Set(configs.map(({ id }) => id))], ['config000001'])
  t.ok(
    Buffer.alloc(secretBytes, 1).equals(Buffer.concat(configs.map(({ data }) => data ?? Buffer.of()))),
    'the config arrives unchanged',
  )
  t.same(configsOf(new AssignmentFeed(there).complete(view, [])), ['config000002'])
  t.same(configsOf(new AssignmentFeed('node00000009').complete(view, [])), [])
  await submit({ op: 'tasks.observe', updates: [{ task: 1, state: 'failed', message: '' }] })
  t.equal(feed.difference(view, [])?.dropConfigs, undefined, 'task 2 still needs it')
  await submit({ op: 'tasks.desire', tasks: [2], desired: 'remove' })
  t.same(feed.difference(view, [])?.dropConfigs, ['config000001'])
  t.equal(feed.difference(view, []), undefined)
})

t.test('secrets and configs share the space of a message', async (t) => {
  const { view, submit } = await setUpConfigs()
  await submit({
    op: 'service.update',
    id: 'service00001',
    spec: { name: 'web1', task: { command: ['true'], secrets: ['s1'], configs: ['c1', 'c2'] } },
  })
  await submit(
    { op: 'tasks.create', service: 'service00001', specVersion: 2, slotFrom: 1, slotTo: 1, desired: 'running' },
    { op: 'tasks.assign', tasks: [4], nodes: [here] },
  )
  const feed = new AssignmentFeed(here, () => new Uint8Array(secretBytes))
  for (let next: Assignments | undefined = feed.complete(view, []); next !== undefined; next = feed.difference(view, []))
    t.ok(sizeOf([...(next.secrets ?? []), ...(next.configs ?? [])]) <= 32 * 1024)
  const { secrets, configs } = allOf(feed, view)
  t.same([sizeOf(secrets), sizeOf(configs)], [secretBytes, 2 * secretBytes])
})
