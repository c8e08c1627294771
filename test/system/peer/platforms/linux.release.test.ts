/**
 * Tests the npm package on unusual Linux systems: a read-only root as in a distroless image, and arm64 under QEMU. The processes
 * run in a sandbox (the lab).
 *
 * `testQueueApp` starts three instances of the job queue app in docs/start/queue.md, kills one, and restarts it. At each stage,
 * every live instance must print new jobs. `testRestart` starts a peer twice on one directory. A counter in its key-value store
 * must persist, and a second peer on the directory must be refused while the first runs.
 */
import t from 'tap'
import { enterLab } from '../../../support/engine.js'
import { testQueueApp, testRestart } from './apps.js'
import { lacks, onArm64, onBareRoot } from './platforms.js'

const lab = await enterLab()
const timeout = 600_000
t.setTimeout(timeout)

t.test('the app of queue.md runs on a read-only root that holds only Node', { timeout }, async (t) => {
  const bare = onBareRoot(lab)
  const probe = "[process.getuid(), fs.existsSync('/bin/sh'), fs.existsSync('/tmp'), fs.existsSync('/etc')].join()"
  t.equal((await bare.node(['-p', probe]).done).output, '65532,false,false,false')
  t.match((await bare.node(['-e', "fs.writeFileSync('file', '')"]).done).output, 'EROFS')
  await testQueueApp(t, bare)
})

t.test('a peer on arm64 locks its directory and keeps its keys', { timeout, skip: lacks('arm64') }, (t) =>
  testRestart(t, onArm64(lab), 'linux/arm64'),
)
