/** Tests examples/next-app with the real Next.js: a reload during a job, a build, and a stop during a job. */
import t from 'tap'
import { testExampleApp } from './example-app.js'

await testExampleApp(t, {
  name: 'next-app',
  handlerFile: 'lib/jobs.js',
  bill: (port, invoice) => fetch(`http://127.0.0.1:${port}/invoices`, { method: 'POST', body: String(invoice) }),
})
