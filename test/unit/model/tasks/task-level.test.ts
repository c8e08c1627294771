/**
 * Tests `levelOfTask`, the feature level that a worker must support to run a task. Feature levels number the sets of features
 * that skein's releases have added. Level 2 added Swarm-style templates such as `{{.Task.Slot}}`.
 */
import t from 'tap'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { levelOfTask } from '../../../../lib/model/tasks/task-level.js'

t.test('templates need level 2, and mean nothing in a cluster below it', async (t) => {
  const task = (env: Record<string, string>) => resolveServiceSpec({ name: 'web', task: { command: ['x'], env } }).resolved.task
  // Columns: the cluster's level, the task's environment, and the level that the task needs.
  const cases: [number, Record<string, string>, number][] = [
    [2, {}, 1],
    [2, { A: '{{x}}' }, 1],
    [2, { A: '1', B: 'web-{{.Task.Slot}}' }, 2],
    [1, { B: 'web-{{.Task.Slot}}' }, 1],
  ]
  for (const [level, env, needed] of cases) t.equal(levelOfTask({ level }, task(env)), needed, JSON.stringify([level, env]))
})
