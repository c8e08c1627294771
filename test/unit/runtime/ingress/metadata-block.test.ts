/**
 * Tests how a namespace's `blockMetadata` setting, which blocks the cloud metadata addresses, reaches the nodes and becomes
 * firewall rules. Only the text of the rules is checked, and no packet is sent. The catalog is the list of services and tasks
 * that the leader sends to every node.
 */

import t from 'tap'
import { CatalogSource } from '../../../../lib/control/dispatcher/catalog-source.js'
import { Catalog } from '../../../../lib/runtime/discovery/index.js'
import {
  blocksMetadata,
  isolatedBridgesIn,
  isolationScript,
} from '../../../../lib/runtime/ingress/proxy/names/isolation-rules.js'
import { found, newestLevel, openHarness } from '../../protocol/store/harness.js'

const [network, id] = ['shop00000000', 'web000000000']
const bridge = { device: 'br-1', range: '10.208.2.0/23' }

t.test("the nodes follow the namespace's setting, and keep it while a removed service stops", async (t) => {
  const { store, submit } = await openHarness()
  // Bootstraps a cluster in the store.
  await submit(found, newestLevel)
  const source = new CatalogSource()
  store.onChange((changes) => void source.apply(store.view(), changes))
  const [next, catalog] = [source.reader(), new Catalog()]
  // Delivers the catalog's changes to the node, and returns whether it blocks metadata on the namespace's network. `was` is the
  // bridge's previous state, which decides once the network has no service.
  const blocks = (was?: Parameters<typeof blocksMetadata>[2]) => {
    source.readNamespaces(store.view())
    const update = next()
    if (update !== undefined) catalog.apply(update)
    return blocksMetadata(network, catalog.services(), was)
  }
  const set = (blockMetadata: boolean) =>
    submit({ op: 'namespace.update', name: 'shop', labels: {}, settings: { blockMetadata } })
  await submit({ op: 'namespace.create', id: network, name: 'shop', labels: {} })
  await submit({ op: 'service.create', id, namespace: 'shop', spec: { name: 'web', task: { image: 'web' } } })
  t.equal(blocks(), false, 'off by default')
  await set(true)
  t.equal(blocks(), true)
  await set(false)
  t.equal(blocks({ ...bridge, blocksMetadata: true }), false)
  await submit({ op: 'service.remove', id })
  t.strictSame([blocks({ ...bridge, blocksMetadata: true }), blocks(bridge)], [true, false])
})

t.test(
  'only a bridge with blocksMetadata gets DROP rules, ahead of its goto rule, and a restarted proxy reads them back',
  async (t) => {
    const isolated = [
      { ...bridge, blocksMetadata: true as const },
      { device: 'br-10', range: '10.208.6.0/23' },
    ]
    const saved = isolationScript('n1', { isolated, others: [], nodes: [], open: [] }, '').replaceAll('-I ', '-A ')
    t.match(saved, /-d 169.254.0.0\/16 -i br-1 -p tcp -m tcp ! --dport 53 -j DROP\n(?:.* -j DROP\n)*.* -i br-1 -g /)
    t.notMatch(saved, /-i br-10 -p tcp/)
    t.strictSame(isolatedBridgesIn('n1', saved), isolated)
  },
)
