// Shows the ballot and queues each vote.
import { randomUUID } from 'node:crypto'
import { call, escaped, serve } from './serve.mjs'

const options = process.env.OPTIONS.split(',')
const buttons = options.map((each) => `<button formaction="/?option=${encodeURIComponent(each)}">${escaped(each)}</button>`)
const ballot = `<title>Vote</title><h1>${escaped(options.join(' or '))}?</h1><form method="post">${buttons.join(' ')}</form>`

serve({
  'GET /': () => ballot,
  'POST /': async ({ option }) => {
    if (!options.includes(option)) throw new RangeError('this option is not on the ballot')
    await call('POST', 'http://queue/', { id: randomUUID(), option })
    return `${ballot}<p>You voted for ${escaped(option)}.</p>`
  },
})
