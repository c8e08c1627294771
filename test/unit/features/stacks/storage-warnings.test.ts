/** Tests the deploy warnings for well-known databases and brokers that would lose their data when their container is replaced. */
import t from 'tap'
import { storageWarnings } from '../../../../lib/features/stacks/storage-warnings.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'

const [noVolume, noHostname] = [/has no volume/, /set `hostname`/]
const volumeAt = (target: string) => ({ mounts: [{ type: 'volume', source: 'data', target }] as const })
/** Each row is a task spec, followed by the warnings that it should get. */
const cases: readonly (readonly [ServiceSpec['task'], ...RegExp[]])[] = [
  [{ image: 'redis:8' }, noVolume],
  [{ image: 'registry.test/valkey/valkey', ...volumeAt('/usr/local/etc/valkey') }, noVolume],
  [{ image: 'postgres:17', ...volumeAt('/docker-entrypoint-initdb.d') }, noVolume],
  [{ image: 'redis', command: ['--save', '', '--appendonly', 'yes'] }, noVolume],
  [{ image: 'redis', command: ['redis-server', '--save', ''] }],
  [{ image: 'redis', command: ['redis-cli', 'monitor'] }],
  [{ image: 'redis', ...volumeAt('/data') }],
  [{ image: 'redis', mounts: [{ type: 'tmpfs', target: '/data' }] }],
  [{ image: 'nginx' }],
  [{ image: 'rabbitmq:4-management' }, noVolume, noHostname],
  [{ image: 'rabbitmq', ...volumeAt('/var/lib/rabbitmq') }, noHostname],
  [{ image: 'rabbitmq', ...volumeAt('/var/lib/rabbitmq'), container: { hostname: 'mq' } }],
  [{ image: 'rabbitmq', ...volumeAt('/var/lib/rabbitmq'), env: { RABBITMQ_NODENAME: 'rabbit@localhost' } }],
]

t.test('only a server whose data a new container would lose gets a warning', async (t) => {
  for (const [task, ...expected] of cases) {
    const warnings = storageWarnings({ name: 'shop_db', task })
    t.match([warnings.length, warnings], [expected.length, expected], JSON.stringify(task))
  }
})
