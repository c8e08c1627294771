/**
 * Recognises well-known clustered servers, such as Kafka or etcd, from a service's spec. Their members exchange their own IP
 * addresses, so a deploy warns if those would not be reachable across nodes. They also need a majority.
 */

import type { ServiceSpec } from '../spec/service.js'

interface ClusteredServer {
  /** The names of its images and programs, without a registry, path or tag. */
  readonly names: string
  /** For a server that often runs standalone: a pattern in the image, command or environment that shows it to be clustered. */
  readonly sign?: RegExp
}

const servers: Readonly<Record<string, ClusteredServer>> = {
  Cassandra: { names: 'cassandra scylla' },
  ClickHouse: { names: 'clickhouse-keeper' },
  CockroachDB: { names: 'cockroach', sign: /--join/ },
  Consul: { names: 'consul' },
  Elasticsearch: { names: 'elasticsearch elasticsearch-oss' },
  EMQX: { names: 'emqx' },
  etcd: { names: 'etcd' },
  Galera: { names: 'galera mariadb-galera percona-xtradb-cluster mariadb mariadbd mysql mysqld', sign: /galera|wsrep|xtradb/i },
  Hazelcast: { names: 'hazelcast' },
  Kafka: { names: 'kafka kafka-native cp-kafka cp-server kafka-server-start kafka-server-start.sh redpanda' },
  MinIO: { names: 'minio', sign: /\bserver .*https?:\/\/|MINIO_VOLUMES=http|MINIO_DISTRIBUTED_NODES/ },
  MongoDB: { names: 'mongo mongod mongodb mongodb-community-server percona-server-mongodb', sign: /replSet|REPLICA_SET/ },
  NATS: { names: 'nats nats-server nats-streaming' },
  OpenSearch: { names: 'opensearch' },
  Patroni: { names: 'patroni spilo' },
  RabbitMQ: { names: 'rabbitmq rabbitmq-server' },
  Redis: {
    names: 'redis redis-server redis-cluster redis-sentinel redis-stack-server',
    sign: /cluster(?!-enabled[ =]no)|sentinel/i,
  },
  rqlite: { names: 'rqlite rqlited' },
  Valkey: { names: 'valkey valkey-server valkey-cluster valkey-sentinel', sign: /cluster(?!-enabled[ =]no)|sentinel/i },
  ZooKeeper: { names: 'zookeeper cp-zookeeper zkServer.sh' },
}

/** Services that use a server's image only for its client. */
const helperName = /(?:^|[-_])(?:init|setup|creator|create|cli|client|backup|migrate)(?:[-_]|$)/
/** Words that come before the program in a command. */
const prefix = /^(?:exec|env|do|then|tini|dumb-init|python3?|-.*|\w+=.*|.*entrypoint(?:\.sh)?)$/
/** These are followed by a user, and then by the program. */
const userSwitch = /\b(?:gosu|su-exec|setuidgid|su|chpst -u) \S+/g

/** The name of the server that the service is a member of, or undefined. */
export function clusteredServerOf({ name, mode, task }: ServiceSpec, stack: string | undefined): string | undefined {
  if (mode?.job !== undefined || helperName.test(stack === undefined ? name : name.slice(stack.length + 1))) return undefined
  const { image = '', command = [], container, env = {}, mounts = [] } = task
  const words = [...(container?.entrypoint ?? []), ...command]
  // The word after a shell's script is its `$0`, as in `sh -c 'prepare; exec "$0" "$@"' mongod`.
  const script = words
    .map((word, at) => (/^-\w*c$/.test(words[at - 2] ?? '') && words[at - 3]?.endsWith('sh') ? `; ${word}` : word))
    .join(' ')
  // Spilo's images end in the version of PostgreSQL.
  const names = [lastPart(image).replace(/(?:-\d+)?(?:[:@].*)?$/, ''), ...programsIn(script)]
  const variables = Object.entries(env).map((pair) => pair.join('='))
  const text = [lastPart(image), script, ...variables, ...mounts.map(({ target }) => target)].join('\n')
  if (/single-node/.test(text)) return undefined
  if ('PATRONI_SCOPE' in env) return 'Patroni'
  return Object.entries(servers).find(
    ([, server]) => server.names.split(' ').some((each) => names.includes(each)) && (server.sign?.test(text) ?? true),
  )?.[0]
}

/** Arguments do not count, because a client's command often has the server's name as a host. */
function programsIn(script: string): string[] {
  return script
    .replace(/\$\([^()]*\)|["']/g, '')
    .replace(userSwitch, '')
    .split(/[;&|\n]|sh -\w*c /)
    .flatMap((part) => part.split(/\s/).find((word) => word !== '' && !prefix.test(word) && !prefix.test(lastPart(word))) ?? [])
    .map(lastPart)
}

function lastPart(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}
