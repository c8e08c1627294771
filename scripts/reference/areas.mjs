// The pages of the API reference, and the calls that must have an example.

/**
 * The pages of the entry `skein`, each with the names at which it begins. Any other type goes to the page of the nearest of
 * these that refers to it, and an export that none of them reaches goes to the first page.
 */
export const areas = [
  ['peer', 'Peers and clients', 'createPeer connect Peer Client Cluster Call WaitingCall List Filter Meta Version SkeinError'],
  ['services', 'Services, tasks and jobs', 'Services Service Tasks Jobs'],
  ['specs', 'The types of a spec', 'ServiceSpec'],
  ['stacks', 'Stacks', 'Stacks'],
  ['coordination', 'Locks, singletons and schedules', 'Coordination Locks Duties Turn LeaseOptions Registration'],
  ['state', 'Keys, topics, queues and state machines', 'KV Topics Caches Queues Replication Machines StateMachine'],
  [
    'resources',
    'Secrets, configs, networks, images and volumes',
    'Secrets Configs Networks Endpoints Endpoint Images Blobs Registries Volumes',
  ],
  [
    'operation',
    'Nodes, certificates and backups',
    'Nodes serveDashboard Status Authority Tokens Level Diagnosis BugReport ProblemList Webhooks BackupOptions writeBackup restoreBackup Backups listBackups verifyBackup restoreRun Rebuilds',
  ],
  ['teams', 'Namespaces, access keys and the audit trail', 'Namespaces AuditEntry'],
  [
    'watching',
    'Changes, progress and events',
    'Change ChangeOf WatchedObjects KeyObject WatchOptions FollowOptions Goal Followed Progress ClusterEvent EventOptions',
  ],
].map(([page, title, roots]) => ({ page, title, entry: 'skein', roots: roots.split(' ') }))

/** What the other entries are for. Each has one page. */
export const titles = {
  'skein/raft': 'Raft on its own',
  'skein/raft/core': 'The core of Raft, without I/O',
  'skein/drivers': 'Drivers, which run tasks',
  'skein/compose': 'Reading stack files',
  'skein/docker-api': 'Docker’s Engine API for a cluster',
  'skein/kubernetes': 'The driver that runs tasks as pods',
  'skein/queue': 'Job queues',
  'skein/cache': 'A shared cache',
  'skein/keyv': 'A store for Keyv, cache-manager and NestJS',
  'skein/node-cron': 'A coordinator for node-cron',
  'skein/socket.io': 'An adapter for socket.io',
  'skein/express-session': 'A store for express-session',
  'skein/fastify-session': 'A store for @fastify/session',
  'skein/express-rate-limit': 'A store for express-rate-limit',
  'skein/servers': 'Installing skein on servers through ssh',
  'skein/sim': 'Simulations and the checker of histories',
  'skein/testing': 'Test suites for your own implementations',
}

export const mainCalls = `
  createPeer connect makeFoundingToken isSkeinError writeBackup restoreBackup Cluster.watch Cluster.events Cluster.backup
  Services.create Services.ensure Services.update Services.scale Services.converge Services.logs Tasks.exec Jobs.run Stacks.deploy
  KV.get KV.put KV.list KV.watch KV.transaction KV.increment Locks.acquire Locks.tryAcquire Peer.onLeader Coordination.singleton Coordination.cron
  Topics.broadcast Topics.subscribe Replication.replicate Secrets.create Nodes.drain
  Raft.open RawNode dockerDriver inlineDriver loadStack parseStack runCoordinator simulate checkHistory testDriver`
  .trim()
  .split(/\s+/)
