/**
 * Tests that `readParams`, which validates the parameters of a control API call, limits their total number of object properties
 * and array elements (entries).
 */
import t from 'tap'
import { entriesMax, readParams } from '../../../../lib/protocol/contract/read-params.js'

const withVariables = (count: number): unknown => ({
  spec: {
    name: 'web',
    task: { command: ['work'], env: Object.fromEntries(Array.from({ length: count }, (_, i) => [`V${i}`, ''])) },
  },
})

t.test('a request is accepted up to the entry limit and refused early above it', async (t) => {
  // The spec, its name, its task, the command, its one element and the env map also count as entries.
  const others = 6
  t.ok(readParams('services.create', withVariables(entriesMax - others)))
  t.throws(() => readParams('services.create', withVariables(entriesMax - others + 1)), {
    code: 'ERR_SKEIN_TOO_LARGE',
    detail: { what: 'entries', limit: entriesMax },
  })
})
