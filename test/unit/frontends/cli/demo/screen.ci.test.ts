/** Tests how `skein demo` renders its terminal screen: tables of nodes and tasks, recent events and keyboard shortcuts. */
import pc from 'picocolors'
import t from 'tap'
import { type DemoFrame, type DemoProcess, drawDemoFrame, paint } from '../../../../../lib/frontends/cli/demo/screen.js'
import type { Node } from '../../../../../lib/protocol/contract/nodes.js'
import type { Task } from '../../../../../lib/protocol/contract/tasks.js'

const nowMs = 100_000

function demoProcess(name: string, lifecycle: DemoProcess['lifecycle'] = { state: 'running', pid: 12345 }): DemoProcess {
  return {
    name,
    role: name.startsWith('m') ? 'manager' : 'worker',
    gossip: lifecycle.state === 'running' ? 'alive' : undefined,
    lifecycle,
  }
}

/** These fakes have only the fields that the screen reads. */
function node(name: string, leader = false): Node {
  return { name, leader, raft: leader ? 'leader' : 'voter', tasks: 1 } as Node
}

function task(slot: number, more: Partial<Task> = {}): Task {
  const name = `demo_web.${slot}`
  return {
    name,
    generation: 1,
    nodeName: 'm1',
    observed: 'running',
    desired: 'running',
    updatedAt: new Date(nowMs - 4_000),
    ...more,
  } as Task
}

function frameOf(more: Partial<DemoFrame> = {}): DemoFrame {
  return {
    status: { cluster: 'abcdefghijkl', term: 7, stale: false, quorum: { voters: 3, reachable: 3 } },
    processes: ['m1', 'm2', 'm3', 'w1', 'w2'].map((name) => demoProcess(name)),
    nodes: [node('m1', true), node('m2')],
    tasks: Array.from({ length: 5 }, (_, at) => task(at + 1)),
    events: Array.from({ length: 20 }, (_, at) => ({ atMs: at * 1_000, text: `event ${at}` })),
    nowMs,
    width: 100,
    height: 30,
    ...more,
  }
}

t.test('nodes and tasks are shown side by side, above the last events and the keys', async (t) => {
  const lines = drawDemoFrame(frameOf())
  t.equal(lines[0], 'skein demo · cluster abcd… · 3 managers, 2 workers')
  t.match(lines[2], /^NODE +PID +ROLE +RAFT +GOSSIP +TASKS +TASK +NODE +STATE +SINCE$/)
  t.match(lines[3], /^m1 +12345 +manager +★ leader t7 +alive +1 +demo_web\.1 +m1 +running +4s$/)
  t.match(lines.at(-3), /19\.0s {2}event 19$/)
  t.match(lines.at(-1), /\[k\] kill the leader .*\[q\] quit$/)
})

t.test('a frame never exceeds the width or height of the terminal', async (t) => {
  for (const width of [20, 60, 80, 100, 200]) {
    for (const height of [3, 10, 16, 24, 50]) {
      for (const replicas of [0, 5, 12, 80]) {
        const tasks = Array.from({ length: replicas }, (_, at) => task(at + 1))
        const lines = drawDemoFrame(frameOf({ width, height, tasks }))
        const widest = Math.max(...lines.map((line) => line.length))
        if (widest > width || lines.length > height) t.fail(`${replicas} tasks at ${width}×${height}: ${widest}×${lines.length}`)
      }
    }
  }
  t.match(drawDemoFrame(frameOf({ width: 80 })).at(-1), /\[q\] quit$/, 'the last key is there at 80 columns')
})

t.test('tasks for which there is no room are counted, and the last events stay', async (t) => {
  const tasks = Array.from({ length: 40 }, (_, at) => task(at + 1))
  const lines = drawDemoFrame(frameOf({ tasks, height: 24 }))
  t.equal(lines.length, 24)
  t.ok(
    lines.some((line) => line.trim() === '… and 25 more'),
    lines.join('\n'),
  )
  t.match(lines.at(-3), /event 19$/)
})

t.test('a new peer shows as starting and a killed peer as dead, both without a Raft role', async (t) => {
  const processes = [demoProcess('m1', { state: 'dead' }), demoProcess('m2', { state: 'starting' })]
  const lines = drawDemoFrame(frameOf({ processes, tasks: [], status: undefined }))
  t.equal(lines[0], 'skein demo · bootstrapping a cluster · 2 managers, 0 workers')
  t.match(lines[3], /^m1 +dead +manager +– +– +0$/)
  t.match(lines[4], /^m2 +starting +manager +– +– +1$/)
})

t.test('a slot shows its newest task alone, and no task that is to be removed', async (t) => {
  const tasks = [task(1, { observed: 'failed' }), task(1, { generation: 2, nodeName: 'w2' }), task(2, { desired: 'remove' })]
  const lines = drawDemoFrame(frameOf({ tasks })).filter((line) => line.includes('demo_web.'))
  t.equal(lines.length, 1)
  t.match(lines[0], /demo_web\.1 +w2 +running/)
})

t.test('the header shows a lost quorum', async (t) => {
  const status = { cluster: 'abcdefghijkl', term: 7, stale: true, quorum: { voters: 3, reachable: 1 } }
  t.match(drawDemoFrame(frameOf({ status }))[0], /no leader: 1 of 3 managers$/)
})

t.test('a member shows as suspect or dead, and 80 columns have room for both tables', async (t) => {
  const processes: DemoProcess[] = [
    demoProcess('m1'),
    { ...demoProcess('m2'), gossip: 'suspect' },
    { ...demoProcess('w1', { state: 'dead' }), gossip: 'dead' },
  ]
  const lines = drawDemoFrame(frameOf({ processes, width: 80 }))
  t.match(lines[2], /^NODE +PID +RAFT +GOSSIP +TASKS +TASK +NODE +STATE +SINCE$/)
  t.match(lines[4], /^m2 +12345 +voter +suspect /)
  t.match(lines[5], /^w1 +dead +– +dead /)
})

t.test("a dead peer's task is lost, although its record still says running", async (t) => {
  const processes = [demoProcess('m1', { state: 'dead' }), demoProcess('m2')]
  const lines = drawDemoFrame(frameOf({ processes, tasks: [task(1), task(2, { nodeName: 'm2' })] }))
  t.match(lines[3], /demo_web\.1 +m1 +lost +–$/)
  t.match(lines[4], /demo_web\.2 +m2 +running +4s$/)
})

t.test('a narrow terminal still shows how to quit, and a missing leader in red', async (t) => {
  const status = { cluster: 'abcdefghijkl', term: 7, stale: true, quorum: { voters: 3, reachable: 1 } }
  const colours = pc.createColors(true)
  for (const width of [40, 60, 74, 75, 80, 100]) {
    const screen = paint(drawDemoFrame(frameOf({ width, status })), colours)
    t.match(screen, /\[q\](?: q)?uit/, `${width} columns`)
    t.match(screen, colours.red('no leader: 1 of 3 managers'), `${width} columns`)
  }
})
