/**
 * Tests the expansion of Swarm-style templates such as `{{.Task.Slot}}`. Only unrecognised fields of skein's own objects, such as
 * `.Task` and `.Node`, are reported as unknown. Label templates are valid, but the leader fills them in elsewhere.
 */
import t from 'tap'
import { fillTemplates, hasTemplate, templateNames, unknownTemplates } from '../../../../lib/model/tasks/task-templates.js'

const values = {
  'Service.ID': 'i',
  'Service.Name': 'web',
  'Node.ID': 'n',
  'Node.Hostname': 'h',
  'Task.ID': 't',
  'Task.Name': 'web.1',
  'Task.Slot': '1',
}

t.test('known templates are expanded, and other text in braces stays unchanged', (t) => {
  const cases: readonly (readonly [text: string, filled: string, unknown: readonly string[]])[] = [
    ['a{{.Task.Slot}}b{{ .Service.Name }}', 'a1bweb', []],
    ['{{.Names}} {{ user }} {{', '{{.Names}} {{ user }} {{', []],
    ['{{.Task.Nothing}}', '{{.Task.Nothing}}', ['{{.Task.Nothing}}']],
    ['{{index .Service.Labels "a"}}', '{{index .Service.Labels "a"}}', []],
    ['{{.Task.Slot}}{{.Node.Platform}}', '1{{.Node.Platform}}', ['{{.Node.Platform}}']],
    ['{{.Taskforce}} {{.constructor.name}}', '{{.Taskforce}} {{.constructor.name}}', []],
  ]
  for (const [text, filled, unknown] of cases) {
    t.equal(fillTemplates(text, values), filled, text)
    t.strictSame(unknownTemplates(text), unknown, text)
  }
  for (const name of templateNames) t.ok(hasTemplate(`x {{.${name}}}`), name)
  t.end()
})
