/** Tests the line editor of the dashboard's terminal for a process. */
import t from 'tap'
import { editLine } from '../../../../lib/features/web/dashboard/line-editor.js'

t.test('keys edit the line as in a terminal', async (t) => {
  for (const [name, before, typed, edit] of [
    ['text', 'l', 's', { line: 'ls', echo: 's' }],
    ['Enter', 'ls', '\r', { echo: '\n', input: 'ls\n' }],
    ['a paste', '', 'a\rb', { line: 'b', echo: 'a\nb', input: 'a\n' }],
    ['Backspace', 'a😀', '\x7f', { line: 'a', echo: '\b \b' }],
    ['Backspace at the start', '', '\x7f', {}],
    ['Ctrl-U', 'ab', '\x15', { echo: '\b \b\b \b' }],
    ['Ctrl-C', 'first', '\x03b\r', { echo: '^C\nb\n', input: 'b\n' }],
    ['Ctrl-D within a line', 'ab', '\x04', { input: 'ab' }],
    ['Ctrl-D on an empty line', 'a', '\r\x04b', { echo: '\n', input: 'a\n', isEnd: true }],
    ['an arrow', 'a', '\x1b[A', { line: 'a' }],
  ] as const)
    t.strictSame(editLine(before, typed), { line: '', echo: '', input: '', isEnd: false, ...edit }, name)
})
