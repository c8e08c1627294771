import { spawnSync } from 'node:child_process'
import t from 'tap'

/** What a reviewer should see change: every value the package exports, by entry. */
const exported: Readonly<Record<string, readonly string[]>> = {
  '../lib/index.js': [
    'SkeinError',
    'connect',
    'createPeer',
    'dockerDriver',
    'inlineDriver',
    'isSkeinError',
    'listBackups',
    'makeFoundingToken',
    'processDriver',
    'restoreBackup',
    'restoreRun',
    'serveDashboard',
    'verifyBackup',
    'writeBackup',
  ],
  '../lib/runtime/drivers/index.js': ['DriverRegistry', 'dockerDriver', 'inlineDriver', 'processDriver'],
  '../lib/features/stacks/compose/index.js': [
    'configPlan',
    'deployPlan',
    'interpolate',
    'loadEnvFile',
    'loadStack',
    'loadStackText',
    'namespaceLabel',
    'nearest',
    'parseDurationMs',
    'parseEnvFile',
    'parseMemoryBytes',
    'parseStack',
    'splitWords',
  ],
  '../lib/frontends/servers/index.js': [
    'addServers',
    'connectThroughSsh',
    'installServer',
    'listServers',
    'removeServers',
    'upgradeServers',
  ],
  '../lib/frontends/docker-api/index.js': ['serveDockerApi'],
  '../lib/features/coordination/node-cron.js': ['runCoordinator'],
  '../lib/frontends/adapters/socket-io/index.js': ['createAdapter'],
  '../lib/frontends/adapters/express-session.js': ['sessionStore'],
  '../lib/frontends/adapters/fastify-session.js': ['sessionStore'],
  '../lib/frontends/adapters/express-rate-limit.js': ['rateLimitStore'],
  '../lib/lab/testing/index.js': ['ManualClock', 'TestAuthority', 'testDriver', 'testStorage', 'testTransport'],
  '../lib/raft/index.js': [
    'APPEND_THREAD',
    'APPLY_THREAD',
    'MemoryStorage',
    'NONE',
    'Raft',
    'RaftDisk',
    'RaftError',
    'RaftRunner',
    'RawNode',
    'decodeConfChange',
    'isRaftError',
    'nodeFiles',
    'planRecovery',
    'recoverRaft',
  ],
}

for (const [entry, names] of Object.entries(exported)) {
  t.test(`${entry} exports these names and no other`, async (t) => {
    const module = (await import(entry)) as object
    t.same(Object.keys(module).sort(), [...names].sort())
  })
}

t.test('importing the package starts nothing: a process that does only that has nothing open and ends', async (t) => {
  const entry = new URL('../lib/index.js', import.meta.url).href
  // Module loading leaves file requests in flight briefly. Anything the import started would outlast them.
  const script = `await import(${JSON.stringify(entry)})
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve))
    const mine = process.getActiveResourcesInfo().filter((kind) => !['TTYWrap', 'PipeWrap', 'FSReqPromise', 'FSReqCallback', 'CloseReq', 'Immediate'].includes(kind))
    console.log(JSON.stringify(mine))`
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], {
    encoding: 'utf8',
    timeout: 20_000,
  })
  t.equal(status, 0, stderr)
  t.equal(stdout, '[]\n')
})
