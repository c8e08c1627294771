/** Tests that a migration without a node is reported. Its task has the desired state `ready`, like one that awaits a restart. */
import t from 'tap'
import { Shop } from '../../migrating-shop.js'
import { pass, startPeer } from '../../support.js'

const forms = { 'a job': { mode: { job: {} } }, 'a service': {} }
const taskOf = (command: string) => ({ driver: 'inline', command: [command] })

for (const [form, settings] of Object.entries(forms))
  t.test(`a migration that has completed before is reported if its next run finds no node, as ${form}`, async (t) => {
    const peer = await startPeer(t, { drivers: [new Shop().driver()] })
    await peer.services.create({ name: 'migrate', task: taskOf('migrate1'), restart: { when: 'none' }, ...settings })
    const dependsOn = [{ service: 'migrate', condition: 'service_completed_successfully' }] as const
    await peer.services.create({ name: 'web', task: taskOf('serve1'), dependsOn }, { wait: true })
    await peer.services.update('migrate', (spec) => ({
      ...spec,
      task: taskOf('migrate2'),
      placement: { constraints: ['node.labels.disk == ssd'] },
    }))
    await pass(10_000)
    await peer.problems()
    await pass(30_000)
    const { items } = await peer.problems()
    t.match(items.map(({ detail }) => detail).join('\n'), /migrate\.1 is pending: .*node\.labels\.disk/)
  })
