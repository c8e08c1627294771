/**
 * Tests namespace isolation. A setting that could reach the host or other namespaces belongs to a permission "group", such as
 * `host-paths`, which the namespace must be allowed. Host names and ports are granted to a namespace too.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import type { TaskTemplate } from '../../../../lib/model/spec/service.js'
import { specFields } from '../../../../lib/model/spec/spec-fields.js'
import { coversHost, hostOverlap, readPortRange } from '../../../../lib/model/tenants/grants.js'
import { buildViolations, groupsOfNetwork, groupsOfSpec } from '../../../../lib/model/tenants/isolation.js'
import { checkSettings } from '../../../../lib/model/tenants/namespace-settings.js'
import { restrictedSettingsIn, type TenantRows } from '../../../../lib/model/tenants/tenant.js'
import { hostPatterns } from '../../../../lib/model/traffic/http-route.js'
import { quotas } from '../../../../lib/protocol/store/resources/namespace/quotas.js'

const container = (settings: TaskTemplate['container']) => ({ image: 'app', container: settings })
const volume = (more: object) => ({ image: 'app', mounts: [{ type: 'volume', source: 'data', target: '/data', ...more }] })

t.test('the permission group that a setting needs depends on its value', async (t) => {
  const cases: readonly (readonly [task: object, groups: string])[] = [
    [{ image: 'app', env: { A: '{{.Task.Slot}}' }, health: { tcp: { port: 80 } } }, ''],
    [{ command: ['sh'] }, 'process'],
    [{ driver: 'inline', command: ['serve'] }, 'process'],
    [{ driver: 'wasm', image: 'app' }, 'drivers'],
    [{ image: 'app', options: {} }, 'drivers'],
    [container({ privileged: false, devices: [], capDrop: ['ALL'], capAdd: ['CHOWN'], networkMode: 'none' }), ''],
    [container({ securityOptions: ['no-new-privileges:true'], sysctls: { 'net.core.somaxconn': '9' }, oomScoreAdj: 5 }), ''],
    [container({ logging: { driver: 'json-file', options: { 'max-size': '1m' } }, hosts: ['db:192.0.2.1'] }), ''],
    [container({ labels: { 'com.docker.stack.namespace': 'shop' }, dns: { servers: ['192.0.2.53'] } }), ''],
    [container({ privileged: true, pidMode: 'host', ipcMode: 'host' }), 'host-ipc host-pid privileged'],
    [container({ capAdd: ['CHOWN', 'ALL'] }), 'capabilities'],
    [container({ capAdd: ['NET_RAW'] }), 'capabilities'],
    [container({ ulimits: { rtprio: { soft: 9, hard: 9 } } }), 'capabilities'],
    [container({ securityOptions: ['no-new-privileges', 'seccomp=unconfined'] }), 'privileged'],
    [container({ sysctls: { 'kernel.core_pattern': 'x' } }), 'privileged'],
    [container({ oomScoreAdj: -1 }), 'privileged'],
    [container({ networkMode: 'host' }), 'host-network'],
    [container({ hosts: ['node:host-gateway'] }), 'host-network'],
    [container({ dns: { servers: ['127.0.0.53'] } }), 'host-network'],
    [container({ devices: ['/dev/fuse'] }), 'devices'],
    [container({ cdiDevices: ['example.com/gpu=all'] }), 'devices'],
    [container({ logging: { driver: 'syslog' } }), 'logging'],
    [container({ logging: { options: { 'syslog-address': 'x' } } }), 'logging'],
    [container({ labels: { 'skein.task.id': 'x' } }), 'all'],
    [volume({ driver: 'local', driverOptions: {}, shared: true }), ''],
    [volume({ driver: 'plugin' }), 'foreign-volumes'],
    [volume({ external: true }), 'foreign-volumes'],
    [volume({ driverOptions: { type: 'nfs', o: 'addr=192.0.2.1', device: ':/x' } }), 'foreign-volumes'],
    [volume({ driverOptions: { type: 'none', o: 'bind', device: '/srv' } }), 'host-paths'],
    [volume({ driverOptions: { type: 'nfs', o: '{{.Service.Labels.o}}', device: '/srv' } }), 'host-paths'],
    [{ image: 'app', mounts: [{ type: 'bind', source: '/srv', target: '/srv', readOnly: true }] }, 'host-paths'],
    [{ image: 'app', mounts: [{ type: 'tmpfs', target: '/tmp', options: ['exec'] }] }, ''],
  ]
  for (const [task, groups] of cases)
    t.equal(groupsOfSpec(resolveServiceSpec({ name: 'web', task }).spec).join(' '), groups, JSON.stringify(task))
  t.strictSame(groupsOfSpec({ name: 'web', task: { image: 'app' }, ports: ['80:80', { target: 81, mode: 'host' }] }), [
    'host-ports',
  ])
  t.strictSame(groupsOfNetwork({ internal: true, driverOptions: { 'com.docker.network.driver.mtu': '1400' } }), [])
  for (const engine of [{ subnet: '192.0.2.0/24' }, { existing: 'bridge' }, { driverOptions: { name: 'eth0' } }])
    t.strictSame(groupsOfNetwork(engine), ['foreign-networks'])
  const rejected = (settings: object) => buildViolations({ name: 'shop' }, settings).map(({ path }) => path)
  // `rejected` lists the build settings that a namespace without permissions may not use. `later` stands for an unknown setting.
  t.strictSame(rejected({ image: 'app', network: 'none', args: { A: 'b' } }), [])
  t.strictSame(rejected({ image: 'app', network: 'host', later: false }), ['network', 'later'])
})

// In the table of spec fields, `tenant` holds a field's isolation rule, where `true` allows the field for every namespace.
t.test('a field without an isolation rule needs the group `all`, and every current field has a rule', async (t) => {
  t.strictSame(
    [...restrictedSettingsIn({ task: [{ later: false }] }, { task: { tenant: true, fields: { later: {} } } })],
    [{ path: 'task[0].later', group: 'all' }],
  )
  const fieldsWithoutRule = (rows: TenantRows): string[] =>
    Object.entries(rows).flatMap(([name, { tenant, fields = {} }]) => (tenant === undefined ? name : fieldsWithoutRule(fields)))
  t.strictSame(fieldsWithoutRule(specFields), [])
})

t.test('two host grants overlap exactly if some request would match both', async (t) => {
  const names = ['a.x', 'b.x', 'a.a.x', 'b.a.x', 'x']
  const grants = [...names, '*.x', '*.a.x', '*.b.x']
  const requests = [...names, 'c.b.x']
  const wrong = grants.flatMap((one) =>
    grants.flatMap((other) => {
      const isShared = requests.some((host) => [one, other].every((grant) => hostPatterns(host).includes(grant)))
      return isShared === (hostOverlap([one])(other) !== undefined) ? [] : `${one} ${other}`
    }),
  )
  t.strictSame(wrong, [])
  t.strictSame(
    ['*', '*.x', 'a.x', 'x', '*.a.x', 'a.a.x'].filter((host) => coversHost(['*.x'], host)),
    ['*.x', 'a.x'],
  )
})

t.test('a port range is accepted only in its canonical form', async (t) => {
  const texts = fc.oneof(fc.string(), fc.stringMatching(/^[-0-9]{1,12}$/))
  const isRight = (text: string): boolean => {
    const range = readPortRange(text)
    return range === undefined || (range[0] >= 1 && range[0] <= range[1] && [String(range[0]), range.join('-')].includes(text))
  }
  await fc.assert(fc.property(texts, isRight), { seed: 1, numRuns: 500 })
  t.strictSame(['80', '80-90', '0', '90-80', '65536'].map(readPortRange), [[80, 80], [80, 90], undefined, undefined, undefined])
})

t.test('bad settings are refused by their path', async (t) => {
  const cases = [
    [{ quota: { cpu: 1 } }, /quota.cpu: unknown key; did you mean cpus/],
    [{ quota: { tasks: 1.5 } }, /quota.tasks: expected a whole number/],
    [{ allow: ['root'] }, /allow\[0\]: expected one of process/],
    [{ hosts: ['*'] }, /hosts\[0\]: expected a host name/],
    [{ ports: [80, '9-1'] }, /ports\[1\]: expected a port/],
    [{ weight: 0 }, /weight: expected a number/],
  ] as const
  for (const [input, message] of cases) t.throws(() => checkSettings(input, quotas), { message })
  t.strictSame(checkSettings({ hosts: ['A.test', 'a.test'], ports: [80, '80-80'] }, quotas), { hosts: ['a.test'], ports: ['80'] })
})
