/**
 * Tests the expansion of Swarm-style templates in a task's environment. `assignedOf(task, nodeId)` converts an assignment into
 * what the driver receives, and leaves unknown placeholders as they are.
 */
import { hostname } from 'node:os'
import t from 'tap'
import { copyInput } from '../../../../lib/base/copy.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { assignedOf } from '../../../../lib/runtime/agent/driver-input.js'

t.test('a driver gets the variables of a task with their templates filled in', (t) => {
  const env = {
    WHO: '{{.Service.Name}}-{{ .Task.Slot }}',
    ON: '{{.Node.Hostname}}/{{.Node.ID}}',
    ID: '{{.Task.ID}}/{{.Service.ID}}',
    OWN: '{{.Names}} {{x}}',
  }
  const { resolved } = resolveServiceSpec({ name: 'web', task: { command: ['x'], env } })
  const id = 'aaaaaaaaaaaa.3.1'
  const task = { id, service: 'aaaaaaaaaaaa', serviceName: 'web', slot: 3, desired: 'running', spec: resolved.task } as const
  const { spec } = assignedOf(task, 'nnnnnnnnnnnn')
  t.strictSame(spec.env, { WHO: 'web-3', ON: `${hostname()}/nnnnnnnnnnnn`, ID: `${id}/aaaaaaaaaaaa`, OWN: '{{.Names}} {{x}}' })
  t.end()
})

t.test("a driver's copy of a spec equals the original, and shares no object with it", async (t) => {
  const spec = { env: JSON.parse('{ "__proto__": "text" }'), mounts: [{ target: '/data' }], bytes: new Uint8Array(1), user: null }
  const copy = copyInput(spec)
  t.strictSame(copy, structuredClone(spec))
  t.strictSame(Object.keys(copy.env), ['__proto__'])
  t.not(copy.env, spec.env)
  t.not(copy.mounts[0], spec.mounts[0])
  t.not(copy.bytes, spec.bytes)
})
