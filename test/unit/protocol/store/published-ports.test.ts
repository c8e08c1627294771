/**
 * Tests how the store allocates published ports and detects conflicts. `create` and `update` write a service and return its
 * published ports. `openHarness` opens a store whose commands commit at once, and `found` bootstraps the cluster.
 */
import t from 'tap'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { found, openHarness } from './harness.js'

type Ports = NonNullable<ServiceSpec['ports']>

async function cluster() {
  const { store, submit } = await openHarness()
  await submit(found)
  await submit({ op: 'cluster.level', level: 3 })
  const write = async (op: 'service.create' | 'service.update', name: string, ports: Ports) => {
    const id = name.padEnd(12, '0')
    await submit({ op, id, spec: { name, task: { command: ['work'] }, ports } })
    const view = store.view()
    return view.spec(id, view.service(id)?.specVersion ?? 0)?.ports?.map(({ published }) => published)
  }
  return { submit, create: write.bind(null, 'service.create'), update: write.bind(null, 'service.update') }
}

t.test('free ports count from 30000, stay across updates, and return when their service is removed', async (t) => {
  const { create, update, submit } = await cluster()
  t.strictSame(await create('a', [80, '30001:81', {}]), [30_000, 30_001, undefined])
  t.strictSame(await Promise.all([create('b', [80]), create('c', [80])]), [[30_002], [30_003]])
  await submit({ op: 'service.remove', id: 'a00000000000' })
  t.strictSame(await update('b', [79, 80]), [30_000, 30_002])
})

t.test('a port of another service is refused, and that service is named', async (t) => {
  const { create, update } = await cluster()
  await create('a', ['8080:80', '127.0.0.1:9000:81', { published: 7000, mode: 'host' }])
  await create('b', ['8080:80/udp', '127.0.0.2:9000:81', { published: 7000, mode: 'host' }])
  for (const port of ['8080:1', '9000:1', '7000:1', '80:1', { target: 8080 }, { published: 8080, mode: 'host' }] as const)
    await t.rejects(update('b', [port]), {
      code: 'ERR_SKEIN_PORT_IN_USE',
      message: /^service b: port \d+\/tcp is taken by service a/,
    })
})
