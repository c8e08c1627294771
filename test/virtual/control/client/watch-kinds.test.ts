/**
 * Tests that the objects which `cluster.watch` delivers match their TypeScript types, and that the `kinds` option narrows those
 * types.
 */
import t from 'tap'
import type {
  Change,
  ChangeOf,
  Cluster,
  KeyObject,
  Kind,
  Meta,
  Node,
  Service,
  Task,
  WatchOptions,
} from '../../../../lib/index.js'
import { startCluster } from '../../support.js'

t.test('a change of each kind carries the object that its type promises', async (t) => {
  const { client } = await startCluster(t, { managers: 1, workers: 1 })
  const { version: since, items: nodes } = await client.nodes.list()
  const network = await client.networks.create({ name: 'back' })
  const node = await client.nodes.label(nodes[0]?.id ?? '', { zone: 'a' })
  await client.services.create({ name: 'web', task: { driver: 'inline', command: ['web'] } }, { wait: true })
  const [service, tasks] = [await client.services.get('web'), await client.tasks.list()]
  await client.kv.put('last', 'x')

  const latest = new Map<Kind, Meta>()
  for await (const change of client.watch({ since })) {
    if (change.type !== 'set') continue
    if (change.kind !== 'node' || change.object.name === node.name) latest.set(change.kind, change.object)
    if (change.kind !== 'kv') continue
    t.equal(new TextDecoder().decode(change.object.value), 'x')
    break
  }
  for (const [kind, read] of Object.entries({ service, task: tasks.items[0], node, network }))
    t.hasProps(
      latest.get(kind as Kind) ?? {},
      Object.entries(read ?? {}).flatMap(([name, value]) => (value === undefined ? [] : name)),
      kind,
    )

  for await (const change of client.watch({ kinds: ['service'], since })) {
    if (change.type !== 'set') continue
    t.equal(change.object.spec.name, 'web', 'the earlier changes of other kinds are left out')
    break
  }
})

// The functions below are compile-time tests. They never run.

async function _narrows(cluster: Cluster, maybe: readonly 'node'[] | undefined) {
  for await (const change of cluster.watch({ kinds: ['node', 'task'] })) {
    change satisfies ChangeOf<'node' | 'task'>
    if (change.type !== 'removed') continue
    if (change.kind === 'node') change.was satisfies Node
    else change.was satisfies Task
  }
  // @ts-expect-error If `kinds` is undefined, all kinds arrive.
  cluster.watch({ kinds: maybe }) satisfies AsyncIterable<ChangeOf<'node'>>
  // @ts-expect-error A type argument filters nothing.
  cluster.watch<'node'>() satisfies AsyncIterable<ChangeOf<'node'>>
  // @ts-expect-error A misspelt option is still an error.
  cluster.watch({ kinds: ['node'], sinse: 1 })
}

/** Code that uses the general `Change` type, with casts or a mock of `watch`, must also compile. */
async function _writtenForPlainChanges(cluster: Cluster, options: WatchOptions, object: Meta): Promise<Pick<Cluster, 'watch'>[]> {
  const made: Change = { type: 'set', kind: 'service', version: 1, object, was: undefined }
  const seen: unknown[] = []
  for await (const change of cluster.watch(options)) {
    change satisfies Change
    if (change.type === 'set') seen.push(change.object as Service, change.was as KeyObject | undefined)
  }
  for await (const change of cluster.watch({ kinds: ['service'] }))
    if (change.type === 'set')
      seen.push(change.object as Service, change.object as Meta & { name: string }, change.object as { state?: string })
  async function* double(): AsyncIterable<Change> {
    yield made
  }
  return [{ watch: double }, { watch: (o) => cluster.watch(o) }]
}
