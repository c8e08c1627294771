/**
 * Tests that the process driver reaps orphaned processes when it runs as PID 1, as in a container. `first-process.js` runs four
 * tasks in a new PID namespace, and prints their outcomes as `ends`. The first exits with code 3 and leaves two children behind,
 * the second sends itself signal 34, the third obeys SIGTERM, and the fourth ignores it.
 *
 * `lines` is the first task's log, `refused` is the error for a script whose interpreter is missing, and `zombies` is counted in
 * /proc at the end.
 */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import t from 'tap'

const pidOneFlags = ['--pid', '--fork', '--mount-proc']
const isAllowed = process.platform === 'linux' && spawnSync('unshare', [...pidOneFlags, 'perl', '-e', '1']).status === 0
const skip = !isAllowed && 'needs root, unshare and perl'
const programFile = fileURLToPath(new URL('../../../../cluster/runtime/drivers/process/first-process.js', import.meta.url))

t.test('where the peer is process 1, tasks leave no zombies and end as they do elsewhere', { skip }, async (t) => {
  const { stdout, stderr } = spawnSync('unshare', [...pidOneFlags, process.execPath, programFile], { encoding: 'utf8' })
  t.equal(stderr, '')
  t.same(JSON.parse(stdout), {
    pid: 1,
    ends: [
      { code: 3 },
      { code: 162, why: 'killed by real-time signal 34' },
      { code: 143, why: 'killed by SIGTERM' },
      { code: 137, why: 'killed by SIGKILL: did not stop within 10 ms of SIGTERM' },
    ],
    lines: ['web.3.1 in /', 'to the path'],
    refused: 'ENOENT',
    zombies: 0,
  })
})
