/**
 * Forces each order of a pause and a command's start. The engine is a mock which, like the real one, can never unpause a container
 * that was paused while a command was starting.
 */
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { OutgoingTransfer } from '../../../../../../lib/runtime/drivers/docker/data/outgoing.js'
import type { Engine } from '../../../../../../lib/runtime/drivers/docker/engine.js'
import { execIn } from '../../../../../../lib/runtime/drivers/docker/exec.js'
import { freezerOf } from '../../../../../../lib/runtime/drivers/docker/interruptions/freezer.js'
import { PausedContainers } from '../../../../../../lib/runtime/drivers/docker/interruptions/pauses.js'
import { dockerLabels } from '../../../../../../lib/runtime/drivers/docker/labels.js'
import { changesIn, frameOf } from '../../../../../../lib/runtime/files/mirror/changes.js'

const { signal } = new AbortController()

function setUp(patienceMs?: number) {
  const execs = new Map<string, { Running: boolean; Pid: number; ExitCode: number | null; socket: PassThrough }>()
  const state = { Paused: false, Pid: 0, isStuck: false }
  const requests: string[] = []
  const guarded = new Set<string>()
  const listeners = new Set<(request: string) => void>()
  /** The responses to these requests wait. */
  const held = new Map<string, Promise<void>>()
  const respond = async (path: string) => {
    const [, kind, id = '', action = ''] = path.split('/')
    const request = kind === 'exec' ? `${action} ${id}` : action
    requests.push(request)
    for (const listener of listeners) listener(request)
    await held.get(request)
    const exec = execs.get(id)
    if (exec !== undefined) return action === 'start' ? Object.assign(exec, { Running: true }).socket : { ...exec }
    if (id === 'json') {
      const Mounts = [{ Type: 'volume', Name: 'data', RW: true }]
      return [
        { Id: 'db', Names: ['/db'], Labels: { [dockerLabels.node]: 'n' }, Mounts, State: state.Paused ? 'paused' : 'running' },
      ]
    }
    if (action === 'json') return { State: state, ExecIDs: [...execs.keys()] }
    if (action === 'exec') return { Id: add() }
    if (action === 'pause') state.isStuck ||= execs.values().some(({ Running, Pid }) => Running && Pid === 0)
    if (action === 'unpause' && state.isStuck) throw new Error('no response')
    if (action === 'unpause' && !state.Paused) throw Object.assign(new Error('is not paused'), { statusCode: 500 })
    state.Paused = action === 'pause'
    return undefined
  }
  const add = (Running = false): string => {
    execs.set(`e${execs.size + 1}`, { Running, Pid: 0, ExitCode: null, socket: new PassThrough() })
    return `e${execs.size}`
  }
  const engine = { call: (_: string, path: string) => respond(path), read: respond, hijack: respond } as unknown as Engine
  const guard = { watch: async (key: string) => guarded.add(key), forget: (key: string) => guarded.delete(key) }
  const pauses = new PausedContainers(guard as never, patienceMs)
  const target = { engine, container: 'db', admitExec: (signal: AbortSignal) => pauses.gate.admit('db', signal) }
  return {
    ...{ engine, pauses, state, requests, guarded, add },
    exec: (o = {}) => execIn(target, ['true'], { signal, ...o }),
    enter: (id: string) => Object.assign(execs.get(id) ?? {}, { Pid: 7 }),
    end: (id: string) => Object.assign(execs.get(id)!, { Running: false, ExitCode: 0 }).socket.end(),
    hold(request: string) {
      const { promise, resolve } = Promise.withResolvers<void>()
      held.set(request, promise)
      return resolve
    },
    /** Resolves when the engine has had this request so many more times. */
    seen: (request: string, times = 1) =>
      new Promise<void>((resolve) => listeners.add((each) => each === request && --times === 0 && resolve())),
  }
}

for (const step of ['exec', 'start e1'])
  await t.test(`a pause waits for a command whose request "${step}" is under way, but not for its end`, async (t) => {
    const { engine, pauses, state, exec, enter, end, hold, seen } = setUp()
    const [release, arrived] = [hold(step), seen(step)]
    const shell = exec()
    await arrived
    const paused = pauses.pause(engine, 'db')
    if (step !== 'exec') await seen('json e1', 2)
    release()
    await seen('json e1', 2)
    t.notOk(state.Paused)
    enter('e1')
    await paused
    t.match(state, { Paused: true, isStuck: false })
    await pauses.resume(engine, 'db')
    end('e1')
    t.equal(await shell, 0)
  })

await t.test('a pause waits for a starting command that nobody here waits for', async (t) => {
  const { engine, pauses, state, add, enter, seen } = setUp()
  add() // was created, and never started
  const id = add(true)
  const paused = pauses.pause(engine, 'db')
  await seen(`json ${id}`, 2)
  t.notOk(state.Paused)
  enter(id)
  await paused
  t.match(state, { Paused: true, isStuck: false })
})

await t.test('no command starts during a pause, and an unpause does not overtake its pause', async (t) => {
  const { engine, pauses, requests, state, exec, end, hold, seen } = setUp()
  const [release, arrived] = [hold('pause'), seen('pause')]
  const paused = pauses.pause(engine, 'db')
  await arrived
  const [started, command, impatient] = [seen('start e1'), exec(), new AbortController()]
  const probe = exec({ isProbe: true, signal: impatient.signal })
  impatient.abort()
  await t.rejects(probe)
  t.ok(pauses.wasWithin('db', 0), 'so the probe does not count')
  const resumed = pauses.resume(engine, 'db')
  release()
  await Promise.all([paused, resumed, started])
  t.same(requests, ['json', 'pause', 'unpause', 'exec', 'start e1'])
  t.notOk(state.Paused)
  end('e1')
  t.equal(await command, 0)
})

await t.test('a command that never starts fails the pause, and the container keeps running', async (t) => {
  const { engine, pauses, requests, guarded, add } = setUp(50)
  add(true)
  await t.rejects(pauses.pause(engine, 'db'), /was not paused, because a command or health check in it has not started/)
  await pauses.resume(engine, 'db')
  t.same([requests.filter((each) => each.endsWith('pause')), [...guarded]], [[], []])
  t.ok(await pauses.gate.admit('db', signal))
})

await t.test('a container that somebody else has resumed is no failure', async (t) => {
  const { engine, pauses, state } = setUp()
  await pauses.pause(engine, 'db')
  state.Paused = false
  await t.resolves(pauses.resume(engine, 'db'))
})

await t.test('a failed unpause fails the pass, and is reported and repeated until it succeeds', async (t) => {
  const { engine, pauses, state, guarded } = setUp()
  const deps = { engine, pauses, node: 'n', nodeName: () => 'h1', host: { offer: (served: object) => ({ ticket: served }) } }
  const transfer = new OutgoingTransfer(deps as never, [{ source: 'data' }])
  const run = async function* () {
    state.isStuck = true
    yield frameOf({ type: 'end', totalBytes: 0, changedBytes: 0 })
  }
  Object.assign(transfer, { mover: async () => ({ run }) }).allow(1, 'paused')
  const served = transfer.offer.ticket as unknown as { read(params: object, signal: AbortSignal): AsyncIterable<Buffer> }
  const frames = await buffer(served.read({ pass: 1 }, signal))
  await t.rejects(Array.fromAsync(changesIn([frames])), { name: 'PermanentMirrorError', message: /cannot unpause/ })
  // The container may have been thawed behind the engine's back, so a later pass must not take it for paused.
  transfer.allow(2, 'paused')
  const later = await buffer(served.read({ pass: 2 }, signal))
  await t.rejects(Array.fromAsync(changesIn([later])), { name: 'PermanentMirrorError', message: /cannot unpause/ })
  t.match((await pauses.faults(engine, 'n')).get('db'), /cannot unpause its container; run docker restart db there/)
  t.same([...guarded], ['pause db'])
  await t.rejects(pauses.resume(engine, 'db'))
  state.isStuck = false
  await pauses.faults(engine, 'n')
  t.notOk(state.Paused)
})

t.test("only the container's own cgroup is ever thawed", async (t) => {
  for (const [cgroups, file] of [
    ['0::/system.slice/docker-abc.scope\n', '/sys/fs/cgroup/system.slice/docker-abc.scope/cgroup.freeze'],
    ['0::/docker/abc/init.scope\n', '/sys/fs/cgroup/docker/abc/cgroup.freeze'],
    ['7:freezer:/docker/abc\n0::/docker/abc\n', '/sys/fs/cgroup/freezer/docker/abc/freezer.state'],
    ['0::/docker/other\n', undefined],
    ['0::/../docker/abc\n', undefined],
  ])
    t.equal(freezerOf('abc', 1, cgroups)?.file, file)
})
