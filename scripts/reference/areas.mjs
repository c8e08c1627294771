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
    'Nodes serveDashboard dashboardHandler queueMetrics Status Authority Tokens Level Diagnosis BugReport ProblemList Webhooks BackupOptions writeBackup restoreBackup Backups listBackups verifyBackup openBackup restoreRun Rebuilds',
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
  'skein/fastify-rate-limit': 'A store for @fastify/rate-limit',
  'skein/servers': 'Installing skein on servers through ssh',
  'skein/sim': 'Simulations and the checker of histories',
  'skein/testing': 'Test suites for your own implementations',
}

/** The entries in which every public member must have a description. */
export const completeEntries = ['skein', 'skein/queue', 'skein/cache', 'skein/raft', 'skein/drivers']

/** The calls of those entries that users meet first. Each must have an `@example`, and name its errors in `@throws`. */
export const mainCalls = `
  createPeer connect makeFoundingToken isSkeinError writeBackup restoreBackup Peer.stop Peer.onLeader
  Cluster.watch Cluster.events Cluster.invite Nodes.list Nodes.drain Secrets.create
  Services.create Services.ensure Services.get Services.list Services.update Services.scale Services.remove
  Services.wait Services.logs Tasks.list Tasks.exec Jobs.run Stacks.deploy Stacks.remove
  KV.get KV.put KV.delete KV.list KV.watch KV.transaction KV.increment
  Locks.acquire Locks.with Coordination.singleton Coordination.cron Topics.broadcast Topics.subscribe Replication.replicate
  createQueue Queue.add Queue.addMany Queue.work Queue.result Queue.schedule
  createCache Cache.get Cache.set Cache.getOrSet Cache.delete
  Raft.open Raft.apply Raft.read Raft.addLearner
  dockerDriver processDriver inlineDriver`
  .trim()
  .split(/\s+/)

/** Further calls that must have an example. */
export const callsWithExample =
  'Cluster.backup Locks.tryAcquire RawNode loadStack parseStack runCoordinator simulate checkHistory testDriver'.split(' ')
