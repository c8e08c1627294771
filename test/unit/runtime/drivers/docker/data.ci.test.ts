/**
 * Tests rules of the Docker driver that need no engine: whether an engine restart ended a container, and how volumes are
 * identified and mounted. A volume's mark is a fingerprint that changes if the volume is recreated. A slot is one replica, such
 * as `web.2`, and keeps its volumes when its container is replaced.
 */
import t from 'tap'
import { seccompFileOf, seccompOptionOf } from '../../../../../lib/features/stacks/compose/values/seccomp.js'
import { imagePathsOf } from '../../../../../lib/model/data/volume.js'
import { parseTaskText } from '../../../../../lib/model/legacy-text/tasks.js'
import { endedWithNode } from '../../../../../lib/model/tasks/task.js'
import { taskStatus } from '../../../../../lib/model/tasks/task-status.js'
import { stateAfterStep } from '../../../../../lib/runtime/agent/task-states.js'
import { markOf } from '../../../../../lib/runtime/drivers/docker/inspect-data.js'
import { endedBeforeEngineStart, hostEndText } from '../../../../../lib/runtime/drivers/docker/network/host-end.js'
import { chooseVolumes } from '../../../../../lib/runtime/drivers/docker/slot-volumes.js'
import { engineMounts } from '../../../../../lib/runtime/drivers/docker/volume-mounts.js'

const at = (seconds: number): string => new Date(seconds * 1000).toISOString()

t.test('a container ended with its engine only if it began under an earlier one and did not survive it', async (t) => {
  // Columns: name, start and finish time in seconds, exit code, and expected result. The current engine started at 100 s.
  const cases = [
    ['stopped by the shutdown', 10, 90, 0, true],
    ['found dead after a power cut', 10, 101, 255, true],
    ['survived by live-restore, and finished', 10, 200, 0, false],
    ['finished under this engine', 110, 200, 0, false],
    ['killed under this engine', 110, 200, 137, false],
  ] as const
  for (const [name, started, finished, ExitCode, expected] of cases)
    t.equal(endedBeforeEngineStart({ StartedAt: at(started), FinishedAt: at(finished), ExitCode }, 100_000), expected, name)
})

t.test('the end of a container from before the boot is blamed on the host', async (t) => {
  const reasonOf = (started: number) => parseTaskText(hostEndText({ StartedAt: at(started) }, 100_000))
  t.strictSame(reasonOf(10), { code: 'engine-lost', detail: 'the host has rebooted or lost power' })
  t.strictSame(reasonOf(110), { code: 'engine-lost', detail: '' })
})

t.test('exit code 0 during an engine shutdown fails the task, but does not count towards its restart limit', async (t) => {
  const {
    state = 'new',
    reason = { code: 'finished' } as const,
    exitCode,
  } = stateAfterStep('running', { type: 'ended', code: 0, reason: parseTaskText('its Docker engine stopped or restarted') }) ?? {}
  // `endedWithNode` means that the end is blamed on the node, not on the task.
  t.same([state, exitCode, endedWithNode({ observed: state, ...taskStatus(reason) })], ['failed', 0, true])
})

t.test('a volume’s mark is a hash of its labels, plus its creation time or inode if it lacks skein’s id label', async (t) => {
  const plain = { Labels: {}, CreatedAt: '1970-01-01T02:00:05+02:00' }
  const ours = (id: string): string => markOf({ ...plain, Labels: { 'skein.volume.id': id } }, { Version: '28.5.2' }, 'inode:1')
  t.not(ours('a'), ours('b'))
  t.match(ours('a'), /^labels:\w+$/)
  t.match(markOf(plain, { Version: '28.5.2' }, 'inode:1'), /^labels:\w+ created:5$/)
  // Docker 20 to 23 report the last write as `CreatedAt`, so the inode of the volume's directory is used instead.
  t.match(markOf(plain, { Version: '20.10.24+dfsg1' }, 'inode:1'), /^labels:\w+ inode:1$/)
  t.match(markOf(plain, { Version: '20.10.24+dfsg1' }, undefined), /^labels:\w+$/)
})

t.test('only a mount at exactly the path replaces an image’s VOLUME', async (t) => {
  const declared = { '/db/data/': {}, '/named': {}, '/anonymous': {}, '/memory': {} }
  // Returns the image's VOLUME paths that still need a volume of the slot. An anonymous mount does not replace one.
  const paths = imagePathsOf(Object.keys(declared), [
    { type: 'volume', source: 'parent', target: '/db' },
    { type: 'volume', source: 'named', target: '/named/' },
    { type: 'volume', target: '/anonymous' },
    { type: 'tmpfs', target: '/memory' },
  ])
  t.same(paths, ['/db/data', '/anonymous'])
})

t.test('a slot’s next container inherits its volume, unless it starts while the previous one keeps running', async (t) => {
  const ofSlot = [{ Name: 'old', CreatedAt: at(1), Labels: { 'skein.slot.path': '/data' } }]
  const holder = {
    Mounts: [{ Name: 'old', Type: 'volume', Source: '', Destination: '/data', Mode: '', RW: true, Propagation: '' }],
  }
  // Whether the new task gets the volume `old`. `isHeld` means that it waits for its predecessor to stop, and `running` lists the
  // containers that still run.
  const isPassedOn = (isHeld: boolean, running: readonly (typeof holder)[]): boolean =>
    chooseVolumes({ id: 's.1.2', isHeld }, { cluster: 'c', node: 'n', slot: 's.1' }, ['/data'], ofSlot, running)[0]?.source ===
    'old'
  t.same([isPassedOn(false, []), isPassedOn(true, [holder]), isPassedOn(false, [holder])], [true, true, false])
})

t.test('a bind source that is known to have data is not created if missing, and a tmpfs keeps its options', async (t) => {
  const mounts = engineMounts(
    [
      { type: 'bind', source: '/used', target: '/a', createSource: true },
      { type: 'bind', source: '/new', target: '/b', createSource: true },
      { type: 'tmpfs', target: '/c', mode: 0o700, sizeBytes: 4096, options: ['exec', 'uid=7'] },
    ],
    { cluster: 'c', volumeId: 'v', existing: ['/used'] },
  )
  // Docker creates a missing source for an entry of `Binds`, but fails for one of `Mounts`.
  t.same(mounts, {
    Mounts: [{ Type: 'bind', Source: '/used', Target: '/a', ReadOnly: false }],
    Binds: ['/new:/b:rw'],
    Tmpfs: { '/c': 'size=4096,mode=700,exec,uid=7' },
  })
})

t.test('a seccomp option names a file unless it names a profile of the engine, or holds one', async (t) => {
  const options = ['seccomp=./a.json', 'seccomp:a.json', 'seccomp=unconfined', 'seccomp:builtin', 'seccomp={}', 'label=disable']
  t.strictSame(options.map(seccompFileOf), ['./a.json', 'a.json', undefined, undefined, undefined, undefined])
  t.strictSame(['{ "a": 1 }\n', '[]', '{'].map(seccompOptionOf), ['seccomp={"a":1}', undefined, undefined])
})
