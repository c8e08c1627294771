/**
 * Tests what a deploy does when a new service would write the same volume as an old one that keeps running, as after a rename
 * without `prune`. The decision `if-database` rejects the deploy only if the volume holds a database's files.
 */
import t from 'tap'
import { secondWriters } from '../../../../lib/features/stacks/deploy/orphaned-writers.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'

/** A service that mounts the volume `data` at `target`. `line` is the image, followed by the command. */
function specOf(line: string, target: string, more: Partial<ServiceSpec>): ServiceSpec {
  const [image = '', ...args] = line.split(' ')
  const command = args[0] === 'sh' ? ['sh', '-c', args.slice(1).join(' ')] : args
  const mounts = [{ type: 'volume', source: 'data', target } as const]
  return { name: 'any', task: { image, mounts, ...(command.length > 0 && { command }) }, ...more }
}

t.test(
  'a second writer is rejected if it is a database server, and otherwise only if it would write database files',
  async (t) => {
    const routed = { routes: [{ host: 'shop.test' }] }
    // Each row has the old and the new service, the mount's target, the decision, and further settings of both. Two known servers
    // are rejected if they share a repository or mount their data directory. Other commands from one repository depend on the
    // files. Different repositories, and web apps with different commands, otherwise get only a warning.
    for (const [old, next, target, decision, more = {}] of [
      ['redis:7 redis-server', 'redis:7 redis-server --maxmemory 64mb', '/data', 'reject'],
      ['redis:7', 'redis:8 --appendonly yes', '/var/lib/redis', 'reject'],
      ['redis:7', 'valkey/valkey:8', '/data', 'reject'],
      ['redis:7', 'redis:7 sh exec redis-server --requirepass x', '/data', 'reject'],
      ['postgres:17', 'postgres:17 postgres -c fsync=on', '/pgdata', 'reject'],
      ['redis:7', 'valkey/valkey:8', '/run/sockets', 'warn'],
      ['redis:7', 'redis:7 redis-cli --rdb /data/copy.rdb', '/data', 'if-database'],
      ['postgres:17', 'postgres:17 sh pg_dump -U postgres', '/dumps', 'if-database'],
      ['own/db:1 serve', 'own/db:2 serve --fast', '/srv', 'if-database'],
      ['own/web:1 serve', 'own/web:1 serve --fast', '/uploads', 'warn', routed],
      ['redis:7', 'own/backup', '/data', 'warn'],
    ] as const) {
      const found = secondWriters([specOf(next, target, more)], [{ spec: specOf(old, target, more), desired: 1 }])
      t.match(found, [{ decision, shared: ['data'] }], `${old}, then ${next}`)
    }
  },
)
