/** Tests the keys of the Raft lab's page. */
import t from 'tap'
import { shortcutOf } from '../../../../lib/lab/raft-lab/shortcuts.js'

t.test('each key has its meaning in the normal view and while presenting', async (t) => {
  for (const [press, ...expected] of [
    [{ key: ' ' }, 'toggle', 'next'],
    [{ key: 'ArrowRight' }, 'stepForward', 'next'],
    [{ key: 'PageUp' }, undefined, 'back'],
    [{ key: 'Escape' }, 'closeMessage', 'present'],
    [{ key: 'K', shiftKey: true }, 'crashLeader', 'crashLeader'],
    // A French keyboard needs Shift for digits.
    [{ key: '3', shiftKey: true }, 3, 3],
    [{ key: 'ArrowLeft', shiftKey: true }, undefined, undefined],
    [{ key: 'ArrowLeft', altKey: true }, undefined, undefined],
    [{ key: 'r', ctrlKey: true }, undefined, undefined],
    [{ key: 'Enter' }, undefined, undefined],
    [{ key: 'ArrowDown' }, undefined, undefined],
  ] as const)
    t.strictSame(
      [false, true].map((isPresenting) => shortcutOf(press, { isPresenting })),
      expected,
      JSON.stringify(press),
    )
})
