/**
 * Tests the warning about data when a deploy prunes a service, which means removing it because the stack file no longer lists it.
 * `runScenario` starts three simulated hosts with a service `db`, which has database files in its image's VOLUME on h1. It only
 * sets that up, and does not perform the `operation`.
 */
import t from 'tap'
import { stackLabel } from '../../../lib/model/stacks/stack-label.js'
import type { StackEvent } from '../../../lib/protocol/contract/stacks.js'
import { runScenario } from './run-scenario.js'

t.test('a plan and a deploy name the data of a service that they prune', async (t) => {
  await runScenario({ kind: 'database', operation: 'remove', variant: 'plain' }, async ({ cluster }) => {
    // Make `db` part of the stack `shop`, whose file has only `postgres`.
    await cluster.services.update('db', (spec) => ({ ...spec, labels: { [stackLabel]: 'shop' } }))
    const renamed = { name: 'shop', text: JSON.stringify({ services: { postgres: { image: 'registry.test/store:v1' } } }) }
    const messages: string[] = []
    const onProgress = (event: StackEvent) => void (event.type === 'warning' && messages.push(event.text))
    const line = /db\.1: the image's VOLUME \/data is kept on h1 for 7 days/
    await cluster.stacks.plan(renamed, { onProgress })
    t.notMatch(messages.splice(0).join(), line, 'without prune, the service stays')
    await cluster.stacks.plan(renamed, { prune: true, onProgress })
    t.match(messages.splice(0).join(), line)
    await cluster.stacks.deploy(renamed, { prune: true, onProgress })
    t.match(messages.join(), line)
  })
})
