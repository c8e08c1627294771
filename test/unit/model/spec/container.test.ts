/** Tests the defaults and validation of a spec's container settings, and of a network's Docker settings. */
import t from 'tap'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { checkEngineNetwork } from '../../../../lib/model/traffic/network.js'

const resolve = (task: object) => resolveServiceSpec({ name: 'web', task: { image: 'web', ...task } }).resolved.task

t.test('an image selects the docker driver, and a secret may have any path', async (t) => {
  const { driver, secrets } = resolve({
    secrets: [
      { secret: 'a', target: '/etc/a', uid: 0 },
      { secret: 'b', target: '/run/secrets/b' },
    ],
  })
  t.equal(driver, 'docker')
  t.strictSame(secrets, [
    { id: 'a', target: '/etc/a', uid: 0 },
    { id: 'b', target: 'b' },
  ])
})

t.test('wrong container settings are refused with their path', async (t) => {
  const process = { image: undefined, command: ['work'] }
  for (const [path, task] of [
    ['image', { image: 'a/../b' }],
    ['image', { driver: 'process', command: ['work'] }],
    ['container', { ...process, container: { user: 'nobody' } }],
    ['secrets[0].uid', { ...process, secrets: [{ secret: 'a', uid: 1 }] }],
    ['secrets[0].target', { ...process, secrets: [{ secret: 'a', target: '/etc/a' }] }],
    ['secrets[0].target', { secrets: [{ secret: 'a', target: '../a' }] }],
    ['secrets[1]', { secrets: ['a', { secret: 'b', target: '/run/secrets/a' }] }],
    ['configs[0].mode', { configs: [{ config: 'a', mode: 0o4755 }] }],
    ['container.priviliged', { container: { priviliged: true } }],
    ['container.aliases.back', { container: { aliases: { back: ['db'] } } }],
    ['container.ulimits.nofile.soft', { container: { ulimits: { nofile: { soft: 2, hard: 1 } } } }],
    ['resources.limit.pids', { resources: { limit: { pids: 0 } } }],
  ] as const)
    t.throws(() => resolve(task), { code: 'ERR_SKEIN_INVALID_SPEC', detail: { path: `task.${path}` } })
})

t.test('wrong engine settings of a network are refused', async (t) => {
  for (const engine of [{ subnet: '10.0.0.300/24' }, { subnet: '10.0.0.0/30' }, { existing: 'lan', internal: true }, { mtu: 1 }])
    t.throws(() => checkEngineNetwork(engine), { code: 'ERR_SKEIN_INVALID_SPEC' })
})
