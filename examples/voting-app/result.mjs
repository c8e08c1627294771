// Shows the count.
import { call, escaped, serve } from './serve.mjs'

serve({
  'GET /': async () => {
    const rows = (await call('GET', 'http://db/')).map(([option, count]) => `<li>${escaped(option)}: ${count}</li>`)
    return `<title>Result</title><meta http-equiv="refresh" content="2"><h1>Result</h1><ul>${rows.join('')}</ul>`
  },
})
