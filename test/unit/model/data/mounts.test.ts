/** Tests the validation of a service's mounts, and the expansion of Swarm-style templates such as `{{.Service.Labels}}`. */
import t from 'tap'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { withServiceValues } from '../../../../lib/model/tasks/task-templates.js'

t.test('a bad mount is refused with its path', async (t) => {
  const cases: readonly (readonly [readonly unknown[], RegExp])[] = [
    [[{ type: 'npipe', target: '/a' }], /mounts\[0\]\.type/],
    [[{ type: 'bind', source: 'here', target: '/a' }], /source: expected an absolute path/],
    [[{ type: 'volume', source: '/data', target: '/a' }], /use type "bind"/],
    [[{ type: 'volume', source: 'a-{{.Task.Slott}}', target: '/a' }], /unknown template/],
    [[{ type: 'tmpfs', target: '/a', readonly: true }], /did you mean readOnly/],
    [[{ type: 'tmpfs', target: '/a/..' }], /nothing can be mounted at \//],
    [
      [
        { type: 'tmpfs', target: '/a' },
        { type: 'volume', target: '/a/' },
      ],
      /mounts\[1\]\.target: another mount/,
    ],
    [Array(129).fill({ type: 'tmpfs', target: '/a' }), /at most 128/],
  ]
  for (const [mounts, message] of cases) t.throws(() => resolveServiceSpec({ name: 'a', task: { image: 'a', mounts } }), message)
})

t.test('the leader fills in labels, and gives a global task its node as the slot', async (t) => {
  const env = { A: '{{index .Service.Labels "a.b"}} {{.Service.Labels.constructor}}{{.Service.Labels}} {{.Task.Slot}}' }
  const { resolved } = resolveServiceSpec({ name: 'a', mode: 'global', labels: { 'a.b': '$&' }, task: { image: 'a', env } })
  t.same(withServiceValues(resolved).env, { A: '$& map[a.b:$&] {{.Node.ID}}' })
})
