/**
 * Tests `ContinueFilter`, with which the proxy removes `100 Continue` responses from a task's byte stream before it is parsed.
 * Cuts are the offsets at which the stream is split into chunks.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { httpLimits } from '../../../../lib/runtime/ingress/proxy/http/limits.js'
import { ContinueFilter } from '../../../../lib/runtime/ingress/proxy/http/upstream/continue-filter.js'

const continues = ['HTTP/1.1 100 Continue\r\n\r\n', 'HTTP/1.0 100\r\n\r\n', 'HTTP/1.1 100 Go on\r\nA: 1\r\n\r\n']
const hints = 'HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n'
const finals = ['HTTP/1.1 200 OK\r\n\r\n', 'HTTP/1.1 101 Switching\r\n\r\n', 'this is no response']
const anyCuts = fc.array(fc.nat(200))

function filtered(filter: ContinueFilter, text: string, cuts: readonly number[]) {
  const [bytes, ends] = [Buffer.from(text, 'latin1'), [...cuts, text.length].sort((a, b) => a - b)]
  let dropped = 0
  filter.expect(() => dropped++)
  const passed = ends.map((end, at) => filter.pass(bytes.subarray(ends[at - 1] ?? 0, end)))
  return { text: Buffer.concat(passed).toString('latin1'), dropped }
}

t.test('only the status 100 before each final response is dropped, wherever the bytes are cut', async (t) => {
  const interims = fc.array(fc.constantFrom(...continues, hints), { maxLength: 4 })
  const response = fc.tuple(interims, fc.constantFrom(...finals), fc.constantFrom('', 'body', ...continues), anyCuts)
  const property = fc.property(fc.array(response), (responses) => {
    const filter = new ContinueFilter()
    return responses.every(([before, head, body, cuts]) => {
      const { text, dropped } = filtered(filter, before.join('') + head + body, cuts)
      const retained = before.filter((each) => each === hints)
      return text === retained.join('') + head + body && dropped === before.length - retained.length
    })
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 300 }))
})

t.test('the result for random text does not depend on the cuts', async (t) => {
  const piece = fc.oneof(fc.constantFrom('HTTP/1.1 ', '100', '1', '\r\n', '\r\n\r\n', ...continues), fc.string())
  const property = fc.property(fc.array(piece), anyCuts, (pieces, cuts) => {
    const [full, cut] = [[], cuts].map((each) => JSON.stringify(filtered(new ContinueFilter(), pieces.join(''), each)))
    return full === cut
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 1_000 }))
})

t.test('an oversized response head is passed on for the parser to reject', async (t) => {
  const endless = `HTTP/1.1 100 ${'x'.repeat(httpLimits.responseHeadBytes)}`
  t.same(filtered(new ContinueFilter(), endless, [20]), { text: endless, dropped: 0 })
})
